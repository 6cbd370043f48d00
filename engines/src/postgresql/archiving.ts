import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { AttachedRepository, EngineCredentials, EngineNode, LogArchiving } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { EngineNodeError, WrongNodeState } from '../kit/node-errors.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { waitFor } from '@holdfast/infra/waiting';
import { newestArchivedMs, obsolete, restorableUntil } from './archived-log.js';
import { condense } from './archived-runs.js';
import { LAYOUT, pathOn } from './layout.js';
import { removeWorkFolder } from './sandbox.js';
import { isInRecovery, type Server, TOOL_TIMEOUT_MS } from './server.js';
import { errorCode, oneRow, OWN_APPLICATION_NAME, ownOptions, quoteIdentifier, type Session, SQLSTATE, withSession } from './sql.js';
import { dropSlot } from './streaming.js';

const SHIPPER = 'postgresql-archive';
export const SLOT = 'holdfast_archive';
/** Its name in some releases. */
export const FORMER_SLOT = '_holdfast_archive';
const FOLDER = 'archiving';
const LAG_MS_MAX = 120_000;
const FLUSH_TIMEOUT_MS = 60 * 60_000;
const FLUSH_POLL_MS = 100;

export const SHIPPER_SCRIPT = readScript(import.meta.url, 'scripts/ship-wal.sh');

class LogNotArchived extends EngineNodeError {
  override readonly name = 'LogNotArchived';
}

export const logArchiving = (server: Server): LogArchiving => ({
  start: (node, credentials, repository) => start(server, node, credentials, repository),
  awaitRest: (node, timeoutMs, signal) => awaitRest(server, node, timeoutMs, signal),
  ...{ stop: stopArchiving, flush, findProblem, restorableUntil, obsolete, condense },
});

const shortHash = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 8);

/** For a psql that a script on the node runs against the node's own server, as the replication user. */
export const ownClientEnvironment = (node: EngineNode, { replication: { user } }: EngineCredentials): Record<string, string> => {
  const { machine } = node;
  // The psql that local machines have for 14 and 15 cannot encrypt.
  const checksServer = node.authority !== undefined && !machine.address.startsWith('127.');
  return {
    ...{ PGHOST: machine.addresses.bind, PGPORT: String(node.port), PGUSER: user, PGDATABASE: 'postgres', PGPASSFILE: pathOn(node, LAYOUT.passfile) },
    ...{ PGAPPNAME: OWN_APPLICATION_NAME, PGCONNECT_TIMEOUT: '5', PGOPTIONS: ownOptions({ isUnprivileged: true }) },
    // Whoever has taken the port of a stopped server must not be sent the password. libpq ignores this before version 16.
    PGREQUIREAUTH: 'scram-sha-256',
    ...(checksServer ? { PGSSLMODE: 'verify-full', PGSSLROOTCERT: pathOn(node, CERTIFICATE_FILES.authority) } : {}),
  };
};

/** The script replaces a slot that is lost. */
const createSlot = async (session: Session): Promise<void> => {
  try {
    await session.query(`select pg_create_physical_replication_slot('${SLOT}', true) where '${SLOT}' not in (select slot_name from pg_replication_slots)`);
  } catch (error) {
    if (errorCode(error) !== SQLSTATE.duplicateObject) throw error;
  }
};

const start = async (server: Server, node: EngineNode, credentials: EngineCredentials, repository: AttachedRepository): Promise<void> => {
  const { machine } = node;
  const { user } = credentials.replication;
  const nowMs = await withSession(node, credentials.superuser, async (session) => {
    const lacking = await session.query(`select where not pg_is_in_recovery() and not has_function_privilege($1, 'pg_switch_wal()', 'execute')`, [user]);
    if (lacking.length > 0) await session.query(`set synchronous_commit = local; grant execute on function pg_switch_wal() to ${quoteIdentifier(user)}`);
    return (await oneRow<{ now: number }>(session, `select ${NOW_MS} as now`)).now;
  });
  // A new version has another name, which restarts the service.
  const script = `${FOLDER}/ship-${shortHash(SHIPPER_SCRIPT)}.sh`;
  if (!(await machine.fileExists(script))) {
    await withSession(node, credentials.superuser, createSlot);
    await machine.run({ argv: ['mkdir', '-p', '-m', '700', FOLDER], timeoutMs: TOOL_TIMEOUT_MS });
    await machine.writeFile(`${FOLDER}/started`, String(nowMs));
    await machine.writeFile(script, SHIPPER_SCRIPT);
  }
  await machine.ensureService({
    name: SHIPPER,
    argv: ['/bin/bash', pathOn(node, script)],
    env: {
      ...{ REPOSITORY: repository.program, PSQL: await server.program(node, 'psql'), NODE: shortHash(`${machine.id} ${node.name}`) },
      ...ownClientEnvironment(node, credentials),
    },
    stopSignal: 'SIGTERM',
  });
};

/**
 * Lets a former source ship its last, unfinished segment: its successor archives elsewhere. The time of the last write is taken before the server
 * starts, since streaming writes that file again. Unless `isWhole`, the log has a part that the successor lacks, and is replaced.
 */
export const noteEndOfLog = async ({ machine }: EngineNode, isWhole: boolean): Promise<void> => {
  if (!isWhole) return machine.removePath(`${FOLDER}/ended`);
  const script = `[ -e "$1/leading" ] || [ -e "$1/demoted" ] || exit 0
[ -e "$1/ended" ] || touch -r "$(ls -t "$2"/${'?'.repeat(24)} | head -n 1)" "$1/ended"`;
  await machine.run({ argv: ['sh', '-c', script, 'sh', FOLDER, `${LAYOUT.data}/pg_wal`], timeoutMs: TOOL_TIMEOUT_MS });
};

export const removeShipper = async (node: EngineNode): Promise<void> => {
  await node.machine.removeService(SHIPPER);
  await removeWorkFolder(node, FOLDER);
};

export const stopArchiving: LogArchiving['stop'] = async (node, credentials) => {
  await removeShipper(node);
  await withSession(node, credentials.superuser, async (session) => {
    for (const slot of [SLOT, FORMER_SLOT]) await dropSlot(node, session, slot);
  });
};

const NOW_MS = 'floor(extract(epoch from now()) * 1000)::float8';

/** Throws as soon as one attempt has failed. */
const flush: LogArchiving['flush'] = async (primary, credentials, signal) => {
  const { machine, name } = primary;
  const { now } = await withSession(primary, credentials.superuser, async (session) => {
    if (await isInRecovery(session)) throw new WrongNodeState(name, 'it is not the primary, so it archives no WAL.');
    return oneRow<{ now: number }>(session, `select ${NOW_MS} as now`);
  });
  if (!(await isShipping(primary))) throw new LogNotArchived(name, NOT_RUNNING);
  await waitFor(
    async () => {
      const wasTried = (await readTime(primary, 'flushed')) >= now;
      if ((await readTime(primary, 'marked')) >= now) return true;
      if (wasTried) throw new LogNotArchived(name, (await readProblem(primary)) ?? 'it stopped being the primary before its WAL was archived.');
      // Another caller's request may have replaced this one.
      if ((await readTime(primary, 'flush')) < now && (await readTime(primary, 'flushing')) < now) await machine.writeFile(`${FOLDER}/flush`, String(now));
      return undefined;
    },
    { timeoutMs: FLUSH_TIMEOUT_MS, intervalMs: FLUSH_POLL_MS, signal, onTimeout: () => new LogNotArchived(name, 'its WAL was still not archived after an hour. Check the repository speed.') },
  );
};

const awaitRest = async (server: Server, node: EngineNode, timeoutMs: number, signal: AbortSignal): Promise<boolean> => {
  const has = (file: string): Promise<boolean> => node.machine.fileExists(`${FOLDER}/${file}`);
  for (const deadline = performance.now() + timeoutMs; (await has('leading')) || (await has('demoted')); await sleep(1_000, undefined, { signal })) {
    if (performance.now() > deadline || !(await isShipping(node)) || !(await server.isRunning(node))) return false;
  }
  return true;
};

const findProblem: LogArchiving['findProblem'] = async (primary, credentials, archived) => {
  if (!(await isShipping(primary))) return `${primary.name}: ${NOT_RUNNING}`;
  const problem = await readProblem(primary);
  if (problem !== undefined) return `${primary.name}: ${problem}`;
  const { system, now } = await withSession(primary, credentials.superuser, (session) =>
    oneRow<{ system: string; now: number }>(session, `select system_identifier::text as system, ${NOW_MS} as now from pg_control_system()`),
  );
  const sinceMs = Math.max(newestArchivedMs(system, archived), await readTime(primary, 'started'));
  return now - sinceMs > LAG_MS_MAX ? `${primary.name}: the repository has no WAL from after ${new Date(sinceMs).toISOString()}. Check its speed and the network.` : undefined;
};

const NOT_RUNNING = `the service ${SHIPPER}, which archives its WAL, is not running.`;
const PROBLEM_CHARACTERS_MAX = 500;

const isShipping = async ({ machine }: EngineNode): Promise<boolean> => (await machine.serviceStatus(SHIPPER)).state === 'running';

const readTime = async ({ machine }: EngineNode, file: string): Promise<number> => Number.parseInt((await readIfThere(machine, `${FOLDER}/${file}`)) ?? '', 10) || 0;

const readProblem = async ({ machine }: EngineNode): Promise<string | undefined> => {
  const text = await readIfThere(machine, `${FOLDER}/problem`);
  return text === undefined ? undefined : `WAL archiving is failing. ${text.replace(/\s+/g, ' ').slice(-PROBLEM_CHARACTERS_MAX)}`.trim();
};
