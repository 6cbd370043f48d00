import { once } from 'node:events';
import { connect } from 'node:net';
import { expect } from '@jest/globals';
import { holdsSoon } from '../../support/holds-soon.js';
import { expectWhole, type PeersContext, type PeersContract } from '../peers.contract.js';
import { newPassword } from '../peers.scene.js';
import { administratorOf, ask, bash, inTerminal, writeLines } from './calls.js';
import { restartWith } from './specifics.js';

const OTHER = '.other data';
const visitor = { user: 'visitor', password: newPassword() };

const faults = (context: PeersContext): void => {
  const { scene, change } = context;

  change('warns when it fails to store points', async () => {
    await restartWith(scene, { 'cache-max-memory-size': '64m', 'max-body-size': '0' });
    const largerThanCache = Array.from({ length: 1100 }, (_, time) => `flood text="${'x'.repeat(64_000)}" ${time}`).join('\n');
    const probe = scene.driver.probe(scene.member(), scene.credentials.superuser);
    try {
      await holdsSoon(async () => expect(await probe.look()).toMatchObject({ warnings: [] }));
      expect(await writeLines(scene, largerThanCache)).toBe(500);
      await holdsSoon(async () => expect(await probe.look()).toMatchObject({ isServing: true, warnings: [expect.stringContaining('failed to store points')] }));
    } finally {
      probe.close();
    }
    expect(await scene.logs()).toContain('cache-max-memory-size exceeded');
    await restartWith(scene, { 'cache-max-memory-size': null, 'max-body-size': null });
  });

  change('does not start on metadata that is cut short, and leaves it as it is', async () => {
    await scene.kill(scene.member());
    await bash(scene, 'mv data/meta.db saved.db; head -c 100 saved.db | tee damaged.db > data/meta.db');
    await expect(scene.start(scene.member())).rejects.toMatchObject({ name: 'ServerDidNotStart', message: expect.stringMatching(/unexpected EOF/) });
    await scene.kill(scene.member());
    await bash(scene, 'cmp damaged.db data/meta.db && rm damaged.db && mv saved.db data/meta.db');
    await scene.start(scene.member());
    await expectWhole(context);
  });
};

export const VERSION_1: Required<Pick<PeersContract, 'specifics' | 'restored'>> = {
  specifics(context) {
    const { scene, check } = context;
    check('sends no usage reports', async () => {
      const { series } = JSON.parse((await ask(scene, "SHOW DIAGNOSTICS FOR 'config'", scene.credentials.superuser)).text).results[0];
      const [{ columns, values }] = series as [{ columns: string[]; values: [unknown[]] }];
      const shown = columns.map((name, at) => `${name} = ${String(values[0][at])}`).filter((line) => line.startsWith('reporting-'));
      // Debian's build knows only the first, and the makers' only the second.
      const off = ['reporting-enabled = false', 'reporting-disabled = true'];
      expect(off).toContain(shown.join());
      expect((await scene.member().machine.readFile('influxdb.running.toml')).split('\n')).toEqual(expect.arrayContaining(off));
    });

    check('takes no connection on its backup port', async () => {
      const { pid } = await scene.member().machine.serviceStatus(scene.service);
      const inodes: string[] = (await bash(scene, `ls -l /proc/${pid}/fd`)).match(/(?<=socket:\[)\d+/g) ?? [];
      const rows = (await bash(scene, 'cat /proc/net/tcp*')).split('\n').map((line) => line.trim().split(/\s+/));
      const listeners = rows.filter((row) => row[3] === '0A' && inodes.includes(row[9] ?? '')).map((row) => row[1]?.split(':') ?? []);
      const others = listeners.map(([host, port]) => ({ host, port: Number(`0x${port}`) })).filter(({ port }) => port !== scene.member().port);
      expect(others).toMatchObject([{ host: 'FFFFFF7F' }]);
      await expect(once(connect(others[0]?.port ?? 0, '127.255.255.255'), 'connect')).rejects.toMatchObject({ code: 'ENETUNREACH' });
    });

    check('lets only the terminal manage users and databases, and gives the administrator every database', async () => {
      for (const login of [scene.credentials.application, administratorOf(scene)])
        expect((await ask(scene, "SET PASSWORD FOR holdfast = 'mine'", login)).status).toBe(403);
      await inTerminal(scene, `influx -execute 'CREATE DATABASE "${OTHER}" WITH DURATION 30d NAME month'`);
      await scene.driver.configure(scene.member(), {}, scene.credentials);
      expect(await writeLines(scene, 'other id=4711', administratorOf(scene), OTHER)).toBe(204);
      expect(await writeLines(scene, 'other id=2', scene.credentials.application, OTHER)).toBe(403);
      const statements = [
        `CREATE USER visitor WITH PASSWORD '${visitor.password}'`,
        `GRANT READ ON "${OTHER}" TO visitor`,
        'CREATE DATABASE idle',
        `CREATE SUBSCRIPTION forward ON idle.autogen DESTINATIONS ALL 'https://${scene.member().machine.address}:${scene.member().port}'`,
        'CREATE CONTINUOUS QUERY hourly ON idle BEGIN SELECT mean(id) INTO means FROM raw GROUP BY time(1h) END',
        'SHOW SUBSCRIPTIONS',
      ];
      expect((await ask(scene, statements.join('; '), scene.credentials.superuser)).text).toContain('"forward"');
    });

    check('lets the application read another database through a continuous query, as the manual warns', async () => {
      const { superuser } = scene.credentials;
      await ask(scene, 'CREATE DATABASE apart', superuser);
      expect(await writeLines(scene, 'kept id=4712', superuser, 'apart')).toBe(204);
      expect((await ask(scene, 'SELECT id FROM apart.autogen.kept')).status).toBe(403);
      const create = (name: string, into: string, from: string) =>
        ask(scene, `CREATE CONTINUOUS QUERY ${name} ON app RESAMPLE FOR 5m BEGIN SELECT max(id) INTO ${into} FROM ${from} GROUP BY time(1s) END`);
      expect((await create('outward', 'apart.autogen.copied', 'kept')).status).toBe(403);
      expect((await create('inward', 'copied', 'apart.autogen.kept')).status).toBe(200);
      await holdsSoon(async () => expect((await ask(scene, 'SELECT max FROM copied')).text).toContain(',4712]'));
      expect(await inTerminal(scene, "influx -execute 'SHOW CONTINUOUS QUERIES'")).toContain('FROM apart.autogen.kept');
      await ask(scene, 'DROP CONTINUOUS QUERY inward ON app; DROP MEASUREMENT copied; DROP DATABASE apart', superuser);
    });
    faults(context);
  },

  async restored(copy) {
    expect((await ask(copy, `SELECT id FROM "${OTHER}".month.other`, visitor)).text).toContain(',4711]');
    const { text } = await ask(copy, 'SHOW CONTINUOUS QUERIES; SHOW SUBSCRIPTIONS', copy.credentials.superuser);
    expect([text.includes('hourly'), text.includes('forward')]).toEqual([true, false]);
  },
};
