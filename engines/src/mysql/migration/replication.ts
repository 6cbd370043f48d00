import { bytesInWords, MigrationRefused, type ReplicationReading, type Side } from '@holdfast/domain';
import { escape } from 'mysql2';
import { NodeNotAnswering } from '../../kit/node-errors.js';
import { waitFor } from '@holdfast/infra/waiting';
import type { Row } from '../dialect.js';
import { stateDatabaseOf } from './accounts.js';
import { APPLIER, readProblem, readWriter, setWriter } from './applier.js';
import { type Asking, cell, type Job, otherSide, type Servers, SourceFailed } from './servers.js';

/** Errors for a database or table that does not exist, or that the account may not see. */
export const ABSENT = [1044, 1049, 1142, 1146];
const OBSERVE: Asking = { timeoutMs: 5_000 };
/** A side that has everything after this long lags by no more than that. */
const SHORT_LAG_MS = 300;

/** The end of a server's binary log. A position is `SERVER_ID:FILE:OFFSET`. */
export const LOG_END = ['SELECT @@server_id AS id, UNIX_TIMESTAMP() AS now', 'SHOW BINARY LOGS'];

export const positionIn = ([server = [], logs = []]: readonly (readonly Row[])[]): string =>
  checkedPosition(`${cell(server[0], 'id')}:${cell(logs.at(-1), 'Log_name')}:${cell(logs.at(-1), 'File_size')}`);

/** The file's name becomes part of a path and of statements. */
export const checkedPosition = (position: string): string => {
  if (/^\d+:\w[\w.-]*\.\d+:\d+$/.test(position)) return position;
  throw new MigrationRefused(`${JSON.stringify(position.slice(0, 200))} is not a position in a binary log. Name the log with letters, digits, dots and hyphens, or migrate offline.`);
};

export const logEnd = async (servers: Servers, side: Side): Promise<string> => positionIn(await servers.ask(side, LOG_END));

const partsOf = (position: string): { server: string; file: number; offset: number } => {
  const [server = '', file = '', offset] = position.split(':');
  return { server, file: numberOf(file), offset: Number(offset) };
};

const numberOf = (file: string): number => Number(/\d+$/.exec(file)?.[0]);

const hasReached = (position: string, goal: string): boolean => {
  const [own, wanted] = [partsOf(position), partsOf(goal)];
  return own.server === wanted.server && (own.file > wanted.file || (own.file === wanted.file && own.offset >= wanted.offset));
};

const stateOf = (job: Job): string => `${stateDatabaseOf(job)}.state`;

/** The table has one row. Its position is empty while nothing is to be applied to this side; `changes` grows with each commit that has changed rows. */
export const creatingState = (job: Job, position = ''): string[] => [
  `CREATE DATABASE IF NOT EXISTS ${stateDatabaseOf(job)}`,
  `CREATE TABLE IF NOT EXISTS ${stateOf(job)} (id INT PRIMARY KEY, position VARCHAR(600) NOT NULL, seconds BIGINT NOT NULL, changes BIGINT NOT NULL) ENGINE = InnoDB`,
  `CREATE TABLE IF NOT EXISTS ${stateDatabaseOf(job)}.prepared
    (xid VARBINARY(300), part INT, statement LONGBLOB NOT NULL, PRIMARY KEY (xid, part)) ENGINE = InnoDB`,
  `INSERT IGNORE INTO ${stateOf(job)} VALUES (1, ${escape(position)}, UNIX_TIMESTAMP(), 0)`,
];

/** Counts the XA transactions with rows of the migrated tables that the other side has prepared, and that wait on this side for their outcome. */
export const countPrepared = async (servers: Servers, side: Side): Promise<number> => {
  const listing = `SELECT DISTINCT xid FROM ${stateDatabaseOf(servers.job)}.prepared WHERE statement LIKE 'BINLOG%'`;
  return (await servers.rows(side, listing, { tolerated: ABSENT })).length;
};

/** Returns undefined if the side has no such table. */
export const readApplied = async (servers: Servers, side: Side, asking?: Asking): Promise<Row | undefined> =>
  (await servers.rows(side, `SELECT position, seconds, changes FROM ${stateOf(servers.job)}`, { ...asking, tolerated: ABSENT }))[0];

/** After this statement the applier cannot commit on that side. */
export const endingReplication = (job: Job): string => `UPDATE ${stateOf(job)} SET position = ''`;

export interface Patience {
  readonly timeoutMs: number;
  /** Whether the time starts again when something was applied. */
  readonly whileMoving?: boolean;
}

/**
 * Waits until the other side has the writer's log up to the goal, and returns its count of changes.
 *
 * @throws MigrationRefused if replication is broken, or the time is over
 */
export const waitUntilApplied = async (servers: Servers, writer: Side, goal: string, { timeoutMs, whileMoving = false }: Patience): Promise<string> => {
  const follower = otherSide(writer);
  let [seen, before] = ['', ''];
  const look = async (): Promise<string | undefined> => {
    const state = await readApplied(servers, follower);
    seen = cell(state, 'position');
    if (seen === '') throw new MigrationRefused(`The ${follower} is not replicating from the ${writer}.`);
    if (hasReached(seen, goal)) return cell(state, 'changes');
    const problem = await readProblem(servers, writer);
    if (problem?.isFinal === true) throw new MigrationRefused(problem.text);
    if (problem !== undefined && whileMoving) throw new Error(problem.text);
    return undefined;
  };
  return waitFor(look, {
    timeoutMs,
    intervalMs: whileMoving ? 100 : 5,
    signal: servers.job.signal,
    hasProgressed: () => whileMoving && before !== (before = seen),
    onTimeout: async () =>
      new MigrationRefused(`The ${follower} has applied the log of the ${writer} up to ${seen}, not ${goal}, after ${timeoutMs} ms. ${(await readProblem(servers, writer))?.text ?? 'Try again when the lag is small.'}`),
  });
};

/** A position beyond the end of the log would count as having reached every goal, while nothing is applied. */
export const catchUp = async (servers: Servers, writer: Side, patience: Patience): Promise<string> => {
  const applied = cell(await readApplied(servers, otherSide(writer)), 'position');
  const end = await logEnd(servers, writer);
  if (applied !== end && hasReached(applied, end)) {
    throw new MigrationRefused(`The binary log of the ${writer} ends at ${end}, before ${applied}, which was applied. It was reset, or truncated by a crash or a restore. Replication cannot continue.`);
  }
  return waitUntilApplied(servers, writer, end, patience);
};

/** Both sides are fenced, so the writer's log has nothing that the other side lacks. */
export const turn = async (servers: Servers, writer: Side, replicate: boolean): Promise<void> => {
  const { job } = servers;
  await servers.machine.assertFencingToken();
  const [, ...end] = await servers.ask(writer, [endingReplication(job), ...LOG_END], { tolerated: ABSENT });
  if (replicate) await servers.ask(otherSide(writer), [`UPDATE ${stateOf(job)} SET position = ${escape(positionIn(end))}, seconds = UNIX_TIMESTAMP() WHERE position = ''`]);
  const current = await readWriter(servers);
  if (current !== writer) await setWriter(servers, replicate ? writer : undefined);
};

export const RETENTION = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('binlog_expire_logs_seconds', 'expire_logs_days')";

/** For how long a server keeps its binary logs; 0 if it does not remove them by itself. */
export const retentionSeconds = (variables: readonly Row[]): number => {
  const value = (name: string): number => Number(variables.find((row) => row['Variable_name'] === name)?.['Value'] ?? 0);
  return value('binlog_expire_logs_seconds') || value('expire_logs_days') * 86_400;
};

export const observe = async (servers: Servers, writer: Side): Promise<ReplicationReading> => {
  try {
    return { messages: [], ...(await read(servers, writer)) };
  } catch (error) {
    if (!(error instanceof SourceFailed || error instanceof NodeNotAnswering)) throw error;
    return { messages: [], problem: `${error.message} Replication resumes when both servers are reachable.` };
  }
};

const read = async (servers: Servers, writer: Side): Promise<Omit<ReplicationReading, 'messages'>> => {
  const follower = otherSide(writer);
  const [server = [], logs = [], variables = []] = await servers.ask(writer, [...LOG_END, RETENTION], OBSERVE);
  const goal = positionIn([server, logs]);
  const begun = performance.now();
  let state = await readApplied(servers, follower, OBSERVE);
  const applied = cell(state, 'position');
  if (applied === '' || (await readWriter(servers)) !== writer) return { problem: `The ${follower} is not replicating from the ${writer}.` };
  const { file, offset } = partsOf(applied);
  const lagBytes = Math.max(0, logs.filter((log) => numberOf(cell(log, 'Log_name')) >= file).reduce((sum, log) => sum + Number(log['File_size']), -offset));
  while (!hasReached(cell(state, 'position'), goal) && performance.now() - begun < SHORT_LAG_MS) state = await readApplied(servers, follower, OBSERVE);
  const behindMs = hasReached(cell(state, 'position'), goal) ? 0 : (Number(cell(server[0], 'now')) - Number(cell(state, 'seconds'))) * 1000;
  const seconds = retentionSeconds(variables);
  const isRunning = (await servers.machine.serviceStatus(APPLIER)).state === 'running';
  const problem = isRunning ? (await readProblem(servers, writer))?.text
    : `The service ${APPLIER} is not running on ${servers.job.target.name}. Start it, or cancel the migration.`;
  return {
    ...(problem === undefined ? {} : { problem }),
    lagBytes,
    lagMs: lagBytes === 0 ? 0 : Math.round(Math.max(behindMs, performance.now() - begun)),
    retention: `The ${writer} has ${bytesInWords(lagBytes)} of binary log that the ${follower} lacks. ${seconds === 0 ? 'Its logs do not expire' : `It removes logs after ${Math.round(seconds / 360) / 10} hours, applied or not`}.`,
  };
};
