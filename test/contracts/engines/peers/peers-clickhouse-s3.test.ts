// Shards with their tables on MinIO.
import { ListObjectsV2Command } from '@aws-sdk/client-s3';
import { afterAll, describe, expect } from '@jest/globals';
import type { PeerNode, ServerBackup } from '@holdfast/domain';
import { backupsIn } from '@holdfast/engines/clickhouse';
import { SUBJECT } from '../../../peers/clickhouse/client.js';
import { runOn, SHOP, SHOP_SUMMARY, valuesOn } from '../../../peers/clickhouse/statements.js';
import { inOrder, STEP_MS } from '../../../peers/in-order.js';
import { PeersScene, seedsOf } from '../../../peers/peers.scene.js';
import { Writes } from '../../../peers/writes.js';
import { folderRepository } from '../../../support/repositories.js';
import { BUCKET, startS3 } from '../../../support/s3-server.js';

const [s3, store] = [await startS3(), await folderRepository()];

class SceneOnS3 extends PeersScene {
  override async newMember(): Promise<PeerNode> {
    const node = await super.newMember();
    const { accessKeyId = '', secretAccessKey = '' } = s3.login;
    await this.part('useBucket')(node, { url: `${s3.location.endpoint}/${BUCKET}/${node.name}/`, region: 'us-east-1', accessKeyId, secretAccessKey });
    return node;
  }
}

const objectsOf = async ({ name }: PeerNode): Promise<number> =>
  (await s3.client.send(new ListObjectsV2Command({ Bucket: BUCKET, Prefix: `${name}/` }))).KeyCount ?? 0;

describe('ClickHouse on S3', () => {
  const [scene, copy] = [new SceneOnS3({ ...SUBJECT, engine: 'clickhouse-s3' }), new PeersScene(SUBJECT, 'single')];
  const { check, change } = inOrder(() => scene.logs(10));
  const writes = new Writes('kept');
  // Each partition is a piece, as with much data.
  const backups = backupsIn(1);
  let summary: unknown[];
  let backup: ServerBackup;
  afterAll(() => Promise.all([scene.close(), copy.close()]).finally(() => s3.stop().finally(() => store.destroy())), STEP_MS);

  change('keeps a plain table in the bucket, and shows clients no key', async () => {
    await scene.deploy(1);
    await runOn(scene, scene.members, ...SHOP, 'INSERT INTO shop.orders SELECT number FROM numbers(1000)');
    await scene.connected((client) => client.create(writes.name, 1).then(() => writes.add(client, 2)));
    summary = await valuesOn(scene, 0, SHOP_SUMMARY);
    expect(await valuesOn(scene, 0, "SELECT DISTINCT disk_name FROM system.parts WHERE database != 'system'")).toEqual(['bucket']);
    expect(await objectsOf(scene.member())).toBeGreaterThan(0);
    expect(`${(await valuesOn(scene, 0, 'SELECT * FROM system.disks')).join()}${await scene.logs(5000)}`).not.toContain(s3.login.secretAccessKey);
  });

  check('has zero-copy replication off, whatever the server’s default', async () => {
    for (const table of ['merge_tree_settings', 'replicated_merge_tree_settings']) {
      const setting = `SELECT value, changed FROM system.${table} WHERE name = 'allow_remote_fs_zero_copy_replication'`;
      expect(await valuesOn(scene, 0, setting)).toEqual(['0', 1]);
    }
  });

  change('grows from one shard while a client writes', async () => {
    const local = 'CREATE TABLE app.spread_local ENGINE = MergeTree PARTITION BY id ORDER BY id AS SELECT number AS id FROM numbers(2)';
    await runOn(scene, scene.members, local, 'CREATE TABLE app.spread AS app.spread_local ENGINE = Distributed(default, app, spread_local, rand())');
    const { errors } = await scene.connected((client) => writes.during(client, () => scene.add(), 1_000));
    expect(await valuesOn(scene, 0, 'SELECT count(), uniqExact(id), uniqExact(_shard_num) FROM app.spread')).toEqual([2, 2, 2]);
    await scene.connected((client) => writes.add(client, 2));
    expect([errors, (await objectsOf(scene.member(1))) > 0]).toEqual([[], true]);
  });

  change('moves a removed shard into the other’s prefix, with every write that it has acknowledged itself', async () => {
    const [direct, founder] = [new Writes('kept_local'), scene.member()];
    const shifted = (client: Parameters<Writes['add']>[0]) => ({ ...client, write: (name: string, id: number) => client.write(name, id + 1_000_000) });
    await scene.connected((client) => direct.during(shifted(client), () => scene.remove(founder), 2_000), { seeds: seedsOf([founder]) });
    await scene.kill(scene.member());
    await scene.start(scene.member());
    const expected = [...writes.acknowledged, ...direct.acknowledged.map((id) => id + 1_000_000)];
    expect(direct.acknowledged.length).toBeGreaterThan(0);
    expect(await valuesOn(scene, 0, 'SELECT id FROM app.kept ORDER BY id')).toEqual(expected);
    expect(await valuesOn(scene, 0, SHOP_SUMMARY)).toEqual(summary);
  });

  change('takes a backup in pieces', async () => {
    await runOn(
      scene,
      scene.members,
      'CREATE TABLE shop.notes (id UInt8) ENGINE = Log',
      'CREATE MATERIALIZED VIEW shop.noted ENGINE = MergeTree ORDER BY id AS SELECT id FROM shop.notes',
    );
    await runOn(scene, scene.members, 'INSERT INTO shop.notes VALUES (7)', 'CREATE TABLE shop.sink (id UInt8) ENGINE = Null');
    await runOn(scene, scene.members, 'CREATE MATERIALIZED VIEW shop.job REFRESH EVERY 1 YEAR APPEND TO shop.sink AS SELECT 1 AS id');
    // No message is needed, so the node itself is named as the broker.
    const queue = `CREATE TABLE shop.queue (id UInt8) ENGINE = Kafka('${scene.member().machine.address}:${scene.member().port}', 'topic', 'group', 'CSV')`;
    await runOn(scene, scene.members, queue, 'CREATE MATERIALIZED VIEW shop.consuming TO shop.sink AS SELECT id FROM shop.queue');
    backup = await backups.take({ ...(await scene.backupJob(store)), prefix: 'base/first/' });
    expect(backup.objects.length).toBeGreaterThan(4);
  });

  change('proves and restores the backup while the bucket is away', () =>
    s3.whileAway(async () => {
      expect(await backups.verify({ ...(await scene.backupJob(store)), chain: [backup] })).toMatch(/ 10\d\d rows/);
      await copy.deploy(1);
      const feeders = "SELECT name FROM system.tables WHERE database = 'shop' AND name IN ('consuming', 'job', 'queue') ORDER BY name";
      for (const [how, names] of [
        [{ withoutJobs: true }, []],
        [{ isClone: true }, ['job']],
        [{}, ['consuming', 'job', 'queue']],
      ] as const) {
        await backups.restore({ ...(await copy.backupJob(store)), chain: [backup], ...how });
        expect(await valuesOn(copy, 0, feeders)).toEqual(names);
      }
      expect(await valuesOn(copy, 0, SHOP_SUMMARY)).toEqual(summary);
      expect(await valuesOn(copy, 0, 'SELECT id FROM shop.notes UNION ALL SELECT id FROM shop.noted')).toEqual([7, 7]);
      expect(await copy.connected((client) => writes.missing(client))).toEqual([]);
    }),
  );

  check('refuses a backup during which a column is renamed', async () => {
    await runOn(copy, copy.members, 'CREATE TABLE app.renamed (id UInt8, a UInt8) ORDER BY id', 'INSERT INTO app.renamed VALUES (1, 1)');
    const job = await copy.backupJob(store);
    const repositoryOn = () => runOn(copy, copy.members, 'ALTER TABLE app.renamed RENAME COLUMN IF EXISTS a TO b').then(() => job.repository);
    await expect(copy.part('backups').take({ ...job, cluster: { peers: copy.peers, repositoryOn }, prefix: 'base/refused/' })).rejects.toThrow(
      /during the backup/,
    );
  });

  check('finds a part that was damaged before it was backed up', async () => {
    const [path] = await valuesOn(copy, 0, "SELECT path FROM system.parts WHERE active AND rows = 500 AND database = 'shop'");
    await copy.member().machine.run({ argv: ['dd', `of=${String(path)}data.bin`, 'bs=1', 'seek=100', 'conv=notrunc'], stdin: 'damage', timeoutMs: 60_000 });
    const job = await copy.backupJob(store);
    const damaged = await copy.part('backups').take({ ...job, prefix: 'base/second/' });
    await expect(backups.verify({ ...job, chain: [damaged] })).rejects.toMatchObject({ name: 'BackupDamaged' });
  });
});
