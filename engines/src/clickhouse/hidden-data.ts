import type { PeerNode, Peers } from '@holdfast/domain';
import { isReplicated, OWN_DATABASES } from './layout.js';
import { pendingMove } from './part-moves.js';
import { literal, sqlOn, type TableName } from './sql.js';
import { titleOf } from './tables.js';

const PATCHES = [
  "system.parts WHERE active AND startsWith(partition_id, 'patch-')",
  'has lightweight updates',
  'Run ALTER TABLE … APPLY PATCHES, and wait until the patch parts are gone',
];

/** Names data that no table counts among its rows, and that the node's removal could destroy. */
export const whyDataIsHidden = async (node: PeerNode, peers: Peers): Promise<string | undefined> => {
  const moving = literal((await pendingMove(node))?.name ?? '');
  // Databases of other engines fail when they are asked for detached tables.
  const atomic = await sqlOn(node, peers).column("SELECT name FROM system.databases WHERE engine IN ('Atomic', 'Replicated')");
  const kinds = [
    [`system.detached_parts WHERE reason = '' AND name != ${moving}`, 'has detached parts', 'Attach or drop them'],
    [`system.detached_tables WHERE database IN (${atomic.map(literal).join(', ')})`, 'is detached', 'Attach it'],
    // Replicas fetch patch parts like any other.
    ...(isReplicated(peers) ? [] : [PATCHES]),
  ];
  for (const [from, problem, advice] of kinds) {
    const [table] = await sqlOn(node, peers).run<TableName>(`SELECT database, table FROM ${from} AND database NOT IN ${OWN_DATABASES} LIMIT 1`);
    if (table !== undefined) return `The table ${titleOf(table)} ${problem} on ${node.name}, and that data would be lost. ${advice}.`;
  }
  return undefined;
};
