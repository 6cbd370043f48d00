import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { setInterval } from 'node:timers';
import { ActivityForwarder, type ActivityOrder, type ActivityReport, type AllActivities } from '@holdfast/activities';
import type { ExistingCluster } from '@holdfast/domain';
import type { PartHealth } from '@holdfast/infra/monitoring';
import type { Logger } from 'pino';
import { pause } from '../shared/repeat.js';

/** A cluster without a state is no longer watched. */
export type ToBackground = ActivityOrder | { readonly kind: 'watched'; readonly clusterId: string; readonly cluster: ExistingCluster | undefined };
export type FromBackground = ActivityReport | { readonly kind: 'checks'; readonly parts: readonly PartHealth[] };

/** The activities that list or transfer what a repository holds, and those that compare or restore rows. */
const FORWARDED: readonly (keyof AllActivities)[] = [
  ...(['checkRepository', 'takeBackup', 'publishBackup', 'cleanUpBackup', 'verifyBackup'] as const),
  ...(['deleteBackup', 'retainBackups', 'purgeBackups', 'captureSource', 'restoreNode', 'inspectBackup', 'copyLastBackup'] as const),
  ...(['prepareBackupKey', 'discardBackupKey', 'switchBackupKey', 'handOutBackupKey'] as const),
  'compareWithSource',
  ...(['compareTables', 'narrowRowComparison', 'publishRowComparison', 'restoreRows', 'undoRowRestore'] as const),
];
/** When the cores are busy, the watcher goes first. `nice` sets the priority before Node starts its threads. */
const NICENESS = '10';
/** No probe waits for this process, so it collects garbage more often and takes less memory. */
const NODE_OPTIONS = ['--max-semi-space-size=16', '--heap-growing-percent=50'];
const EXITED = "The worker's background process has exited";

interface BackgroundTimes {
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
  private readonly forwarder = new ActivityForwarder((order) => this.order(order));
  /** Orders wait here for the next process. Undefined when none will come. */
  private waiting: ActivityOrder[] | undefined = [];
  private child: ChildProcess | undefined;
  private reported: readonly PartHealth[] = [];
  private missed = 0;
  private hasExited = false;

  constructor(
    private readonly program: URL,
    private readonly logger: Pick<Logger, 'error'>,
  ) {}

  /** Returns the activities, with those replaced that run in the process. */
  forwarding(activities: AllActivities): AllActivities {
    return { ...activities, ...this.forwarder.forwarding(FORWARDED) };
  }

  /** Never waits for the process. */
  setWatched(clusterId: string, cluster: ExistingCluster | undefined): void {
    if (cluster === undefined) this.watched.delete(clusterId);
    else this.watched.set(clusterId, cluster);
    this.send({ kind: 'watched', clusterId, cluster });
  }

  /** Returns or throws what this check of the process said last. */
  check(name: string): string {
    const problem = this.hasExited
      ? 'has exited, and is being restarted'
      : this.missed >= BACKGROUND_TIMES.missedUntilFailing
        ? 'is not responding'
        : undefined;
    if (problem !== undefined) throw new Error(`The worker's background process ${problem}. See the worker log.`);
    const { ok, detail } = this.reported.find((part) => part.name === name) ?? { ok: true, detail: 'It is starting.' };
    if (!ok) throw new Error(detail);
    return detail;
  }

  /** Runs until the signal is aborted and the process has exited. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const end = await this.runOnce(signal).catch((error: unknown) => ({ err: error }));
      // Orders are left if the process could not be started. Temporal retries them.
      this.waiting?.splice(0);
      this.forwarder.failAll(`${EXITED}. See the worker log.`);
      if (signal.aborted) break;
      this.hasExited = true;
      this.logger.error(end, `${EXITED}; restarting it. Until then, this worker runs no backups and sends no alerts.`);
      await pause(BACKGROUND_TIMES.restartMs, signal);
    }
    this.waiting = undefined;
    this.forwarder.failAll(`${EXITED}, since the worker is stopping.`);
  }

  private async runOnce(signal: AbortSignal): Promise<{ code: unknown; signal: unknown }> {
    const node = [process.execPath, ...process.execArgv.filter((option) => !option.startsWith('--inspect')), ...NODE_OPTIONS];
    // JSON would turn an undefined argument of an activity into null.
    const child = fork(this.program, { serialization: 'advanced', execPath: 'nice', execArgv: ['-n', NICENESS, ...node] });
    [this.child, this.missed] = [child, 0];
    child.on('message', (message: FromBackground) => {
      if (message.kind === 'checks') [this.reported, this.missed, this.hasExited] = [message.parts, 0, false];
      else this.forwarder.receive(message);
    });
    const timer = setInterval(() => this.countMissed(child), BACKGROUND_TIMES.reportMs);
    const stop = (): void => void child.kill('SIGTERM');
    signal.addEventListener('abort', stop, { once: true });
    try {
      for (const [clusterId, cluster] of this.watched) this.send({ kind: 'watched', clusterId, cluster });
      for (const order of this.waiting?.splice(0) ?? []) this.send(order);
      // Unlike `exit`, this comes after its last message.
      const [code, endedBy] = (await once(child, 'close')) as unknown[];
      return { code, signal: endedBy };
    } finally {
      this.child = undefined;
      clearInterval(timer);
      signal.removeEventListener('abort', stop);
    }
  }

  private countMissed(child: ChildProcess): void {
    this.missed += 1;
    if (this.missed !== BACKGROUND_TIMES.missedUntilKilled) return;
    this.logger.error({ pid: child.pid }, "The worker's background process is not responding; killing it.");
    child.kill('SIGKILL');
  }

  private order(order: ActivityOrder): void {
    if (this.waiting === undefined) this.forwarder.failAll(`${EXITED}, since the worker is stopping.`);
    else if (this.child === undefined) this.waiting.push(order);
    else this.send(order);
  }

  private send(message: ToBackground): void {
    // Sending fails only if the process is exiting. Its activities then fail, and the next one gets all clusters.
    if (this.child?.connected === true) this.child.send(message, () => undefined);
  }
}
