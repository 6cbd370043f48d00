import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { closeSync, existsSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import Docker from 'dockerode';
import { installMissing } from './debian-packages.js';
import { keepMachineImage, loadMachineImage } from './machine-image-cache.js';

/** A Docker for tests. */
export interface TestDocker {
  readonly socketPath: string;
  /** Ends the daemon, with all its containers, if it is the test's own. */
  stop(): Promise<void>;
  /** Only of the test's own. */
  readonly own?: { readonly dataDirectory: string; kill(): Promise<void>; start(): Promise<void> };
}

const USUAL_SOCKET = '/var/run/docker.sock';
const START_MS = 60_000;
const START_TRIES = 3;
const STOP_MS = 60_000;

/**
 * The Docker that DOCKER_HOST names or that runs here; else one of the test's own, with its data in a temporary folder. Needs root then.
 * `dataDisk`: one of its own whose data lies on a disk of that size, such as `3g` (in memory). `withoutImage`: one that has no image yet.
 */
export const testDocker = async (options: { readonly mustBeOwn?: boolean; readonly dataDisk?: string; readonly withoutImage?: boolean } = {}): Promise<TestDocker> => {
  const given = process.env['DOCKER_HOST']?.replace(/^unix:\/\//, '') ?? USUAL_SOCKET;
  if (!options.mustBeOwn && options.dataDisk === undefined && (await answers(given))) return { socketPath: given, stop: async () => undefined };
  await installMissing({ dockerd: 'docker.io', debootstrap: 'debootstrap', iptables: 'iptables' });
  const docker = await startOwn(options.dataDisk);
  if (options.withoutImage !== true) await loadMachineImage(docker.socketPath);
  return docker;
};

const startOwn = async (dataDisk?: string): Promise<TestDocker> => {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-docker-'));
  if (dataDisk !== undefined) {
    mkdirSync(join(folder, 'data'));
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${dataDisk}`, 'holdfast-test', join(folder, 'data')]);
  }
  const socketPath = join(folder, 'docker.sock');
  const argv = ['--data-root', join(folder, 'data'), '--exec-root', join(folder, 'exec'), '--host', `unix://${socketPath}`, '--pidfile', join(folder, 'pid'), '--bridge', 'none'];
  argv.push(...fairShare());
  let ended: Promise<unknown> = Promise.resolve();
  let pid = 0;
  const startOnce = async (): Promise<boolean> => {
    const log = openSync(join(folder, 'log'), 'a');
    const daemon = spawn('dockerd', argv, { stdio: ['ignore', log, log] });
    closeSync(log);
    pid = daemon.pid ?? NaN;
    ended = new Promise((resolve) => daemon.once('exit', resolve));
    const deadline = performance.now() + START_MS;
    while (!(await answers(socketPath))) {
      if (daemon.exitCode !== null) return false;
      if (performance.now() > deadline) throw new Error(`dockerd does not answer.\n${readFileSync(join(folder, 'log'), 'utf8').slice(-2000)}`);
      await delay(50);
    }
    return true;
  };
  // Daemons of two tests that start at once change the same chains of the packet filter, and one of them gives up.
  const start = async (): Promise<void> => {
    for (let attempt = 0; attempt < START_TRIES; attempt++) {
      if (await startOnce()) return;
      await delay(2_000);
    }
    throw new Error(`dockerd ended at its start.\n${readFileSync(join(folder, 'log'), 'utf8').slice(-2000)}`);
  };
  const end = async (signal: NodeJS.Signals): Promise<void> => {
    try {
      process.kill(pid, signal);
    } catch (problem) {
      // It has ended by itself.
      if ((problem as NodeJS.ErrnoException).code !== 'ESRCH') throw problem;
    }
    const isEnded = await Promise.race([ended.then(() => true), delay(STOP_MS, false, { ref: false })]);
    if (!isEnded) throw new Error(`dockerd (pid ${pid}) does not end.`);
  };
  await start();
  return {
    socketPath,
    own: { dataDirectory: join(folder, 'data'), start, kill: () => end('SIGTERM') },
    stop: async () => {
      await keepMachineImage(socketPath);
      await end('SIGTERM');
      // Docker leaves a network namespace mounted.
      const mounts = readFileSync('/proc/mounts', 'utf8').split('\n').map((line) => line.split(' ')[1] ?? '');
      for (const mount of mounts.filter((path) => path.startsWith(`${folder}/`)).reverse()) spawnSync('umount', [mount]);
      rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
    },
  };
};

/**
 * With cgroup v1, all containers together weigh as much as one process outside, so a suite beside them starves them.
 * Makes a heavier group, and returns the options that put containers into it.
 */
const fairShare = (): string[] => {
  const [controller, group] = ['/sys/fs/cgroup/cpu', '/holdfast-tests'];
  if (!existsSync(join(controller, 'cpu.shares'))) return [];
  mkdirSync(join(controller, group), { recursive: true });
  writeFileSync(join(controller, group, 'cpu.shares'), '8192');
  return ['--cgroup-parent', group];
};

const answers = async (socketPath: string): Promise<boolean> => {
  if (!existsSync(socketPath)) return false;
  try {
    await new Docker({ socketPath }).ping();
    return true;
  } catch {
    return false;
  }
};
