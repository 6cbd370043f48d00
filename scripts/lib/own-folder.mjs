// A temporary directory for one suite, and cleanup of the processes and mounts that the suite leaves there.
import { spawnSync } from 'node:child_process';
import { chmodSync, mkdtempSync, readdirSync, readFileSync, readlinkSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

/** Time for processes that are already exiting. */
const GRACE_MS = 3_000;
/** dockerd stops its containers first. */
const DOCKER_MS = 40_000;
const OTHERS_MS = 5_000;

/** The path is short, because socket paths below it are limited to 107 bytes. It is world-writable, because servers run as other users. */
export const makeOwnFolder = () => {
  const folder = mkdtempSync(join(tmpdir(), 'h-'));
  chmodSync(folder, 0o1777);
  return folder;
};

/** Kills processes whose working directory or arguments are in the folder, then unmounts and removes it. Returns their names and anything that could not be removed. */
export const removeOwnFolder = async (folder) => {
  await gone(processesAt(folder), GRACE_MS);
  const found = processesAt(folder);
  await end(found.filter(({ name }) => name === 'dockerd'), 'SIGTERM', DOCKER_MS);
  await end(processesAt(folder), 'SIGTERM', OTHERS_MS);
  await end(processesAt(folder), 'SIGKILL', OTHERS_MS);
  const mounts = readFileSync('/proc/mounts', 'utf8').split('\n').map((line) => line.split(' ')[1] ?? '');
  for (const mount of mounts.filter((path) => path.startsWith(`${folder}/`)).reverse()) spawnSync('umount', ['--lazy', mount]);
  const names = [...new Set(found.map(({ name }) => name))].sort();
  try {
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
    return names;
  } catch (problem) {
    return [...names, `files in ${folder} (${problem.code})`];
  }
};

const end = async (processes, signal, patienceMs) => {
  for (const { pid } of processes) {
    try {
      process.kill(pid, signal);
    } catch (problem) {
      // It has ended, or it is another user's.
      if (!['ESRCH', 'EPERM'].includes(problem.code)) throw problem;
    }
  }
  await gone(processes, patienceMs);
};

const gone = async (processes, patienceMs) => {
  for (const deadline = performance.now() + patienceMs; processes.some(lives) && performance.now() < deadline; ) await delay(50);
};

const processesAt = (folder) =>
  readdirSync('/proc')
    .filter((entry) => /^\d+$/.test(entry) && Number(entry) !== process.pid)
    .map((pid) => ({ pid: Number(pid), name: read(() => readFileSync(`/proc/${pid}/comm`, 'utf8')).trim() }))
    .filter(({ pid }) => [() => readFileSync(`/proc/${pid}/cmdline`, 'utf8'), () => readlinkSync(`/proc/${pid}/cwd`), () => homeOf(pid), () => rootOf(pid)]
      .some((look) => read(look).includes(folder)) && lives({ pid }));

/**
 * Only its environment tells whose an installation's supervisor is. If it survived, it would start the other parts again.
 * @type {(pid: number) => string}
 */
const homeOf = (pid) => readFileSync(`/proc/${pid}/environ`, 'utf8').split('\0').find((entry) => entry.startsWith('HOLDFAST_HOME=')) ?? '';

/**
 * The mount of a container's root names the folder of its Docker, which an interruption may kill before it has stopped the container.
 * @type {(pid: number) => string}
 */
const rootOf = (pid) => readFileSync(`/proc/${pid}/mountinfo`, 'utf8').split('\n').find((line) => line.split(' ')[4] === '/') ?? '';

/** Zombies do not count as alive. */
const lives = ({ pid }) => /^\d+ \(.*\) [^ZX]/s.test(read(() => readFileSync(`/proc/${pid}/stat`, 'utf8')));

/** Empty when the process has ended meanwhile. */
const read = (look) => {
  try {
    return look();
  } catch {
    return '';
  }
};
