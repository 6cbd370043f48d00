// For the engines whose fence asks each replica.
import { expect, it } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { holdsSoon } from '../../support/holds-soon.js';
import { type EngineHarness, join, never, PATIENCE_MS, type TestCluster, writeRows } from './engine.harness.js';

const TEST_TIMEOUT_MS = 3 * PATIENCE_MS;

interface Context {
  harness: EngineHarness;
  cluster: TestCluster;
  replica: EngineNode;
}

export const ignoresStrangers = (context: Context): void => {
  it(
    'does not wait for a replica that is no member of the cluster',
    async () => {
      const { harness, cluster, replica } = context;
      const { engine, credentials } = harness;
      const thaw = await harness.freeze(replica);
      try {
        await engine.fence(cluster.primary, credentials, 2_000, []);
        await expect(writeRows(harness, cluster.primary, [9])).rejects.toThrow(/read-?only/i);
      } finally {
        await thaw();
      }
      await engine.unfence(cluster.primary, credentials);
      await engine.waitUntilCaughtUp(replica, cluster.primary, credentials, never());
    },
    TEST_TIMEOUT_MS,
  );
};

export const findsSilentMembers = (context: Context, listReplicas: () => Promise<readonly unknown[]>): void => {
  it(
    'refuses a switchover before any pause if another connected replica does not answer',
    async () => {
      const { harness, cluster, replica } = context;
      const { engine, credentials } = harness;
      const third = await harness.createNode('silent-3');
      await join(harness, third, cluster.primary);
      const thaw = await harness.freeze(third);
      try {
        await expect(engine.prepareSwitchover(cluster.primary, replica, credentials, [third])).rejects.toThrow(/^silent-3: .*does not answer/);
      } finally {
        await thaw();
        await engine.releaseReplica(cluster.primary, third.name, credentials);
        await engine.stop(third, credentials, PATIENCE_MS);
      }
      await holdsSoon(async () => expect(await listReplicas()).toHaveLength(1), PATIENCE_MS);
      await engine.prepareSwitchover(cluster.primary, replica, credentials, [third]);
    },
    TEST_TIMEOUT_MS,
  );
};
