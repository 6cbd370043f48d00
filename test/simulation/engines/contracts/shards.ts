import type { EngineNode } from '@holdfast/domain';
import type { ShardedHarness } from '../../../contracts/engines/sharded-engine.harness.js';
import { dataOf } from '../catalogue.js';
import { shardsModel } from '../shards/model.js';
import type { ShardNode } from '../shards/shard-node.js';
import { Bench } from './bench.js';

const UNSYNCED_ROWS = 5;

export const shardsHarness = async (): Promise<ShardedHarness> => {
  const bench = new Bench<ShardNode>('valkey');
  /** The contract gives each key itself as its value, so a row can stand for both. */
  const rows = new Map<string, number>();
  const rowOf = (key: string): number => rows.get(key) ?? rows.set(key, rows.size).get(key)!;
  const crash = async (node: EngineNode): Promise<void> => bench.server(node).host.boot();
  return {
    ...bench.harness,
    engine: shardsModel(bench.world).driver(bench.engine),
    crash,
    keyCount: async (node) => dataOf(bench.server(node)).rows().length,

    async connect([seed]) {
      const ownerOf = (key: string): ShardNode => bench.server(seed!).ownerOf(rowOf(key))!;
      return {
        async write(key) {
          const error = ownerOf(key).write(rowOf(key));
          if (error !== undefined) throw new Error(error);
        },
        async read(key) {
          const row = rowOf(key);
          return dataOf(ownerOf(key)).log.some(({ id }) => id === row) ? key : null;
        },
        close: async () => undefined,
      };
    },

    async leaveSlotOpen(from, to) {
      bench.server(from).migrating = { slots: [...bench.server(from).slots].slice(0, 1), to: bench.server(to) };
    },

    async cutPower(primary) {
      const lost = dataOf(bench.server(primary)).log.splice(-UNSYNCED_ROWS);
      await crash(primary);
      return lost.map(({ id }) => [...rows.keys()][id]!);
    },
  };
};
