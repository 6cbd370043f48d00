import type { LiveUpgrader, MigrationComparison, OnTables, Side } from '@holdfast/domain';
import { compare } from '../migration/compare.js';
import type { Server } from '../server.js';
import { checkNew, checkOld } from './checks.js';
import { copy } from './copy.js';
import { cleanUp, open } from './ending.js';
import { inDatabase, reworded, SIDES, type Upgrade, upgradeOf, upgradeOn, withDatabases } from './job.js';
import { observe } from './observe.js';
import { isFencedByAny, readState } from './state.js';
import { handOver, prepare, takeBack } from './switch.js';

const rethrow = (error: unknown): never => {
  if (error instanceof Error && reworded(error.message) !== error.message) error.message = reworded(error.message);
  throw error;
};

const compareAll = async (job: Upgrade, writer: Side, onTables: OnTables): Promise<MigrationComparison> => {
  const { databases } = await inDatabase(job, writer, 'postgres', (server) => readState(job, server));
  const found = await compare(withDatabases(job, databases), writer, onTables);
  return { ...found, differences: found.differences.map((each) => ({ ...each, problem: reworded(each.problem) })) };
};

const isFenced = (job: Upgrade, side: Side): Promise<boolean> => inDatabase(job, side, 'postgres', (server) => isFencedByAny(job, server));

/** Upgrades by logical replication. See docs/how-to/upgrade-a-cluster.md#postgresql. */
export const postgresqlUpgrader = (server: Server): LiveUpgrader => ({
  check: (call, { primary, replicas }) => checkOld(upgradeOn(call, primary), replicas.length).catch(rethrow),
  checkNewNodes: (job) => checkNew(server, upgradeOf(job)).catch(rethrow),
  copy: (job, onTables) => copy(server, upgradeOf(job), onTables).catch(rethrow),
  observe: (job, writer) => observe(upgradeOf(job), SIDES[writer]),
  compare: (job, writer, onTables) => compareAll(upgradeOf(job), SIDES[writer], onTables).catch(rethrow),
  prepare: (job, from, { reverse }) => prepare(upgradeOf(job), SIDES[from], reverse).catch(rethrow),
  handOver: (job, from, { reverse, timeoutMs }) => handOver(upgradeOf(job), SIDES[from], reverse, timeoutMs).catch(rethrow),
  takeBack: (job, from) => takeBack(upgradeOf(job), SIDES[from]).catch(rethrow),
  open: (call, side, { primary }) => open(upgradeOn(call, primary), SIDES[side]).catch(rethrow),
  isFenced: (call, side, { primary }) => isFenced(upgradeOn(call, primary), SIDES[side]).catch(rethrow),
  cleanUp: (call, side, { primary, replicas }) => cleanUp(upgradeOn(call, primary), SIDES[side], replicas).catch(rethrow),
});
