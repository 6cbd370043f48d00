// What holds for both versions of InfluxDB.
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:tls';
import { runInNewContext } from 'node:vm';
import { expect } from '@jest/globals';
import { InfluxDB } from 'influx';
import type { AcceptedLogins, ServerParameters } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { OPEN_SETTINGS } from '@holdfast/engines/influxdb';
import { identityFor } from '../../contracts/engines/node-identity.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { folderRepository } from '../../support/repositories.js';
import { expectWhole, type PeersContext } from '../peers.contract.js';
import { newPassword, type PeersScene } from '../peers.scene.js';
import { Writes } from '../writes.js';
import { administratorOf, ask, bash, writeLines } from './calls.js';

const { parameters: spec, client: clientSpec } = traitsOf('influxdb');

export const restartWith = async (scene: PeersScene, parameters: ServerParameters): Promise<readonly string[]> => {
  scene.parameters = { ...scene.parameters, ...parameters };
  const { restartNeeded } = await scene.driver.configure(scene.member(), { parameters }, scene.credentials);
  await scene.restart(scene.member());
  return restartNeeded;
};

/** Returns what the proof of a new backup says. */
export const proof = async (scene: PeersScene): Promise<string> => {
  const [store, backups] = [await folderRepository(), scene.part('backups')];
  try {
    const job = await scene.backupJob(store);
    return await backups.verify({ ...job, chain: [await backups.take({ ...job, prefix: 'base/own/' })] });
  } finally {
    store.destroy();
  }
};

const valuesIn = (said: string): number => Number(/Field values: (\d+)/.exec(said)?.[1]);

export const settingsAndLogins = ({ scene, check, change }: PeersContext): void => {
  change('starts with every open parameter, and obeys one after a restart', async () => {
    const values = Object.values(OPEN_SETTINGS)
      .flatMap(Object.keys)
      .flatMap((name) => {
        const rule = spec.ruleOf(name, scene.subject.version);
        return typeof rule === 'string' ? [] : [[name, ['0500', '77s', 'yes', '0.125 GiB'].find((text) => 'value' in rule(text)) ?? ''] as const];
      });
    expect(await restartWith(scene, { ...Object.fromEntries(values), 'max-select-buckets': '2' })).toEqual(values.map(([name]) => name));
    expect((await ask(scene, 'SELECT count(id) FROM kept WHERE time > now() - 9h GROUP BY time(1h)')).text).toContain('max-select-buckets');
    await restartWith(scene, Object.fromEntries(values.map(([name]) => [name, null])));
    const refused = scene.driver.configure(scene.member(), { parameters: { 'write-timeout': '1d' } }, scene.credentials);
    await expect(refused).rejects.toMatchObject({ name: 'ParameterRefused' });
    const resized = await scene.part('tuning').apply({ ...scene.member(), memoryBytes: 2 * 1024 ** 3 }, scene.credentials);
    expect(resized).toEqual(['cache-max-memory-size']);
  });

  change('accepts both logins during a rotation, and no retired one when its user returns', async () => {
    for (const first of [scene.credentials.application, administratorOf(scene)]) {
      const [second, third] = [
        { user: `${first.user}_alt`, password: newPassword() },
        { user: first.user, password: newPassword() },
      ];
      const admittedAfter = async (...logins: AcceptedLogins): Promise<number[]> => {
        await scene.twice(() => scene.part('passwords').set(scene.member(), first.user, logins, scene.credentials));
        return Promise.all([first, second, third].map((login) => writeLines(scene, 'rotation id=1 1', login)));
      };
      expect(await admittedAfter(second, first)).toEqual([204, 204, 401]);
      expect(await admittedAfter(second)).toEqual([401, 204, 401]);
      expect(await admittedAfter(third, second)).toEqual([401, 204, 204]);
      expect(await admittedAfter(first)).toEqual([204, 401, 401]);
    }
  });

  check('serves the interactive client and the snippet, and counts written points', async () => {
    const [{ machine, port, authority = '' }, { application, superuser }] = [scene.member(), scene.credentials];
    const seed = { host: machine.address, port };
    const { argv = [], env = {} } = clientSpec.session?.command({ ...seed, ...application, authorityFile: 'authority.pem', isSeed: true }) ?? {};
    const { binDirectory } = await machine.ensureSoftware('influxdb', '1');
    expect((await machine.run({ argv: [`${binDirectory}/influx`, ...argv, '-execute', 'SHOW MEASUREMENTS'], env, timeoutMs: 60_000 })).stdout).toContain(
      'kept',
    );

    const snippet = clientSpec.snippet?.text({ seeds: [seed], ...application, isEncrypted: true }) ?? '';
    const influx = runInNewContext(`${snippet.replaceAll(/^import .*/gm, '')} influx`, { InfluxDB, readFileSync: () => authority }) as InfluxDB;
    const probe = scene.part('monitor').probe(scene.member(), superuser);
    const { writes } = (await probe.look()) as { writes: number };
    await influx.writePoints([{ measurement: 'snippet', fields: { id: 1 } }]);
    await holdsSoon(async () => expect(await probe.look()).toMatchObject({ writes: writes + 1 })).finally(() => probe.close());
  });
};

export const damageAndBackups = (context: PeersContext): void => {
  const { scene, writes, check, change } = context;

  change('keeps what is written after a torn log entry', async () => {
    await scene.connected((client) => writes.add(client));
    await scene.kill(scene.member());
    await bash(scene, String.raw`find data/wal -name '*.wal' | while read -r file; do printf '\1\0\0\1\0torn' >> "$file"; done`);
    await scene.start(scene.member());
    await scene.connected((client) => writes.add(client, 5));
    await scene.kill(scene.member());
    await scene.start(scene.member());
    await expectWhole(context);
  });

  change('does not start without users when its metadata is lost, and says what to do', async () => {
    await scene.kill(scene.member());
    await bash(scene, 'mv data/meta.db saved.db; : > data/meta.db');
    await expect(scene.start(scene.member())).rejects.toThrow(/meta\.db.* is missing or empty\. Restore a backup/);
    await scene.kill(scene.member());
    await bash(scene, 'mv saved.db data/meta.db');
    await scene.start(scene.member());
  });

  change('backs up compacted points, logged points and deletions, while a client writes', async () => {
    await restartWith(scene, { 'cache-snapshot-write-cold-duration': '1s' });
    const before = valuesIn(await proof(scene));
    expect(await writeLines(scene, 'thinned id=1 1\nthinned id=2 2\nthinned id=3 3\na\\,7\\,8 x=1,y="z" 1')).toBe(204);
    await holdsSoon(async () => expect(await bash(scene, 'find data/wal -type f -size +0')).toBe(''));
    await restartWith(scene, { 'cache-snapshot-write-cold-duration': null });
    await ask(scene, 'DELETE FROM thinned WHERE time = 2');
    await writeLines(scene, 'thinned,only=logged id=4 4');
    expect(valuesIn(await proof(scene))).toBe(before + 5);

    const busy = new Writes('busy');
    const backUp = async (): Promise<void> => {
      const least = before + 5 + busy.acknowledged.length;
      expect(valuesIn(await proof(scene))).toBeGreaterThanOrEqual(least);
    };
    expect((await scene.connected((client) => busy.during(client, () => busy.add(client, 20).then(backUp), 10))).errors).toEqual([]);
  });

  check('finds a corrupt file in a backup', async () => {
    const folder = (await bash(scene, `dirname "$(find data/data -name '*.tsm' | head -n 1)"`)).trim();
    const [{ machine }, file] = [scene.member(), `${folder}/000000999-000000001.tsm`];
    await machine.writeFile(file, 'This is no TSM file.');
    await expect(proof(scene).finally(() => machine.removePath(file))).rejects.toMatchObject({ name: 'BackupDamaged' });
    await machine.writeFile(`${file}.bad`, 'Set aside by the server.');
    await expect(proof(scene).finally(() => machine.removePath(`${file}.bad`))).rejects.toThrow(`restart the node.\n${file}.bad`);
  });

  change('reports a shard that the server could not open', async () => {
    const faults = () => scene.part('disk').findFaults(scene.member().machine);
    const file = (await bash(scene, `find data/data -name '*.tsm' -exec touch -d '-1 hour' {} ';' -print | tail -n 1`)).trim();
    expect(await faults()).toEqual([]);
    await bash(scene, `chmod 0 '${file}'`);
    await scene.restart(scene.member());
    expect(await faults()).toEqual([expect.stringContaining(file.replace(/[^/]*$/, ''))]);
    await bash(scene, `chmod 600 '${file}'`);
    await scene.restart(scene.member());
    expect(await faults()).toEqual([]);
  });

  change('lets a server go on opening its shards when its certificate is renewed', async () => {
    const node = scene.member();
    await scene.kill(node);
    // The server waits at a pipe in place of a file that it can rebuild.
    const pipe = (
      await bash(scene, 'pipe=$(dirname "$(find data/data -name "*.tsm" | head -n 1)")/fields.idx; rm -f "$pipe"; mkfifo "$pipe"; echo "$pipe"')
    ).trim();
    await scene.driver.start(node, scene.peers, 'restart', scene.wait());
    const [{ pid }, identity] = [await node.machine.serviceStatus(scene.service), await identityFor(node)];
    await Promise.all([scene.driver.certify?.(node, identity, scene.credentials), bash(scene, `sleep 5; exec 3> '${pipe}'; rm '${pipe}'`)]);
    expect(await node.machine.serviceStatus(scene.service)).toMatchObject({ pid });
    const socket = connect({ host: node.machine.address, port: node.port, ca: node.authority });
    await once(socket, 'secureConnect');
    expect(socket.getPeerCertificate().fingerprint256).toBe(new X509Certificate(identity.certificate).fingerprint256);
    socket.destroy();
    await expectWhole(context);
  });
};

export const expectDeletionsRestored = async (copy: PeersScene): Promise<void> => {
  expect(await copy.connected((client) => client.read('thinned'))).toEqual([1, 3, 4]);
};
