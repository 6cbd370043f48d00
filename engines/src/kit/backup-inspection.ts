// The inspection of a backup, as far as it is the same for all engines. See docs/explanation/backups.md.
import { type BackupInspector, type Command, CommandFailed, type InspectionJob, type Moment, nearestMoments, type ShownCopy } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { EXEC_AS_SANDBOX, runFor, runJobFor, withinRoom } from './backup-workspace.js';
import { BACKUP_INSPECTION as FOLDER, canClone, endInspection, restartSweeper, type SecondServer, stopInspection } from './kept-data.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { isInterruption, once } from './resumable.js';

/** The backup as it was unpacked. Kept only where files can be cloned. */
const UNPACKED = `${FOLDER}/unpacked`;
/** Changed by replay alone, so that replay can go on. */
const REPLAYED = `${FOLDER}/replayed`;
/** A copy of REPLAYED with open transactions rolled back and today's passwords. */
const SERVED = `${FOLDER}/data`;
/** Absent during a step: whatever a failed one has left is discarded. */
const NOTE = `${FOLDER}/note.json`;
/** The end in seconds since 1970, and the boot id: copies are not flushed to the disk, so they must not be used after a crash. */
const LIFETIME = `${FOLDER}/lifetime`;
const BOOT_ID = '/proc/sys/kernel/random/boot_id';

const MEMORY_BYTES = 320 * 1024 ** 2;
const START_MS_MAX = 15 * 60_000;
const KEEP_MS_MAX = 30_000;
/** So many files of the log are searched on each side of the time. */
const SEARCHED_FILES = 32;
const REASON_LENGTH_MAX = 300;
const MOMENTS_OF_A_KIND = 10;
const NAMES_MAX = 3;
/** A transaction that updates or deletes so many rows is suggested. */
export const LARGE_ROWS = 1_000;

const LAUNCHER = readScript(import.meta.url, 'scripts/serve-inspected-backup.sh');
const REFRESH = readScript(import.meta.url, 'scripts/refresh-copy.sh');

/** Can be repeated. */
const MOVE = '{ [ ! -e "$1" ] && [ -e "$2" ]; } || mv -T "$1" "$2"';

interface Plan {
  /** Identifies the timeline that leads to the time. */
  readonly branch: string;
  /** The files of the log from the backup on, also after the time. Each holds commits up to its `timeMs`, which is 0 where that is unknown. */
  readonly segments: readonly { readonly name: string; readonly timeMs: number }[];
}

/** What an engine does for an inspection. The work is done in the sandbox of proofs, on the data directory `data`. */
export interface InspectionSteps<P extends Plan> {
  readonly data: string;
  /** Ends the server at once. */
  readonly killSignal: 'QUIT' | 'KILL';
  /** A later attempt with the job's key continues the work, and does not repeat the calls that have returned. */
  inSandbox<T>(job: InspectionJob, work: (job: InspectionJob) => Promise<T>): Promise<T>;
  /** Throws unless the log reaches the time. */
  plan(job: InspectionJob): Promise<P>;
  /** Returns a line for each notable commit, with tabs between its time, what it did, and each object. */
  search(job: InspectionJob, files: P['segments']): Promise<string>;
  unpack(job: InspectionJob): Promise<void>;
  /** Replays up to the time, and stops so that replay can go on. Returns a position for the next call, unless the data holds it. */
  replay(job: InspectionJob, plan: P, position: number | undefined): Promise<number | undefined>;
  /** Makes a copy of replayed data ready to be served. */
  finish(job: InspectionJob, plan: P): Promise<unknown>;
  serve(job: InspectionJob & SecondServer): Promise<unknown>;
  /** Where the log has only numbers of objects: the names of those that the served copy has. */
  name?(job: InspectionJob, objects: readonly string[]): Promise<Record<string, string>>;
}

interface Finding extends Moment {
  readonly objects: readonly string[];
}

interface Search {
  readonly findings: readonly Finding[];
  readonly sentence: string;
  /** Names of the files that were read. */
  readonly files: readonly string[];
}

interface Note {
  /** Its objects, and the boot in which it was unpacked. */
  readonly backup: string;
  readonly branch: string;
  readonly at: string;
  readonly position: number | undefined;
  readonly search: Search;
  readonly names: Readonly<Record<string, string>>;
}

export const backupInspector = <P extends Plan>(steps: InspectionSteps<P>): BackupInspector => ({
  show: (job) => steps.inSandbox(job, (resumed) => show(steps, resumed)),
  keep: async ({ machine }, forMs) => void (await machine.run({ argv: settingLifetime(forMs), timeoutMs: KEEP_MS_MAX })),
  end: (node) => endInspection(node, FOLDER),
});

const show = async <P extends Plan>(steps: InspectionSteps<P>, job: InspectionJob): Promise<ShownCopy> => {
  const { node, at } = job;
  const plan = await once('plan', () => steps.plan(job));
  const backup = JSON.stringify([job.chain.map(({ objects }) => objects), await runFor(job, ['cat', BOOT_ID])]);
  const { noted, isUnpacked } = await once('note', async () => {
    await stopInspection(node, FOLDER);
    return { noted: JSON.parse((await readIfThere(node.machine, NOTE)) ?? '{}') as Note, isUnpacked: await node.machine.fileExists(UNPACKED) };
  });
  const before = noted.backup === backup ? noted : undefined;
  // Data of another timeline may have commits that a failover gave up.
  const sameBranch = before?.branch === plan.branch ? before : undefined;
  const previous = sameBranch && Date.parse(sameBranch.at) <= Date.parse(at) ? sameBranch : undefined;
  const source = previous ? 'previous' : before && isUnpacked ? 'clone' : 'repository';
  await once('clear', async () => {
    await node.machine.removePath(NOTE);
    if (before === undefined) await restartSweeper(node.machine);
    if (source === 'repository') await runFor(job, ['sh', '-c', `rm -rf ${FOLDER} && mkdir -m 700 ${FOLDER}`]);
  });

  const search = await once('search', () => searchLog(steps, job, plan.segments, sameBranch?.search));
  const position = await once('roll forward', () => rollForward(steps, job, plan, source, previous?.position));
  await once('serve', async () => {
    // An interrupted attempt may have started it.
    await stopInspection(node, FOLDER);
    await setLifetime(job, START_MS_MAX);
    const launcher = ['sh', '-c', LAUNCHER, 'sh', FOLDER, NOTE, LIFETIME, steps.killSignal, 'sh', '-c', EXEC_AS_SANDBOX, 'sh'] as const;
    await steps.serve({ ...job, folder: FOLDER, launcher });
  });

  // Many large transactions must not hide a DROP.
  const findings = [true, false].flatMap((isChange) => nearestMoments(search.findings.filter(({ what }) => what.startsWith('a change') === isChange), at, MOMENTS_OF_A_KIND));
  const names = { ...sameBranch?.names, ...(await steps.name?.(job, findings.flatMap(({ objects }) => objects))) };
  await node.machine.writeFile(NOTE, JSON.stringify({ backup, branch: plan.branch, at, position, search, names } satisfies Note));
  await setLifetime(job, job.forMs);
  return { source, searched: search.sentence, moments: findings.map((finding) => momentOf(finding, steps.name && names)) };
};

/** Brings REPLAYED and SERVED to the job's time, and returns the position reached. */
const rollForward = async <P extends Plan>(steps: InspectionSteps<P>, job: InspectionJob, plan: P, source: ShownCopy['source'], from: number | undefined): Promise<number | undefined> => {
  const clones = source === 'repository' && (await once('clones', () => canClone(job.node.machine)));
  const copies = source !== 'repository' ? 0 : clones && job.chain.length === 1 ? 1 : 2;
  return withinRoom(job, { diskBytes: copies * Math.max(...job.chain.map(({ dataBytes }) => dataBytes)), memoryBytes: MEMORY_BYTES }, async (watched) => {
    const move = (path: string, to: string): Promise<string> => once('move', () => runFor(watched, ['sh', '-c', MOVE, 'sh', path, to]));
    const refresh = (original: string, copy: string): Promise<string> => runJobFor(watched, 'refresh', ['bash', '-c', REFRESH, 'bash', original, copy]);
    await (source === 'repository' ? once('unpack', () => steps.unpack(watched)) : move(REPLAYED, steps.data));
    if (clones) await refresh(steps.data, UNPACKED);
    if (source === 'clone') await refresh(UNPACKED, steps.data);
    const position = await once('replay', () => steps.replay(watched, plan, from));
    await move(steps.data, REPLAYED);

    await refresh(REPLAYED, SERVED);
    await move(SERVED, steps.data);
    await once('finish', () => steps.finish(watched, plan));
    await move(steps.data, SERVED);
    return position;
  });
};

const setLifetime = (job: InspectionJob, ms: number): Promise<string> => runFor(job, settingLifetime(ms));

const settingLifetime = (ms: number): Command['argv'] =>
  ['sh', '-c', `echo "$(($(date +%s) + $1)) $(cat ${BOOT_ID})" > ${LIFETIME}.new && mv ${LIFETIME}.new ${LIFETIME}`, 'sh', String(Math.ceil(ms / 1000))];

/** Searches the files around the time, unless the last search covered it. The copy is of use without suggestions, so a failure is only reported. */
const searchLog = async <P extends Plan>(steps: InspectionSteps<P>, job: InspectionJob, all: P['segments'], last: Search | undefined): Promise<Search> => {
  const middle = all.findLastIndex(({ timeMs }) => timeMs > 0 && timeMs < Date.parse(job.at)) + 1;
  const around = (count: number): P['segments'] => all.slice(Math.max(0, middle - count), middle + count);
  if (last !== undefined && around(2).every(({ name }) => last.files.includes(name))) return last;
  const files = around(SEARCHED_FILES);
  const fromMs = Math.max(...job.chain.map(({ consistentAt }) => Date.parse(consistentAt)), all[middle - SEARCHED_FILES - 1]?.timeMs ?? 0);
  const [from, to] = [new Date(fromMs).toISOString(), new Date(Math.max(fromMs, ...files.map(({ timeMs }) => timeMs))).toISOString()];
  try {
    const lines = new Set((await withinRoom(job, { diskBytes: 0 }, (watched) => steps.search(watched, files))).split('\n'));
    const findings = [...lines].map((line) => line.split('\t')).flatMap(([at = '', what = '', ...objects]) => (Date.parse(at) > fromMs ? [{ at: new Date(at).toISOString(), what, objects }] : []));
    return { findings, sentence: `The log was searched from ${from} to ${to}.`, files: files.map(({ name }) => name) };
  } catch (error) {
    job.signal.throwIfAborted();
    if (isInterruption(error)) throw error;
    return { findings: [], sentence: `The log could not be searched: ${(error instanceof CommandFailed ? error.outputTail : (error as Error).message).trim().slice(-REASON_LENGTH_MAX)}`, files: [] };
  }
};

/** The name of a table must not read as part of the advice around it. */
const quoteIfOdd = (name: string): string => (/^[\w.]+$/.test(name) ? name : JSON.stringify(name));

const momentOf = ({ at, what, objects }: Finding, known: Note['names'] | undefined): Moment => {
  const names = [...new Set(known ? objects.flatMap((object) => known[object] ?? []) : objects)].sort().map(quoteIfOdd);
  return { at, what: names.length === 0 ? what : `${what} (${names.slice(0, NAMES_MAX).join(', ')}${names.length > NAMES_MAX ? ', …' : ''})` };
};
