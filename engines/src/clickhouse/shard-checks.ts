// Whether a shard's rows can move without changing what queries return.
import { bytesInWords, type PeerNode, type Peers } from '@holdfast/domain';
import { FILES, OWN_DATABASES } from './layout.js';
import { pendingMove, receiversOf } from './part-moves.js';
import { literal, qualified, sqlOn, type Sql, type TableName } from './sql.js';
import { isMergeTree, mayHaveRows, tablesOn, titleOf, type Table } from './tables.js';

/** Of rows with one key, these keep the one inserted last. A moved row would win over a newer one. */
const DEPENDS_ON_ORDER = /^(?:ReplacingMergeTree(?!\([^)])|CollapsingMergeTree|CoalescingMergeTree)/;
/** Merges need room too. */
const ROOM_FACTOR = 1.25;

const whyTableStays = (table: Table, all: readonly Table[]): string | undefined => {
  if (!isMergeTree(table)) return `has the engine ${table.engine}, whose rows cannot be moved`;
  if (DEPENDS_ON_ORDER.test(table.engineFull)) return `is a ${table.engine} without a version column, so a moved row could override a newer one`;
  const isSpread = all.some(
    ({ engine, engineFull }) => engine === 'Distributed' && engineFull.includes(`, ${literal(table.database)}, ${literal(table.table)}`),
  );
  return isSpread ? undefined : 'is read by no Distributed table, so the other shards may have the same rows';
};

const columnsOn = async (sql: Sql): Promise<Map<string, string>> => {
  const tables = await sql.run<TableName & { columns: string }>(
    `SELECT database, table, toString(arraySort(groupArray((name, type)))) AS columns FROM system.columns WHERE database NOT IN ${OWN_DATABASES} GROUP BY ALL`,
  );
  return new Map(tables.map((table) => [qualified(table), table.columns]));
};

const whyTablesStay = async (node: PeerNode, peers: Peers, all: readonly Table[]): Promise<string | undefined> => {
  const filled = all.filter(mayHaveRows);
  for (const table of filled) {
    const why = whyTableStays(table, all);
    if (why !== undefined) return `The table ${titleOf(table)} ${why}. Copy the rows that you need from ${node.name}, and truncate the table there.`;
  }
  const own = await columnsOn(sqlOn(node, peers));
  const engineOf = (table: Table | undefined): string | undefined => table?.engineFull.split(' SETTINGS ')[0];
  for (const receiver of receiversOf(node, peers)) {
    const columns = await columnsOn(sqlOn(receiver, peers));
    const theirs = new Map((await tablesOn(sqlOn(receiver, peers))).map((table) => [qualified(table), table]));
    const unlike = filled.find(
      (table) => columns.get(qualified(table)) !== own.get(qualified(table)) || engineOf(theirs.get(qualified(table))) !== engineOf(table),
    );
    if (unlike !== undefined) return `The table ${titleOf(unlike)} is missing on ${receiver.name}, or differs from that on ${node.name}. Make them alike.`;
  }
  return undefined;
};

const whyDataIsHidden = async (node: PeerNode, peers: Peers): Promise<string | undefined> => {
  const moving = literal((await pendingMove(node))?.name ?? '');
  const kinds = [
    [`system.detached_parts WHERE reason = '' AND name != ${moving}`, 'has detached parts', 'Attach or drop them'],
    ['system.detached_tables WHERE 1', 'is detached', 'Attach it'],
    [
      "system.parts WHERE active AND startsWith(partition_id, 'patch-')",
      'has lightweight updates',
      'Run ALTER TABLE … APPLY PATCHES, and wait until the patch parts are gone',
    ],
  ];
  for (const [from, problem, advice] of kinds) {
    const [table] = await sqlOn(node, peers).run<TableName>(`SELECT database, table FROM ${from} AND database NOT IN ${OWN_DATABASES} LIMIT 1`);
    if (table !== undefined) return `The table ${titleOf(table)} ${problem} on ${node.name}, and that data would be lost. ${advice}.`;
  }
  return undefined;
};

const whyNoRoom = async (node: PeerNode, peers: Peers, all: readonly Table[]): Promise<string | undefined> => {
  if (await node.machine.fileExists(FILES.bucket)) return undefined;
  const needed = ROOM_FACTOR * all.filter(isMergeTree).reduce((sum, { bytes }) => sum + (bytes ?? 0), 0);
  const disks = await Promise.all(receiversOf(node, peers).map(({ machine }) => machine.metrics()));
  const free = disks.reduce((sum, { diskFreeBytes }) => sum + diskFreeBytes, 0);
  return free < needed
    ? `The rows of ${node.name} need ${bytesInWords(needed)}, and the other shards have ${bytesInWords(free)} free. Add a node first.`
    : undefined;
};

export const whyRowsCannotMove = async (node: PeerNode, peers: Peers): Promise<string | undefined> => {
  if (receiversOf(node, peers).length === 0) return `No other shard can take the rows of ${node.name}. Add a node first.`;
  const all = await tablesOn(sqlOn(node, peers));
  return (await whyTablesStay(node, peers, all)) ?? (await whyDataIsHidden(node, peers)) ?? whyNoRoom(node, peers, all);
};
