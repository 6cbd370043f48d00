import { once } from 'node:events';
import { connect } from 'node:net';
import { expect } from '@jest/globals';
import type { PeersContract } from '../peers.contract.js';
import { newPassword } from '../peers.scene.js';
import { administratorOf, ask, bash, inTerminal, writeLines } from './calls.js';

const OTHER = '.other data';
const visitor = { user: 'visitor', password: newPassword() };

export const VERSION_1: Required<Pick<PeersContract, 'specifics' | 'restored'>> = {
  specifics({ scene, check }) {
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
  },

  async restored(copy) {
    expect((await ask(copy, `SELECT id FROM "${OTHER}".month.other`, visitor)).text).toContain(',4711]');
    const { text } = await ask(copy, 'SHOW CONTINUOUS QUERIES; SHOW SUBSCRIPTIONS', copy.credentials.superuser);
    expect([text.includes('hourly'), text.includes('forward')]).toEqual([true, false]);
  },
};
