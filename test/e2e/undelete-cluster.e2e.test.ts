import { readdirSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { RowConnection } from '../../services/cli/src/demo/write-gap.js';
import { BackupKeeper } from '../../services/worker/src/background/backups/backup-keeper.js';
import { wire } from '../../services/worker/src/wiring.js';
import { backupsOf, provenBackups, run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { clusterIsAsFactsSay } from '../support/mode-truth.js';
import { askerOf } from '../support/servers/index.js';
import { connectToShards } from '../support/servers/shard-asker.js';
import { TestStack } from '../support/test-stack.js';
import { leftovers, readCluster, readClusterById, stepStarted } from '../support/truth.js';

/** One engine, such as `postgresql`, `mariadb-group` or `valkey-sharded`. */
const CHOSEN = process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql';
const [ENGINE = '', MODE = 'replicated'] = CHOSEN.split('-');
const SHAPE = { replicated: { nodes: 2 }, group: { mode: 'multi-primary', nodes: 3 }, sharded: { mode: 'sharded', nodes: 6, shards: 3 } }[MODE];
const NAME = `undeleted-${CHOSEN}`;
const LIMIT_MS = 600_000;
const DAY_MS = 86_400_000;
const ids = (from: number, to: number): number[] => Array.from({ length: to - from + 1 }, (_, index) => from + index);

describe(`a cluster of ${CHOSEN}`, () => {
  let stack: TestStack;
  let firstId: string;
  let before: object;
  /** Ids from here on are written while the cluster is deleted. */
  const LATE = 1_000;
  let lateCount = 0;

  const credentials = async () => (await stack.api.get(`/clusters/${NAME}/credentials`)).body;
  const connected = async <R>(work: (rows: RowConnection) => Promise<R>): Promise<R> => {
    const rows = await (MODE === 'sharded' ? connectToShards : askerOf(ENGINE).connect)(clientUrl(await credentials()), 'kept');
    return work(rows).finally(() => rows.close());
  };
  const write = (wanted: number[]) =>
    connected(async (rows) => {
      await rows.prepare();
      for (const id of wanted) await rows.write(id);
    });
  const identity = async (): Promise<object> => {
    const [{ password, authority }, { nodes, mode }] = [await credentials(), await readCluster(stack, NAME)];
    return { password, authority, mode, roles: nodes.map(({ role }) => role) };
  };

  beforeAll(async () => {
    stack = await TestStack.start();
    await stack.deploy(NAME, { engine: ENGINE, version: undefined, supportLevel: 2, ...SHAPE });
    firstId = (await readCluster(stack, NAME)).id;
    before = await identity();
    await write(ids(1, 20));
  }, LIMIT_MS);
  afterAll(() => stack.stop(), LIMIT_MS);

  it('is backed up and proven by itself once it has a repository', async () => {
    await run(stack, `backups configure ${NAME} local`);
    await provenBackups(stack, NAME, 1);
    // No run may begin while the cluster is deleted.
    await run(stack, `backups schedule ${NAME} local --every never`);
    await provenBackups(stack, NAME, 1);
  }, LIMIT_MS);

  it('leaves only its backups when it is deleted, and no token can delete those', async () => {
    await write(ids(21, 40));
    const writeUntilCutOff = async (rows: RowConnection): Promise<void> => {
      for (; ; lateCount += 1) await delay(10).then(() => rows.write(LATE + lateCount));
    };
    const [output] = await connected((rows) => Promise.all([run(stack, `clusters delete ${NAME} --confirm ${NAME} --wait`), Promise.allSettled([writeUntilCutOff(rows)])]));
    expect([output, lateCount > 0]).toEqual([expect.stringContaining(`clusters undelete ${NAME}`), true]);
    expect(await leftovers(stack, `${firstId}-n`)).toEqual({ processes: [], directories: [] });
    const [last] = (await backupsOf(stack, NAME)).items;
    expect(last).toMatchObject({ origin: 'last', proof: { outcome: 'proven' } });
    expect((await stack.api.request('DELETE', `/clusters/${NAME}/backups`, { confirm: NAME, backup: last?.id })).body).toMatchObject({ code: 'cluster-deleted' });
    expect((await stack.api.request('DELETE', `/clusters/${NAME}`, { confirm: NAME, noBackup: true })).body).toMatchObject({ code: 'cluster-deleted' });
  }, LIMIT_MS);

  it('comes back with its rows, topology and credentials, also after an undeletion that was cancelled', async () => {
    const cancelled = await stack.api.accepted('POST', `/clusters/${NAME}/undelete`, {});
    await stepStarted(stack, cancelled, 'reserve-nodes', LIMIT_MS);
    await stack.api.post(`/operations/${cancelled}/cancel`);
    expect(await stack.ended(cancelled, LIMIT_MS)).toBe('cancelled');

    await stack.succeeded(await stack.api.accepted('POST', `/clusters/${NAME}/undelete`, {}), LIMIT_MS);
    await clusterIsAsFactsSay(stack, NAME);
    expect(await identity()).toEqual(before);
    await write([41]);
    // The write that was cut off may have been committed or not.
    expect(new Set(await connected((rows) => rows.idsFrom(1))).add(String(LATE + lateCount))).toEqual(new Set([...ids(1, 41), ...ids(LATE, LATE + lateCount)].map(String)));
    expect((await backupsOf(stack, NAME)).repositories).toMatchObject([{ kind: 'local' }]);
  }, LIMIT_MS);

  it('leaves no object and no key: at once with --no-backup, else after 15 days', async () => {
    await run(stack, `clusters delete ${NAME} --confirm ${NAME} --no-backup --wait`);
    await stack.stopPart('worker');
    const { ports, storage } = wire(stack.configuration);
    const keptAfter = async (days: number[]): Promise<string[]> => {
      for (const day of days) await new BackupKeeper({ ...ports, clock: { now: () => new Date(Date.now() + day * DAY_MS) } }, firstId, console).look(await readClusterById(stack, firstId));
      return readdirSync(stack.configuration.backupsDirectory).filter((name) => name.startsWith('cl-'));
    };
    try {
      expect(await keptAfter([31, ...ids(0, 14)])).toEqual([expect.stringContaining(firstId)]);
      expect(await keptAfter([15])).toEqual([]);
      expect((await storage.pool.query(`select reference from secrets.secrets where reference not like 'installation/%'`)).rows).toEqual([]);
    } finally {
      await storage.close();
    }
  }, LIMIT_MS);
});
