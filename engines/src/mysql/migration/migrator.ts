import {
  type MigrationComparison, type MigrationJob, type MigrationMethod, MigrationRefused, type Migrator, type OnTables, type ReplicationReading, type Side, type Validation,
} from '@holdfast/domain';
import type { Server } from '../server.js';
import { carryAccounts } from './account-updates.js';
import { anywhere, applierOf, stateDatabaseOf } from './accounts.js';
import { APPLIER, readProblem, readWriter, removeApplier, setWriter } from './applier.js';
import { among, compareDefinitions, describeSource } from './catalog.js';
import { compare } from './compare.js';
import { copy, endLoad, endSessionsOf, erase, hasBegun, removeLoad } from './copy.js';
import { fenceCheck, fenceSource, onAllMachines, openSource, planFence, setTargetClosed } from './fence.js';
import { validate } from './prechecks.js';
import { ABSENT, catchUp, countPrepared, creatingState, endingReplication, LOG_END, observe, positionIn, turn, waitUntilApplied } from './replication.js';
import { AUTHORITY_FILE, cell, type Job, otherSide, quoted, Servers, SourceFailed } from './servers.js';

const CATCH_UP_MS = 10_000;

/** Migrates databases of MariaDB or MySQL by a dump, and by applying the row events of the binary log. See docs/reference/engines/mysql-migration.md. */
export class MysqlMigrator implements Migrator {
  constructor(private readonly server: Server) {}

  async validate(job: Job, wanted: MigrationMethod | undefined): Promise<Validation> {
    return validate(this.serversOf(job), wanted);
  }

  copy(job: MigrationJob, onTables: OnTables): Promise<void> {
    return copy(this.serversOf(job), job, onTables);
  }

  async observe(job: MigrationJob, writer: Side): Promise<ReplicationReading> {
    return observe(this.serversOf(job), writer);
  }

  compare(job: MigrationJob, writer: Side, onTables: OnTables): Promise<MigrationComparison> {
    return compare(this.serversOf(job), job, writer, onTables);
  }

  async prepare(job: MigrationJob, from: Side, { reverse }: { readonly reverse: boolean }): Promise<void> {
    const servers = this.serversOf(job);
    if (job.method === 'live') {
      const differences = await compareDefinitions(servers);
      if (differences.length > 0) throw new MigrationRefused(`The schemas of the two sides differ. ${differences.slice(0, 5).map(({ table, problem }) => `${table}: ${problem}`).join(' ')} A migration does not replicate schema changes.`);
      if (from === 'source' && cell((await servers.rows('target', 'SELECT @@global.read_only + 0 AS is_on'))[0], 'is_on') !== '1') throw new MigrationRefused('The cluster has been opened to writes. Cancel the migration and start it again.');
      if (from === 'source') await carryAccounts(servers, true);
      if (reverse && from === 'source') await prepareWayBack(servers);
    }
    if (from === 'source') await planFence(servers);
    if (job.method === 'live') await catchUp(servers, from, { timeoutMs: CATCH_UP_MS });
    const problem = await readProblem(servers, from);
    if (problem?.isFinal === true) throw new MigrationRefused(problem.text);
  }

  fence(job: MigrationJob, side: Side): Promise<void> {
    return side === 'source' ? fenceSource(this.serversOf(job)) : setTargetClosed(this.serversOf(job), true);
  }

  /** The log of a fenced side may still grow by writes to other databases, so it is the changes of the migrated tables that must have ended. */
  async drain(job: MigrationJob, from: Side, timeoutMs: number): Promise<string> {
    const servers = this.serversOf(job);
    const deadline = performance.now() + timeoutMs;
    const { statements, holds } = await fenceCheck(servers, from);
    const look = async (): Promise<string> => {
      const results = await servers.ask(from, [...statements, ...LOG_END]);
      if (!holds(results)) throw new MigrationRefused(`The ${from} is no longer fenced. Find out who unfenced it, and try again.`);
      return positionIn(results.slice(statements.length));
    };
    const reach = (goal: string): Promise<string> => waitUntilApplied(servers, from, goal, { timeoutMs: Math.max(0, Math.round(deadline - performance.now())) });
    const first = await look();
    const changes = await reach(first);
    const last = await look();
    if (last !== first && (await reach(last)) !== changes) throw new MigrationRefused(`The ${from} is still being written to, by a scheduled event or by an account that the fence does not lock, such as root. Stop it, and try again.`);
    const prepared = await countPrepared(servers, otherSide(from));
    if (prepared > 0) throw new MigrationRefused(`The ${from} has prepared XA transactions: ${prepared}. End those that XA RECOVER lists, and try again.`);
    return last;
  }

  turn(job: MigrationJob, writer: Side, { replicate }: { readonly replicate: boolean }): Promise<void> {
    return turn(this.serversOf(job), writer, replicate);
  }

  /** Counters of AUTO_INCREMENT need no care: every applied row has raised them. */
  async open(job: MigrationJob, side: Side): Promise<void> {
    const servers = this.serversOf(job);
    if ((await readWriter(servers)) === otherSide(side) || !(await servers.machine.fileExists(APPLIER))) {
      await servers.ask(side, [endingReplication(job)], { tolerated: ABSENT });
      await setWriter(servers, undefined);
    }
    await (side === 'source' ? openSource(servers) : setTargetClosed(servers, false));
  }

  async cleanUp(job: MigrationJob, side: Side): Promise<void> {
    const servers = this.serversOf(job);
    // After a failover, the former primary is among the replicas.
    await onAllMachines(servers, removeApplier);
    if (side === 'target') {
      await onAllMachines(servers, removeLoad);
      await servers.ask('target', [`DROP USER IF EXISTS ${anywhere(applierOf(job))}`]);
      await servers.onTarget((session) => endSessionsOf(session, applierOf(job)));
      const [setting] = await servers.rows('target', 'SELECT @@global.log_bin_trust_function_creators + 0 AS is_loading');
      if (cell(setting, 'is_loading') === '1' && (await hasBegun(servers))) await endLoad(servers);
    }
    const isThere = (await servers.rows(side, `SHOW DATABASES LIKE '${stateDatabaseOf(job)}'`)).length > 0;
    if (isThere) await servers.ask(side, [`DROP DATABASE IF EXISTS ${stateDatabaseOf(job)}`]);
    await onAllMachines(servers, (machine) => machine.removePath(AUTHORITY_FILE));
  }

  async filledTables(job: MigrationJob, side: Side): Promise<readonly string[]> {
    const servers = this.serversOf(job);
    const listed = await servers.rows(side, `SELECT TABLE_SCHEMA AS db, TABLE_NAME AS name FROM information_schema.TABLES WHERE TABLE_TYPE <> 'VIEW' AND ${among('TABLE_SCHEMA', job.source.databases)}`);
    const tables = listed.map((row) => [cell(row, 'db'), cell(row, 'name')]);
    const firstRows = await servers.ask(side, tables.map((table) => `SELECT 1 AS found FROM ${quoted(...table)} LIMIT 1`));
    return tables.filter((_, at) => firstRows[at]?.length === 1).map((table) => table.join('.'));
  }

  erase(job: MigrationJob): Promise<void> {
    return erase(this.serversOf(job));
  }

  private serversOf(job: Job): Servers {
    return new Servers(this.server, job);
  }
}

/** Creates the table in which the source records how much of the target's log it has. */
const prepareWayBack = async (servers: Servers): Promise<void> => {
  const refusal = (reason: string): Error =>
    new MigrationRefused(`The source could not replicate from the cluster: ${reason} Fix the roll-back check, or cut over without reverse replication.`);
  if (!(await describeSource(servers)).may.replay) throw refusal('the account may not run BINLOG statements.');
  await servers.ask('source', creatingState(servers.job)).catch((error: unknown) => {
    throw error instanceof SourceFailed && /^ERROR (1044|1142)/.test(error.reason) ? refusal(`${error.reason}.`) : error;
  });
};
