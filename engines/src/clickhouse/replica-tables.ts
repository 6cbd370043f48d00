// Replicated tables outside Replicated databases. These statements also run on old servers, where the tests have real replication.
import type { PeerWait } from '@holdfast/domain';
import { counted } from '@holdfast/domain/grammar';
import { WrongNodeState } from '../kit/node-errors.js';
import { awaitPeers } from '../kit/peer-wait.js';
import { OWN_DATABASES } from './layout.js';
import { qualified, StatementFailed, type Sql, type TableName } from './sql.js';
import { isInner } from './tables.js';

const DEFINITIONS = `SELECT database, name AS table, create_table_query AS definition FROM system.tables
  WHERE database IN (SELECT name FROM system.databases WHERE engine IN ('Atomic', 'Ordinary')) AND database NOT IN ${OWN_DATABASES}`;

/** Creates the tables that the target lacks, with the same UUIDs and Keeper paths. One that needs another succeeds in a later round. */
export const copyTables = async (source: Sql, target: Sql): Promise<void> => {
  const there = new Set((await target.run<TableName>(DEFINITIONS)).map(qualified));
  let missing = (await source.run<TableName & { definition: string }>(DEFINITIONS)).filter((table) => !there.has(qualified(table)) && !isInner(table));
  const masked = missing.find(({ definition }) => definition.includes('[HIDDEN]'));
  if (masked !== undefined)
    throw new WrongNodeState(source.server.name, `${qualified(masked)} has a password that cannot be copied. Move it into a Replicated database.`);
  while (missing.length > 0) {
    const failed: typeof missing = [];
    for (const table of missing) {
      await target.run(table.definition).catch((error: unknown) => {
        if (!(error instanceof StatementFailed) || failed.push(table) === missing.length) throw error;
      });
    }
    missing = failed;
  }
};

/** Returns when the server has fetched every part that any replica had at the time of the call. Later inserts and merges do not hold it up. */
export const awaitFetched = async (sql: Sql, wait: PeerWait): Promise<void> => {
  type Replica = TableName & Record<'is_readonly' | 'log_max_index' | 'log_pointer' | 'inserts_in_queue' | 'oldest' | 'time', number>;
  const goals = new Map<string, Replica>();
  const isBehind = (now: Replica): boolean => {
    if (now.is_readonly !== 0) return true;
    const goal = goals.get(qualified(now)) ?? now;
    goals.set(qualified(now), goal);
    return (goal.log_max_index > 0 && now.log_pointer <= goal.log_max_index) || (now.inserts_in_queue > 0 && now.oldest <= goal.time);
  };
  await awaitPeers(wait, async () => {
    const replicas = await sql.run<Replica>(`SELECT database, table, is_readonly, log_max_index, log_pointer, inserts_in_queue,
      toUInt32(inserts_oldest_time) AS oldest, toUInt32(now()) AS time FROM system.replicas`);
    const behind = replicas.filter(isBehind);
    const parts = behind.reduce((sum, replica) => sum + replica.inserts_in_queue, 0);
    return behind.length === 0
      ? undefined
      : `${counted(behind.length, 'table is', 'tables are')} read-only or behind on ${sql.server.name}, with ${counted(parts, 'part')} to fetch`;
  });
};
