// Containers share this computer's kernel, so they must never get a real watchdog device. Patroni's `testing` driver writes to a pipe instead.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import type { SshContainers } from './ssh-containers.js';

export const WATCHDOG_PIPE = '/var/lib/test-watchdog';
const LOOK_MS = 250;
const OFF_LOOK_MS = 1_000;

export interface EmulatedWatchdog {
  /** How often it has reset the server. */
  readonly resets: number;
  /** Call it before the container is removed. */
  stop(): Promise<void>;
}

/** What the driver has asked for since the server started. */
class Countdown {
  private timeoutMs = 60_000;
  private endMs = Infinity;

  /** The driver sets a timeout, sends `1` as a keepalive, and `V` when it closes the device on purpose. */
  read(text: string): void {
    for (const [command, seconds] of text.matchAll(/Ctimeout=(\d+)\n|[1V]/g)) {
      if (seconds !== undefined) this.timeoutMs = Number(seconds) * 1000;
      this.endMs = command === 'V' ? Infinity : performance.now() + this.timeoutMs;
    }
  }

  isOver(): boolean {
    return performance.now() > this.endMs;
  }
}

/**
 * Makes `WATCHDOG_PIPE` on the server, and cuts its power and boots it whenever the timeout passes.
 * Like the software watchdog of a paused virtual machine, it does nothing while the container is paused.
 */
export const emulateWatchdog = async (containers: SshContainers, address: string): Promise<EmulatedWatchdog> => {
  await containers.inside(address, 'mkfifo', '--mode=666', WATCHDOG_PIPE);
  let [resets, isStopped] = [0, false];
  const isRunning = async (): Promise<boolean> => (await Promise.allSettled([containers.inside(address, 'true')]))[0].status === 'fulfilled';

  const watchUntilOff = async (pid: number): Promise<void> => {
    // In the container's namespace of processes, so that it ends with the container.
    const argv = ['--target', String(pid), '--mount', '--pid', 'sh', '-c', `exec cat <> ${WATCHDOG_PIPE}`];
    const reader = spawn('nsenter', argv, { stdio: ['ignore', 'pipe', 'ignore'], detached: true });
    await once(reader, 'spawn');
    const isReading = (): boolean => reader.exitCode === null && reader.signalCode === null;
    const countdown = new Countdown();
    reader.stdout.on('data', (piece: Buffer) => countdown.read(piece.toString()));
    try {
      for (; !isStopped && isReading(); await delay(LOOK_MS)) {
        // A shutdown stops all processes for a moment. nsenter then stops too, and its unreaped child would keep the container from ending.
        reader.kill('SIGCONT');
        // Asked twice, since this process may have been too busy to read a keepalive.
        if (!(countdown.isOver() && (await isRunning()) && countdown.isOver() && isReading())) continue;
        resets += 1;
        await containers.kill(address);
        return await containers.boot(address);
      }
    } finally {
      if (isReading()) process.kill(-Number(reader.pid), 'SIGKILL');
    }
  };

  const watching = (async () => {
    while (!isStopped) {
      try {
        const pid = await containers.initOf(address);
        if (pid !== 0) await watchUntilOff(pid);
      } catch (problem) {
        // A test may switch the server off at the same moment.
        console.error(`The watchdog of ${address} failed: ${String(problem)}`);
      }
      if (!isStopped) await delay(OFF_LOOK_MS);
    }
  })();

  return {
    get resets() {
      return resets;
    },
    stop: () => {
      isStopped = true;
      return watching;
    },
  };
};
