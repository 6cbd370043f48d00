import { bytesInWords, type MigrationJob, MigrationRefused, type OnTables, type Side, type TableProgress } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { type JobOutput, startJob, waitForJob } from '@holdfast/infra/node-jobs';
import { STALL_MS, waitFor, whileChanging } from '@holdfast/infra/waiting';
import { adoptCopyJob, copyJobOf, removeCopyJob } from '../../kit/migration-copy.js';
import { LAYOUT } from '../layout.js';
import { waitUntilCaughtUp } from '../replica.js';
import type { Server } from '../server.js';
import { waitUntilOnDisk } from '../unclean-stop.js';
import { admitPeople } from '../users.js';
import { closeTarget, grant, onReplicas, readLink, relayMessages, startRelay } from './links.js';
import { renderProgram, type Setting } from './node-program.js';
import {
  accountOf, ask, canLoad, COMMON_FORMAT, formatOf, type Job, keyCountOf, librariesOf, nodeServer, otherThan, requireEnded, type SideState, sourceServer, stateOf,
  TITLES,
} from './sides.js';

const POLL_MS = 50;
const PROGRESS_MS = 1_000;
/** Limit for a full copy that has not begun. */
const BEGIN_MS = 30_000;
/** A replica that cannot load a copy, or keep up after it, asks for the next one without end. */
const FULL_COPIES_MAX = 3;
/** The number of the last type of value in snapshots of Redis 7.0, and of Redis 7.2 and Valkey 8. */
const LAST_TYPES: Readonly<Record<number, number>> = { 10: 19, [COMMON_FORMAT]: 21 };

/** Closes the target, and fills it and its replicas. */
export const copy = async (server: Server, job: MigrationJob, onTables: OnTables): Promise<void> => {
  const { target, credentials, signal } = job;
  const source = await stateOf(job, 'source');
  if ((await readIfThere(target.machine, LAYOUT.migrated)) !== job.id) await claim(job);
  await (job.method === 'live' ? replicate(server, job, source, onTables) : copyKeys(job, source, onTables));
  await waitUntilOnDisk(target, credentials, signal);
  await onReplicas(job, 'wait for the copy', async (node) => {
    if ((await server.look(node, credentials)) === undefined) throw new Error('Its server is unreachable.');
    await waitUntilCaughtUp({ server, node, upstream: target, credentials, signal });
  });
  if (job.method === 'offline') {
    await closeTarget(job, 'nobody');
    await admitAgain(job);
    await removeCopyJob(target.machine);
  }
  onTables(progressOf(source, () => ({ state: 'done' })));
};

/** Switches the target's users on. `grant` may have saved them while they were off. */
export const admitAgain = async (job: Job): Promise<void> => {
  await admitPeople(job.target, job.credentials, true);
  await ask(job, 'target', [['ACL', 'SAVE']]);
};

/** Makes sure that the cluster has no data of its own, and records that its data is the migration's from now on. */
const claim = async (job: Job): Promise<void> => {
  await closeTarget(job, 'nobody');
  const keys = keyCountOf(await stateOf(job, 'target'));
  if (keys > 0 || (await librariesOf(job, 'target')).size > 0) throw new MigrationRefused(`The cluster has ${keys} keys, or functions, that the copy would replace. Cancel the migration, and use an empty cluster.`);
  await ask(job, 'target', [['CONFIG', 'RESETSTAT']]);
  await onReplicas(job, 'mark the copy', ({ machine }) => machine.writeFile(LAYOUT.migrated, job.id));
  await job.target.machine.writeFile(LAYOUT.migrated, job.id);
};

/** One entry for each database of the server. Its bytes are its share of the server's memory. */
export const progressOf = (state: SideState, of: (database: number) => Partial<TableProgress> & Pick<TableProgress, 'state'>): TableProgress[] =>
  [...state.keys].map(([database, totalRows]) => {
    const bytesPerKey = state.number('used_memory_dataset') / Math.max(1, keyCountOf(state));
    const known = of(database);
    const rows = known.rows ?? (known.state === 'done' ? totalRows : 0);
    return { name: `db${database}`, rows, totalRows, bytes: Math.round(rows * bytesPerKey), totalBytes: Math.round(totalRows * bytesPerKey), ...known };
  });

const replicate = async (server: Server, job: Job, source: SideState, onTables: OnTables): Promise<void> => {
  await grant(job, job.target, ['+info']);
  await startRelay(job, 'target');
  await followRelay(server, job, source, onTables);
};

/** Makes the target a replica of its running relay, and waits until it has caught up. */
export const followRelay = async (server: Server, job: Job, source: SideState, onTables: OnTables): Promise<void> => {
  const earlier = new Set((await relayMessages(job, 'target')).map(({ at, text }) => at + text));
  await closeTarget(job, 'relay');
  let [share, toldAt, busyAt, work] = [0, 0, performance.now(), ''];
  const look = async (): Promise<true | undefined> => {
    const state = await stateOf(job, 'target');
    if (state.linkUp && !state.loading) return true;
    if (state.syncing || state.loading) busyAt = performance.now();
    if (performance.now() - toldAt < PROGRESS_MS) return undefined;
    toldAt = performance.now();
    const all = await relayMessages(job, 'target');
    const last = all.at(-1);
    if (last?.level === 'error' && !earlier.has(last.at + last.text)) throw new MigrationRefused(last.text);
    if (all.filter(({ at, text }) => !earlier.has(at + text) && text.endsWith('a full copy.')).length > FULL_COPIES_MAX) {
      throw new MigrationRefused(`The full copy has failed ${FULL_COPIES_MAX} times. The log of ${job.target.name} says why:\n${(await server.logTail(job.target)).join('\n')}`);
    }
    if (performance.now() - busyAt > BEGIN_MS) throw new Error(`The copy did not start. ${last?.text ?? `The relay on ${job.target.name} is not running.`}`);
    // The snapshot is first received, then loaded. Its size is not known beforehand, and is less than the memory that it fills.
    const received = Math.min(1, state.copiedBytes / Math.max(1, source.number('used_memory_dataset')));
    share = Math.max(share, state.loading ? 0.5 + state.number('loading_loaded_perc') / 200 : received / 2);
    const before = work;
    work = `${state.copiedBytes} ${state.loadedBytes}`;
    if (work !== before) onTables(progressOf(source, (database) => ({ state: 'running', rows: Math.floor(share * (source.keys.get(database) ?? 0)) })));
    return undefined;
  };
  const onTimeout = (): Error => new Error('The full copy has made no progress for an hour. See the log of the source.');
  await waitFor(look, { ...whileChanging(async () => work), intervalMs: POLL_MS, signal: job.signal, onTimeout });
  await waitUntilLevel(job, 'source', STALL_MS, BEGIN_MS);
};

/**
 * Waits until the replicating side has all that `writer` had at the call, and returns its state.
 *
 * @param brokenMs how long replication may be broken
 * @throws MigrationRefused with the reason
 */
export const waitUntilLevel = (job: Job, writer: Side, timeoutMs: number, brokenMs = 3_000): Promise<SideState> => {
  let [goal, why, workedAt] = [undefined as SideState | undefined, '', performance.now()];
  const look = async (): Promise<SideState | undefined> => {
    const { problem, lagBytes = 0, states } = await readLink(job, writer);
    if (goal?.replid !== states.writer.replid) goal = states.writer;
    if (problem === undefined && states.reader.offset >= goal.offset) return states.reader;
    why = problem ?? `${TITLES[otherThan(writer)]} is still ${bytesInWords(lagBytes)} behind after ${timeoutMs / 1000} s. Try again when the write load is lower.`;
    if (problem === undefined || states.reader.syncing || states.reader.loading) workedAt = performance.now();
    if (performance.now() - workedAt > brokenMs) throw new MigrationRefused(why);
    return undefined;
  };
  return waitFor(look, { timeoutMs, intervalMs: POLL_MS, signal: job.signal, onTimeout: () => new MigrationRefused(why) });
};

/** Copies key by key. A copy that an earlier call has left running is waited for; one that has failed starts again. */
const copyKeys = async (job: Job, source: SideState, onTables: OnTables): Promise<void> => {
  const [{ machine }, id] = [job.target, copyJobOf(job)];
  if (!(await adoptCopyJob(machine, id))) await startCopy(job, source);
  let last: string | undefined;
  const onLook = ({ stdout }: JobOutput): void => {
    const [, database, rows, state] = /(?:^|\n)(\d+) (\d+) (\w+)\n$/.exec(stdout) ?? [];
    if (database === undefined || stdout === last) return;
    last = stdout;
    // The databases are copied in ascending order.
    const current = { rows: Number(rows), state: state as TableProgress['state'] };
    onTables(progressOf(source, (each) => (each === Number(database) ? current : { state: each < Number(database) ? 'done' : 'waiting' })));
  };
  const result = await waitForJob(machine, id, { signal: job.signal, onLook });
  const runId = (await stateOf(job, 'target')).info.get('run_id') ?? '';
  const isRestarted = result.exitCode === 0 && !result.stdout.endsWith(`server ${runId}\n`);
  if (result.exitCode !== 0 || isRestarted) await removeCopyJob(machine);
  if (isRestarted) throw new Error(`${job.target.name} was restarted, and may have lost the last keys of the copy. The copy starts again.`);
  requireEnded(job, result);
};

/** The target must be a primary for the copy, so its users are switched off meanwhile. */
const startCopy = async (job: Job, source: SideState): Promise<void> => {
  const { target, credentials } = job;
  await admitPeople(target, credentials, false);
  // Deleting the account ends an earlier copy that may still run.
  await ask(job, 'target', [['ACL', 'DELUSER', accountOf(job)], ['REPLICAOF', 'NO', 'ONE']]);
  await grant(job, target, ['~*', '+select', '+restore', '+function|load', 'sanitize-payload']);
  const canWrite = async (): Promise<SideState | undefined> => {
    const [state, [required]] = await Promise.all([stateOf(job, 'target'), ask(job, 'target', [['CONFIG', 'GET', 'min-replicas-to-write']])]);
    return state.number('min_slaves_good_slaves') >= Number((required as string[])[1]) ? state : undefined;
  };
  const own = await waitFor(canWrite, { timeoutMs: BEGIN_MS, signal: job.signal, onTimeout: () => new Error('The cluster is synchronous, and too few of its replicas are connected.') });
  await ask(job, 'target', [['FLUSHALL', 'ASYNC'], ['FUNCTION', 'FLUSH']]);
  const format = Math.min(formatOf(own), COMMON_FORMAT);
  const settings: Setting[] = [
    ['mode', 'copy'],
    ['upstream', ...sourceServer(job)],
    ['downstream', ...nodeServer(job, target)],
    ['databases', ...[...source.keys.keys()].sort((one, other) => one - other)],
    ['run-id', own.info.get('run_id') ?? ''],
    ['relabel', ...(canLoad(own, source) ? [] : [format, LAST_TYPES[format] ?? 0])],
  ];
  await startJob(target.machine, { ...copyJobOf(job), begin: () => ({ argv: ['perl', '-'], stdin: renderProgram(settings), env: { LC_ALL: 'C' } }) });
};
