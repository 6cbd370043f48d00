import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { setInterval } from 'node:timers';
import type { ExistingCluster } from '@holdfast/domain';
import type { PartHealth } from '@holdfast/infra/monitoring';
import type { Logger } from 'pino';
import { pause } from './repeat.js';

/** To the background process: the state of a watched cluster, or that it is no longer watched. */
export interface WatchedChange {
  readonly clusterId: string;
  readonly cluster: ExistingCluster | undefined;
}

export interface BackgroundTimes {
  /** The background process sends its checks this often. */
  readonly reportMs: number;
  /** After so many missing reports its checks fail. They are counted, not timed, so that a pause of both processes is no silence. */
  readonly missedUntilFailing: number;
  readonly missedUntilKilled: number;
  readonly restartMs: number;
}

export const BACKGROUND_TIMES: BackgroundTimes = { reportMs: 1_000, missedUntilFailing: 15, missedUntilKilled: 120, restartMs: 2_000 };

/**
 * Runs the worker's second process (background-main.ts), and starts it again when it exits or hangs. A process rather than a thread,
 * because threads share libuv's four threads for files and DNS, and one that runs out of memory can end all.
 */
export class BackgroundProcess {
  private readonly watched = new Map<string, ExistingCluster>();
  private child: ChildProcess | undefined;
  private reported: readonly PartHealth[] = [];
  private missed = 0;
  private hasExited = false;

  constructor(
    private readonly program: URL,
    private readonly logger: Pick<Logger, 'error'>,
    private readonly times: BackgroundTimes = BACKGROUND_TIMES,
  ) {}

  /** Never waits for the process. */
  setWatched(clusterId: string, cluster: ExistingCluster | undefined): void {
    if (cluster === undefined) this.watched.delete(clusterId);
    else this.watched.set(clusterId, cluster);
    this.send({ clusterId, cluster });
  }

  /** Returns or throws what this check of the process said last. */
  check(name: string): string {
    const problem = this.hasExited ? 'has exited, and is being restarted' : this.missed >= this.times.missedUntilFailing ? 'is not responding' : undefined;
    if (problem !== undefined) throw new Error(`The worker's background process ${problem}. See the worker log.`);
    const { ok, detail } = this.reported.find((part) => part.name === name) ?? { ok: true, detail: 'It is starting.' };
    if (!ok) throw new Error(detail);
    return detail;
  }

  /** Runs until the signal is aborted and the process has exited. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const end = await this.runOnce(signal).catch((error: unknown) => ({ err: error }));
      if (signal.aborted) return;
      this.hasExited = true;
      this.logger.error(end, "The worker's background process has exited; restarting it. Until then, backups are not scheduled and alerts not sent here.");
      await pause(this.times.restartMs, signal);
    }
  }

  private async runOnce(signal: AbortSignal): Promise<{ code: unknown; signal: unknown }> {
    const child = fork(this.program, { execArgv: process.execArgv.filter((option) => !option.startsWith('--inspect')) });
    [this.child, this.missed] = [child, 0];
    child.on('message', (reported: readonly PartHealth[]) => ([this.reported, this.missed, this.hasExited] = [reported, 0, false]));
    const timer = setInterval(() => this.countMissed(child), this.times.reportMs);
    const stop = (): void => void child.kill('SIGTERM');
    signal.addEventListener('abort', stop, { once: true });
    try {
      for (const [clusterId, cluster] of this.watched) this.send({ clusterId, cluster });
      const [code, endedBy] = (await once(child, 'exit')) as unknown[];
      return { code, signal: endedBy };
    } finally {
      clearInterval(timer);
      signal.removeEventListener('abort', stop);
    }
  }

  private countMissed(child: ChildProcess): void {
    this.missed += 1;
    if (this.missed !== this.times.missedUntilKilled) return;
    this.logger.error({ pid: child.pid }, "The worker's background process is not responding; killing it.");
    child.kill('SIGKILL');
  }

  private send(change: WatchedChange): void {
    // Sending fails only if the process is exiting. The next one gets all clusters.
    if (this.child?.connected === true) this.child.send(change, () => undefined);
  }
}
