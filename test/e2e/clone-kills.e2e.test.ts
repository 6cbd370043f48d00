// The worker is killed in each step of set-replication, and of a clone of the synchronous cluster, which has the most steps.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { servingPrimaryOf } from '@holdfast/domain';
import { localProviderOf } from '../chaos/crashes.js';
import { backupsOf } from '../support/backups.js';
import { killWorkerInSteps } from '../support/kill-in-steps.js';
import { onRedisServer } from '../support/servers/redis-asker.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster, serversSayWhatFactsSay, stopWriters, targetOf, writeThroughEndpoint } from '../support/truth.js';

const [SOURCE, COPY] = ['killed-source', 'killed-copy'];
jest.setTimeout(900_000);

let stack: TestStack;
beforeAll(async () => {
  stack = await TestStack.start();
  await stack.deploy(SOURCE, { engine: 'valkey', version: '9', nodes: 2, replication: 'async' });
});
afterAll(() => stopWriters().then(() => stack.stop()));

const askPrimary = async (name: string, ...command: [string, ...string[]]): Promise<unknown> => {
  const cluster = await readCluster(stack, name);
  return onRedisServer(await targetOf(stack, cluster, servingPrimaryOf(cluster)), (ask) => ask(...command));
};

const expectReplication = async (name: string, replication: string): Promise<void> => {
  expect((await readCluster(stack, name)).replication).toBe(replication);
  expect(await askPrimary(name, 'CONFIG', 'GET', 'min-replicas-to-write')).toContain(replication === 'sync' ? '1' : '0');
  await serversSayWhatFactsSay(stack, name);
};

const setReplication = async (to: string): Promise<void> => {
  const writer = await writeThroughEndpoint(stack, SOURCE);
  await killWorkerInSteps(stack, await stack.api.accepted('POST', `/clusters/${SOURCE}/replication`, { to }));
  await writer.nextAcknowledged(60_000);
  expect((await writer.stop()).missingIds).toEqual([]);
  await expectReplication(SOURCE, to);
};

it('becomes synchronous, and loses no write', () => setReplication('sync'));

it('is cloned with its last write, one backup and no stray machine', async () => {
  await askPrimary(SOURCE, 'SET', 'last', 'write');
  const before = await localProviderOf(stack).list();
  await killWorkerInSteps(stack, await stack.api.accepted('POST', `/clusters/${SOURCE}/clones`, { name: COPY, noBackups: true }));
  expect(await askPrimary(COPY, 'GET', 'last')).toBe('write');
  await expectReplication(COPY, 'sync');
  expect((await backupsOf(stack, SOURCE)).items).toHaveLength(1);
  expect(await localProviderOf(stack).list()).toHaveLength(2 * before.length);
});

it('becomes asynchronous again, and loses no write', () => setReplication('async'));
