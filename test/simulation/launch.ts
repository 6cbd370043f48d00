import { spawn, type ChildProcess, type StdioOptions } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';

export interface CaseResult {
  readonly name: string;
  /** The outcome of the operation, or `stuck`. Absent after a failure. */
  readonly ending?: string;
  /** Begins with the name of the invariant, or with `error`. */
  readonly failure?: string;
  /** Those that ended, with deployments and those of the watcher. */
  readonly operations: number;
  readonly virtualMs: number;
  /** Of the trace. */
  readonly digest: string;
}

export const hasFailed = ({ failure }: CaseResult): boolean => failure !== undefined;

/** A case needs about 100 MB. With this limit, a sweep fails if ended cases stay in memory, instead of slowing down. */
const HEAP = ['--max-semi-space-size=64', '--max-old-space-size=512'];

const pathOf = (file: string): string => fileURLToPath(new URL(file, import.meta.url));

/** Simulations get a process of their own, since they replace its clock. */
export const launch = (args: readonly string[], stdio: StdioOptions): ChildProcess => {
  const node = ['--conditions=holdfast-source', ...HEAP, ...(args.includes('--trace') ? ['--enable-source-maps'] : [])];
  const preloaded = ['kernel/loader.mjs', 'kernel/platform.ts'].flatMap((file) => ['--import', pathOf(file)]);
  return spawn(process.execPath, [...node, ...preloaded, pathOf('command.ts'), ...args], { stdio });
};

/** Takes the options of the command. */
export const simulate = async (...args: string[]): Promise<CaseResult[]> => {
  const child = launch([...args, '--json'], 'pipe');
  const [output, errors] = await Promise.all([text(child.stdout!), text(child.stderr!), once(child, 'close')]);
  if (output === '') throw new Error(`The simulation ended with ${child.exitCode ?? child.signalCode}: ${errors}`);
  return JSON.parse(output) as CaseResult[];
};
