import { spawn } from 'node:child_process';
import type { DnsChange, DnsHook, TxtChange } from '@holdfast/domain';

export const LIMIT_MS = 20_000;
/** The hook waits until the record has reached all name servers. */
const TXT_LIMIT_MS = 300_000;
const OUTPUT_CHARACTERS_MAX = 2_000;

export interface ProgramHookOptions {
  /** An absolute path. Without one, every call fails. */
  readonly program: string | undefined;
  /** Gets the standard error of a call that has failed. It may quote credentials of the zone, so it is in no fact or alert. */
  readonly logger?: { warn(details: object, message: string): void } | undefined;
  readonly env?: NodeJS.ProcessEnv;
  readonly limitMs?: number;
}

/** Runs the operator's program as `PROGRAM ACTION NAME VALUE`, without a shell. */
export class ProgramDnsHook implements DnsHook {
  constructor(private readonly options: ProgramHookOptions) {}

  async apply(change: DnsChange | TxtChange): Promise<string | undefined> {
    const { program, logger } = this.options;
    const { problem, output } = program === undefined ? { problem: 'HOLDFAST_DNS_HOOK is not set on a worker.', output: '' } : await this.run(program, change);
    if (problem !== undefined) logger?.warn({ change, output }, `A DNS name was not changed: ${problem}`);
    return problem;
  }

  private run(program: string, change: DnsChange | TxtChange): Promise<{ problem: string | undefined; output: string }> {
    const { action, name } = change;
    const { env = process.env, limitMs = action === 'set-txt' ? TXT_LIMIT_MS : LIMIT_MS } = this.options;
    const value = 'value' in change ? change.value : change.address;
    return new Promise((resolve) => {
      // A process group of its own, so that the time limit also ends what a script has started.
      const child = spawn(program, [action, name, value], { env: withoutOurs(env), stdio: ['ignore', 'ignore', 'pipe'], detached: true });
      let output = '';
      child.stderr.on('data', (piece: Buffer) => (output = (output + piece.toString()).slice(-OUTPUT_CHARACTERS_MAX)));
      const end = (problem?: string): void => {
        clearTimeout(timer);
        child.stderr.destroy();
        resolve({ problem, output });
      };
      const timer = setTimeout(() => {
        killGroup(child.pid);
        end(`the hook did not finish within ${limitMs / 1000} s.`);
      }, limitMs);
      child.on('error', (error: NodeJS.ErrnoException) => end(`the hook could not be started (${error.code ?? error.name}).`));
      child.on('exit', (code) => code === 0 && end());
      child.on('close', (code, signal) => end(code === 0 ? undefined : `the hook ended with ${signal ?? `exit code ${code}`}.`));
    });
  }
}

/** Holdfast's variables hold the passwords of its database, of Temporal and of the OpenTelemetry collector. */
const withoutOurs = (env: NodeJS.ProcessEnv): NodeJS.ProcessEnv =>
  Object.fromEntries(Object.entries(env).filter(([name]) => !/^(?:HOLDFAST|TEMPORAL|OTEL)_/.test(name)));

const killGroup = (pid: number | undefined): void => {
  try {
    if (pid !== undefined) process.kill(-pid, 'SIGKILL');
  } catch (error) {
    // The group has just ended, or is of another user, as after sudo. The call counts as failed either way, and is repeated.
    if (!['ESRCH', 'EPERM'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
  }
};
