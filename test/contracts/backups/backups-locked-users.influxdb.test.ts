import { ask } from '../../peers/influxdb/calls.js';
import { SUBJECT } from '../../peers/influxdb/client.js';
import { PeersScene } from '../../peers/peers.scene.js';
import { folderRepository } from '../../support/repositories.js';

const visitor = { user: 'visitor', password: 'of-the-visitor' };

it('takes the passwords from the users of a copy of InfluxDB 1, who keep their rights', async () => {
  const [source, copy] = [new PeersScene({ ...SUBJECT, version: '1' }), new PeersScene({ ...SUBJECT, version: '1' })];
  const store = await folderRepository();
  const statusOf = async (scene: PeersScene, login = visitor): Promise<number> => (await ask(scene, 'SHOW MEASUREMENTS', login)).status;
  try {
    for (const scene of [source, copy]) await scene.deploy(1);
    await ask(source, `CREATE USER visitor WITH PASSWORD '${visitor.password}'; GRANT READ ON app TO visitor`, source.credentials.superuser);
    const backup = await source.part('backups').take({ ...(await source.backupJob(store)), prefix: 'base/first/' });
    await copy.part('backups').restore({ ...(await copy.backupJob(store)), chain: [backup], locksUsers: true });
    expect([await statusOf(source), await statusOf(copy), await statusOf(copy, copy.credentials.application)]).toEqual([200, 401, 200]);
    await ask(copy, `SET PASSWORD FOR visitor = '${visitor.password}'`, copy.credentials.superuser);
    expect(await statusOf(copy)).toBe(200);
  } finally {
    await Promise.all([source.close(), copy.close()]);
    store.destroy();
  }
}, 300_000);
