// pg_recvlogical on the read-write address under a writer. HOLDFAST_TEST_POSTGRESQL: 18 (the default) or 17.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { replicasOf, servingPrimaryOf, type ClusterNode } from '@holdfast/domain';
import type { Writer } from '../../services/cli/src/demo/write-gap.js';
import { run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { holdsSoon } from '../support/holds-soon.js';
import { LogicalConsumer } from '../support/logical-consumer.js';
import { loseMachine } from '../support/lose-machine.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';
import { stopWriters, writeThroughEndpoint } from '../support/write-through-endpoint.js';

const VERSION = process.env['HOLDFAST_TEST_POSTGRESQL'] ?? '18';
const NAME = 'captured';
const TABLE = 'holdfast_write_gap';
const PATIENCE_MS = 120_000;
let stack: TestStack;
let writer: Writer;
let consumer: LogicalConsumer;

jest.setTimeout(4 * PATIENCE_MS);

beforeAll(async () => {
  stack = await TestStack.start();
  await stack.deploy(NAME, { engine: 'postgresql', version: VERSION, nodes: 3 });
});
afterAll(async () => {
  await Promise.all([stopWriters(), LogicalConsumer.stopAll()]);
  await stack.stop();
});

const psql = async (sql: string): Promise<string> => {
  const { exitCode, stdout, stderr } = await stack.cli('psql', NAME, '--', '-XAtqc', sql);
  if (exitCode !== 0) throw new Error(stderr);
  return stdout.trim();
};
const primaryNow = async (): Promise<ClusterNode> => servingPrimaryOf(await readCluster(stack, NAME));
const promote = (name: string, more = ''): Promise<string> => run(stack, `nodes promote ${name} --confirm ${name} --wait${more}`);
const hasSlot = (wanted: object): Promise<void> =>
  holdsSoon(async () => expect((await stack.api.get(`/clusters/${NAME}/cdc`)).body['slots']).toContainEqual(expect.objectContaining(wanted)), PATIENCE_MS);
const hasAlert = (wanted: object): Promise<void> =>
  holdsSoon(async () => expect((await stack.api.get('/alerts')).body['items']).toContainEqual(expect.objectContaining(wanted)), PATIENCE_MS);
const rowIds = async (): Promise<number[]> => (await psql(`select id from ${TABLE} order by id`)).split('\n').map(Number);

/** The consumer gets every row that the cluster has now, while the writer goes on. */
const expectNothingMissed = async (): Promise<void> => {
  await writer.nextAcknowledged(PATIENCE_MS);
  const ids = await rowIds();
  await holdsSoon(async () => {
    const received = consumer.inserted(TABLE);
    const missing = ids.filter((id) => !received.has(id));
    if (missing.length > 0) throw new Error(`${missing.length} rows from ${missing[0]} on are missing. pg_recvlogical says: ${consumer.log()}`);
  }, PATIENCE_MS);
  await hasSlot({ name: 'tool', isActive: true, isLost: false, survivesFailover: true });
};

it('streams from a slot that pg_recvlogical has created, over TLS', async () => {
  await run(stack, `clusters cdc enable ${NAME} --publication changes --wait`);
  const url = clientUrl((await stack.api.get(`/clusters/${NAME}/credentials?login=cdc`)).body);
  expect(url).toContain('sslmode=verify-full');
  consumer = await LogicalConsumer.start(url, 'tool', '--create-slot');
  await hasSlot({ name: 'tool', isActive: true });
  writer = await writeThroughEndpoint(stack, NAME);
  await expectNothingMissed();
});

it('misses no change across a failover, and has got none that the new primary lacks', async () => {
  const old = await primaryNow();
  await loseMachine(stack, old, 'local');
  await holdsSoon(async () => expect((await primaryNow()).id).not.toBe(old.id), PATIENCE_MS);
  await expectNothingMissed();
  const received = consumer.inserted(TABLE);
  const present = new Set(await rowIds());
  expect([...received].filter((id) => !present.has(id))).toEqual([]);
  await holdsSoon(async () => void (await run(stack, `nodes remove ${old.name} --lost --confirm ${old.name} --wait`)), PATIENCE_MS);
});

it('copies the slot to a node that is added', async () => {
  await run(stack, `nodes add ${NAME} --wait`);
  await expectNothingMissed();
  await consumer.stop();
});

it('raises an alert for a slot that nobody reads, and another when the server invalidates it', async () => {
  await run(stack, 'alerts rules set slot-abandoned --for 0');
  await run(stack, `clusters configure ${NAME} --set max_slot_wal_keep_size=64MB --wait`);
  const writeMegabytes = (count: number): Promise<string> =>
    psql(`select count(pg_logical_emit_message(true, 'test', repeat('x', 1024 * 1024))) from generate_series(1, ${count})`);
  await writeMegabytes(35);
  await hasAlert({ rule: 'slot-abandoned', advice: expect.stringContaining(`drop-slot ${NAME} --slot tool`) });
  // wal_keep_size keeps 256 MB anyway.
  await writeMegabytes(280);
  await holdsSoon(async () => {
    await stack.cli('psql', NAME, '--administrator', '--', '-c', 'checkpoint');
    expect((await stack.api.get(`/clusters/${NAME}/cdc`)).body['slots']).toMatchObject([{ isLost: true, retainedBytes: 0 }]);
  }, PATIENCE_MS);
  await hasAlert({ rule: 'slot-lost', evidence: expect.stringContaining('invalidated') });
  await run(stack, `clusters cdc drop-slot ${NAME} --slot tool --confirm ${NAME} --wait`);
  await writer.stop();
});

it('refuses a switchover that would lose a slot, and reports the loss once it is accepted', async () => {
  await run(stack, `clusters configure ${NAME} --set hot_standby_feedback=off --wait`);
  await run(stack, `clusters cdc enable ${NAME} --slot uncopied --wait`);
  const { name } = replicasOf(await readCluster(stack, NAME))[0] as ClusterNode;
  await holdsSoon(async () => expect(await run(stack, `nodes promote ${name} --plan-only`)).toMatch(/lost.*uncopied/));
  await expect(promote(name)).rejects.toThrow('would lose replication slots');
  await promote(name, ' --allow-data-loss');
  await hasAlert({ rule: 'slot-lost', evidence: expect.stringMatching(/uncopied.*primary/) });
});
