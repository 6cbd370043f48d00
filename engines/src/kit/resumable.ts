// Work on a node that a later attempt continues. That attempt runs the same code from the top: finished steps return what they have returned
// before, and long commands are jobs, for which it waits. See docs/explanation/backups.md.
import { AsyncLocalStorage } from 'node:async_hooks';
import { createHash, randomUUID } from 'node:crypto';
import {
  type AttachedRepository,
  type BackupJob,
  type CommandResult,
  type EngineNode,
  EventStoreUnavailable,
  type JobPlace,
  type Machine,
  MachineUnreachable,
  READ_BACK_JOB,
  type RestoreJob,
  WorkerStopping,
} from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { execIn, type JobCommand, JobLost, removeJob, requireSuccess } from '@holdfast/infra/node-jobs';
import { NodeNotAnswering } from './node-errors.js';

/** Raise it when steps change so that they cannot continue the work of an older release. That work then starts again. */
const STEPS_VERSION = 1;
const TOOL_TIMEOUT_MS = 60_000;
/** In a work folder: whose work it holds. Remove it first, so that a folder that is half removed is never continued. */
export const IDENTITY = 'identity.json';

interface Identity {
  readonly key: string;
  /** Files that were not flushed may be lost in a reboot. */
  readonly boot: string;
  /** Objects are named by the attempt that began the work. A new start must not reuse a name, which a bucket may have locked. */
  readonly prefix?: string | undefined;
}

interface Scope {
  readonly machine: Machine;
  readonly folder: string;
  readonly key: string;
  readonly isResumed: boolean;
  /** The enclosing step. */
  readonly parent: string;
  /** How often each label has occurred in it. */
  readonly counts: Map<string, number>;
  readonly guard?: string;
}

const scopes = new AsyncLocalStorage<Scope>();

const hashOf = (value: unknown): string => createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 16);

const nextStep = ({ parent, counts }: Scope, label: string): string => {
  counts.set(label, (counts.get(label) ?? 0) + 1);
  return hashOf([parent, label, counts.get(label)]);
};

/** Whether the control plane has lost sight of the work, which says nothing against the work itself. */
export const isInterruption = (error: unknown): boolean =>
  [WorkerStopping, MachineUnreachable, NodeNotAnswering, EventStoreUnavailable].some((kind) => error instanceof kind);

/** Runs a step unless an earlier attempt has finished it. Its result must survive JSON. Outside `resumably` it only runs the step. */
export const once = async <T>(label: string, step: () => Promise<T>): Promise<T> => {
  const scope = scopes.getStore();
  if (scope === undefined) return step();
  const id = nextStep(scope, label);
  const path = `${scope.folder}/step-${id}.json`;
  const noted = scope.isResumed ? await readIfThere(scope.machine, path) : undefined;
  if (noted !== undefined) return (JSON.parse(noted) as { result: T }).result;
  const result = await scopes.run({ ...scope, parent: id, counts: new Map() }, step);
  await scope.machine.writeFile(path, JSON.stringify({ result }), { mode: 0o600 });
  return result;
};

/** Where the next long command with this label runs as a job. Undefined outside `resumably`. */
export const nextJob = (label: string): JobPlace | undefined => {
  const scope = scopes.getStore();
  if (scope === undefined) return undefined;
  const { machine, folder, key, guard } = scope;
  // By the age of this file, downloads know how long to wait for a repository that is away.
  const env = { HOLDFAST_WORK_BEGAN: `${machine.dataDirectory}/${folder}/${IDENTITY}` };
  return { name: `${folder}-${nextStep(scope, label)}`, key, env, ...(guard !== undefined && { guard }) };
};

/** Runs a command whose time grows with the data, and returns its output. Within `resumably` it is a job, and runs only once. */
export const runLong = async ({ node, signal }: Pick<BackupJob, 'node' | 'signal'>, label: string, command: JobCommand): Promise<CommandResult> =>
  requireSuccess(node.machine, command.argv, await execIn(node.machine, nextJob(label), command, { signal }));

/** The machine ends the jobs of `work` when a script succeeds. @param guard makes it from the enclosing one */
export const guarded = <T>(guard: (outer: string | undefined) => string, work: () => Promise<T>): Promise<T> => {
  const scope = scopes.getStore();
  return scope ? scopes.run({ ...scope, guard: guard(scope.guard) }, work) : work();
};

/** Ends the read-back of a backup, which belongs to no work folder. */
export const removeReadBack = async ({ machine }: EngineNode): Promise<void> => {
  if (await machine.fileExists(`${READ_BACK_JOB}.job`)) await removeJob(machine, READ_BACK_JOB);
};

/** Ends the jobs of a work folder. */
export const removeJobsOf = async ({ machine }: EngineNode, folder: string): Promise<void> => {
  const script = `rm -f "$1/${IDENTITY}"; for job in "$1"-*.job; do [ ! -d "$job" ] || echo "\${job%.job}"; done`;
  const { stdout } = await machine.run({ argv: ['sh', '-c', script, 'sh', folder], timeoutMs: TOOL_TIMEOUT_MS });
  for (const name of stdout.split('\n').slice(0, -1)) await removeJob(machine, name);
};

const withJobs = (repository: AttachedRepository): AttachedRepository => ({
  program: repository.program,
  listPage: repository.listPage,
  put: (name, producer, options) => repository.put(name, producer, { ...options, place: nextJob(`put ${name}`) }),
  get: (object, consumer, options) => repository.get(object, consumer, { ...options, place: nextJob(`get ${object.name}`) }),
});

export interface WorkFolder {
  /** In the machine's data directory. */
  readonly name: string;
  /** Ends whatever runs there, calls `removeJobsOf`, and removes it. */
  readonly clear: (node: EngineNode) => Promise<void>;
}

export type AnyJob = Pick<BackupJob, 'node' | 'signal' | 'key'> & Partial<Pick<RestoreJob, 'repository' | 'chain' | 'at'>> & { readonly prefix?: string };

/** Gives `work` the folder as an interrupted attempt with the job's key has left it, or else empty. Removes it afterwards, unless it is interrupted. */
export const resumably = async <Job extends AnyJob, T>(job: Job, { name: folder, clear }: WorkFolder, work: (job: Job) => Promise<T>): Promise<T> => {
  const {
    node,
    node: { machine },
    signal,
  } = job;
  const key = hashOf([STEPS_VERSION, job.key ?? randomUUID(), job.chain?.map(({ objects }) => objects.map(({ name }) => name)), job.at]);
  // Beside the folder, whose removal may take minutes.
  const resultFile = `${folder}.result`;
  let ended = await readOwn<{ key: string; result: T }>(machine, resultFile, key);
  if (ended === undefined) {
    try {
      const { prefix, isResumed } = await enter(job, { name: folder, clear }, key);
      const scope = { machine, folder, key, isResumed, parent: '', counts: new Map<string, number>() };
      const resumed = { ...job, ...(prefix !== undefined && { prefix }), ...(job.repository && { repository: withJobs(job.repository) }) };
      ended = { key, result: await scopes.run(scope, () => work(resumed)) };
      if (ended.result !== undefined) await machine.writeFile(resultFile, JSON.stringify(ended), { mode: 0o600 });
    } catch (error) {
      if (job.key === undefined || !isInterruption(signal.aborted ? signal.reason : error)) await clear(node);
      throw error;
    }
  }
  await clear(node);
  await machine.removePath(resultFile);
  return ended.result;
};

const readOwn = async <T extends { key: string }>(machine: Machine, path: string, key: string): Promise<T | undefined> => {
  const found = JSON.parse((await readIfThere(machine, path)) ?? '{}') as T;
  return found.key === key ? found : undefined;
};

const enter = async ({ node, prefix }: AnyJob, { name, clear }: WorkFolder, key: string): Promise<Identity & { isResumed: boolean }> => {
  const { machine } = node;
  const found = await readOwn<Identity>(machine, `${name}/${IDENTITY}`, key);
  if (found === undefined) await clear(node);
  const script = 'mkdir -p -m 700 "$1" && cat /proc/sys/kernel/random/boot_id';
  const { stdout: boot } = await machine.run({ argv: ['sh', '-c', script, 'sh', name], timeoutMs: TOOL_TIMEOUT_MS });
  if (found === undefined) await machine.writeFile(`${name}/${IDENTITY}`, JSON.stringify({ key, boot, prefix } satisfies Identity));
  else if (found.boot !== boot) throw new JobLost(machine.id, name);
  return { key, boot, prefix: found?.prefix ?? prefix, isResumed: found !== undefined };
};
