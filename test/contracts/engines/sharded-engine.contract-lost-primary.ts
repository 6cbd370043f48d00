import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { never } from './engine.harness.js';
import { eventually } from '../machines/machine.harness.js';
import { TAKEN_OVER_MS_MAX, TEST_TIMEOUT_MS } from './sharded-engine.contract-context.js';
import { type ClusterClient, emptyShard, type MakeShardedHarness, type ShardedHarness } from './sharded-engine.harness.js';

const STOP_MS = 15_000;

/** Which replica takes over a shard whose primary is lost, where the servers cannot elect one: there is only this shard. */
export const lostShardPrimaries = (name: string, make: MakeShardedHarness): void => {
  describe(`${name}: the successor of a shard's lost primary`, () => {
    let harness: ShardedHarness;
    beforeAll(async () => void (harness = await make()), TEST_TIMEOUT_MS);
    afterAll(() => harness.destroy(), TEST_TIMEOUT_MS);

    const write = async (primary: EngineNode, prefix: string, count: number): Promise<void> => {
      let client: ClusterClient | undefined;
      try {
        client = await harness.connect([primary]);
        for (let at = 0; at < count; at += 1) await client.write(`${prefix}:${at}`, `${prefix}:${at}`);
      } finally {
        await client?.close();
      }
    };
    const hasKeys = (node: EngineNode, count: number): Promise<void> =>
      eventually(`${node.name} has ${count} keys`, async () => (await harness.keyCount(node)) === count, TAKEN_OVER_MS_MAX);

    it(
      'has what was written after an earlier takeover, however much another one has of what that gave up',
      async () => {
        const { engine, credentials } = harness;
        const [one, other] = await Promise.all(['a', 'b'].map((shard) => emptyShard(harness, shard)));
        const [primary, second, third, silent] = [one, other].flatMap((shard) => [shard?.primary, ...(shard?.replicas ?? [])]) as [EngineNode, EngineNode, EngineNode, EngineNode];
        await engine.formCluster([{ primary, replicas: [second, third, silent] }], credentials, never());
        await write(primary, 'first', 10);
        for (const node of [second, third]) await hasKeys(node, 10);
        for (const node of [second, third]) await engine.stop(node, credentials, STOP_MS);
        await write(primary, 'given-up', 500);
        await hasKeys(silent, 510);
        const thaw = await harness.freeze(silent);
        try {
          await engine.stop(primary, credentials, STOP_MS);
          for (const node of [second, third]) await engine.start(node, credentials);
          expect(await engine.replaceLostPrimary(undefined, [second], credentials)).toBe(second.name);
          await eventually('the other one follows', async () => {
            const health = await engine.shardHealth(third, credentials);
            return health.reachable && health.streaming;
          }, TAKEN_OVER_MS_MAX);
          await write(second, 'later', 20);
          await hasKeys(third, 30);
          await engine.stop(second, credentials, STOP_MS);
        } finally {
          thaw();
        }
        expect(await engine.replaceLostPrimary(undefined, [silent, third], credentials)).toBe(third.name);
        expect(await harness.keyCount(third)).toBe(30);
      },
      TEST_TIMEOUT_MS,
    );
  });
};
