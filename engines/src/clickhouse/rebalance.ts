// Evens out each table's rows over the shards. Every move is chosen from what the servers have now, so another attempt needs no saved plan.
import type { PeerNode, Peers, PeerWait } from '@holdfast/domain';
import { awaitPeers } from '../kit/peer-wait.js';
import { mayBeRebalanced, nextMove } from './balance.js';
import { FILES } from './layout.js';
import { awaitMutations, movePartReporting, settleMove } from './part-moves.js';
import { PARTS, roomOn } from './placement.js';
import { whyNotAllAnswer } from './shards.js';
import { isTable, qualified, sqlOn, type TableName } from './sql.js';
import { columnsOn, engineOf, tablesOn, titleOf } from './tables.js';

/** A part that is merged while it is copied does not move. Under writes, that can happen every time. */
const TRIES_MAX = 3;
/** Of its free disk, so that a small node is not filled up. */
const ROOM_SHARE = 0.5;

interface Shard {
  readonly node: PeerNode;
  /** How many more bytes it may get. */
  room: number;
}

interface Part {
  readonly name: string;
  readonly rows: number;
  readonly size: number;
  /** The number of its oldest block, which a merge with newer parts keeps. */
  readonly first: number;
}

const movableTables = async (shards: readonly Shard[], peers: Peers): Promise<TableName[]> => {
  const schemas = await Promise.all(
    shards.map(async ({ node }) => {
      const [tables, columns] = await Promise.all([tablesOn(sqlOn(node, peers)), columnsOn(sqlOn(node, peers))]);
      return { tables, shapes: new Map(tables.map((table) => [qualified(table), JSON.stringify([engineOf(table), columns.get(qualified(table))])])) };
    }),
  );
  const all = schemas.flatMap(({ tables }) => tables);
  return (schemas[0]?.tables ?? [])
    .filter((table) => mayBeRebalanced(table, all) && new Set(schemas.map(({ shapes }) => shapes.get(qualified(table)))).size === 1)
    .map(({ database, table }) => ({ database, table }));
};

const rebalanceTable = async (table: TableName, shards: readonly Shard[], peers: Peers, wait: PeerWait): Promise<void> => {
  const partsOn = async (node: PeerNode): Promise<Part[]> => {
    await awaitMutations(node, table, peers, wait);
    return sqlOn(node, peers).run(`SELECT name, rows, bytes_on_disk AS size, min_block_number AS first FROM ${PARTS} AND ${isTable(table)}`);
  };
  // Only the parts that exist now get tries, so that this ends while clients write.
  const sources = await Promise.all(
    shards.map(async (shard) => ({ shard, tries: new Map((await partsOn(shard.node)).map(({ first }) => [first, TRIES_MAX])) })),
  );
  for (;;) {
    const shares = await Promise.all(
      sources.map(async ({ shard, tries }) => {
        const [all, free] = await Promise.all([partsOn(shard.node), roomOn(shard.node)]);
        return {
          shard,
          tries,
          room: Math.min(shard.room, ROOM_SHARE * free),
          rows: all.reduce((sum, { rows }) => sum + rows, 0),
          parts: all.filter(({ first }) => (tries.get(first) ?? 0) > 0),
          hasPatches: all.some(({ name }) => name.startsWith('patch-')),
        };
      }),
    );
    const move = nextMove(shares);
    if (move === undefined || shares.some(({ hasPatches }) => hasPatches)) return;
    const { from, to, part } = move;
    from.tries.set(part.first, (from.tries.get(part.first) ?? 0) - 1);
    to.shard.room -= part.size;
    const awaited = `part ${part.name} of ${titleOf(table)} is moving from ${from.shard.node.name} (${from.rows} rows) to ${to.shard.node.name} (${to.rows})`;
    await movePartReporting(from.shard.node, to.shard.node, { ...table, name: part.name }, peers, { ...wait, awaited });
  }
};

export const rebalanceShards = async (peers: Peers, wait: PeerWait): Promise<void> => {
  await awaitPeers(wait, () => whyNotAllAnswer(peers));
  for (const node of peers.members) await settleMove(node, peers, wait.signal);
  const shards: Shard[] = [];
  for (const node of peers.members) {
    // Queries do not read a shard that is still joining.
    if (node.isDrained !== true && !(await node.machine.fileExists(FILES.joining))) shards.push({ node, room: ROOM_SHARE * (await roomOn(node)) });
  }
  for (const table of await movableTables(shards, peers)) await rebalanceTable(table, shards, peers, wait);
};
