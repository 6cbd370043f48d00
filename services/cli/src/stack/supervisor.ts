import { spawn } from 'node:child_process';
import { closeSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { boundLog, isGone, lastErrorIn, openLog, PART_NAMES, PartNotReady, type Part, type PartName } from './part.js';
import { findProcesses, PartRecord, signalProcess, type ProcessIdentity } from './processes.js';
import { scheduleFile, SUPERVISOR_PROGRAM, supervisorCommand, type StackPlaces } from './stack-places.js';

/*
 * One supervisor per home restarts crashed parts. Parts are independent processes and survive a crash of the supervisor. A second
 * one stands by: it waits for the file lock that the first one holds, which the kernel frees when the first one ends, however it
 * ends. Why this is not systemd alone, or a package: services/README.md.
 */

const LOOK_EVERY_MS = 200;
const PAUSE_MS_MIN = 1_000;
const PAUSE_MS_MAX = 30_000;
const LOGS_EVERY_MS = 10_000;
const STANDBY_EVERY_MS = 1_000;
const SCHEDULE_EVERY_MS = 2_000;
/** After a move, a cluster's failover may be waiting, which a backup would slow down. */
const AFTER_MOVE_MS = 60_000;
const END_MS = 5_000;

/** Returns the active and the standby supervisor, also those of a package that has since moved. */
export const findSupervisors = (places: StackPlaces): readonly ProcessIdentity[] =>
  findProcesses(places.home, (argv) => argv.at(-1)?.endsWith(`/${SUPERVISOR_PROGRAM}`) === true);

/** Starts a supervisor unless there is one. It outlives this process. */
export const ensureSupervisor = (places: StackPlaces): void => {
  if (findSupervisors(places).length === 0) startSupervisor(places);
};

const startSupervisor = (places: StackPlaces): void => {
  const log = openLog(join(places.home, 'log', 'supervisor.log'));
  try {
    const [program, ...rest] = supervisorCommand(places);
    const child = spawn(program, rest, { cwd: '/', env: places.env, detached: true, stdio: ['ignore', log, log] });
    child.on('error', (problem) => process.stderr.write(`The services are not supervised: ${problem.message}. Install util-linux, then run: ./holdfast up\n`));
    child.unref();
  } finally {
    closeSync(log);
  }
};

/** Stops the active and the standby supervisor. The parts keep running. */
export const endSupervisors = async (places: StackPlaces): Promise<void> => {
  // Repeat, because the standby may take over and start another standby in the meantime.
  for (let found = findSupervisors(places); found.length > 0; found = findSupervisors(places)) {
    for (const identity of found) signalProcess(identity, 'SIGTERM');
    for (const identity of found) if (!(await isGone(identity, END_MS))) signalProcess(identity, 'SIGKILL');
  }
};

/**
 * Watches all parts until the home is removed. `report` takes one line for each event.
 * @param ofMember the parts of an active member. They end with this process, so it has no standby.
 */
export const supervise = async (places: StackPlaces, report: (line: string) => void, ofMember?: readonly Part[]): Promise<void> => {
  const every = async (ms: number, work: () => Promise<void> | void): Promise<void> => {
    for (; existsSync(join(places.home, 'run')); await delay(ms)) {
      try {
        await work();
      } catch (problem) {
        report(problem instanceof Error ? problem.message : String(problem));
      }
    }
  };
  /** Start errors that do not appear in the parts' logs. */
  const refusals = new Map<PartName, string>();
  const healPart = async (name: PartName): Promise<void> => {
    try {
      await heal(name, places, refusals.get(name), report, ofMember?.find((part) => part.name === name));
      refusals.delete(name);
    } catch (problem) {
      if (problem instanceof PartNotReady) refusals.delete(name);
      else refusals.set(name, problem instanceof Error ? problem.message : String(problem));
      throw problem;
    }
  };
  const logs = [...PART_NAMES, 'supervisor'].map((name) => join(places.home, 'log', `${name}.log`));
  await Promise.all([
    ...PART_NAMES.map((name) => every(LOOK_EVERY_MS, () => healPart(name))),
    every(STANDBY_EVERY_MS, () => (ofMember === undefined && findSupervisors(places).length < 2 ? startSupervisor(places) : undefined)),
    every(LOGS_EVERY_MS, () => logs.forEach(boundLog)),
    delay(ofMember === undefined ? 0 : AFTER_MOVE_MS).then(() =>
      every(SCHEDULE_EVERY_MS, async () => (existsSync(scheduleFile(places)) ? (await import('../system/own-backup.js')).backUpIfDue(places) : undefined)),
    ),
  ]);
};

/** Restarts a crashed part: immediately the first time, then with exponential backoff. */
const heal = async (name: PartName, places: StackPlaces, refusal: string | undefined, report: (line: string) => void, given?: Part): Promise<void> => {
  if (!new PartRecord(places.home, name).hasDied()) return;
  // Loaded when it is needed: the supervisor runs all the time, and the drivers behind it take 20 MB.
  const { partNamed } = await import('./parts.js');
  const part = given ?? partNamed(name, places);
  const death = await part?.noteDeath(refusal ?? lastErrorIn(join(places.home, 'log', `${name}.log`)));
  if (part === undefined || death === undefined) return;
  const { count, reason } = death;
  const pauseMs = count === 1 ? 0 : Math.min(PAUSE_MS_MIN * 2 ** (count - 2), PAUSE_MS_MAX);
  const times = count === 1 ? '' : `, ${count} times in a row`;
  report(`${name} exited${times}; restarting it${pauseMs === 0 ? '' : ` in ${pauseMs / 1000} s`}.${reason === undefined ? '' : ` Reason: ${reason}`}`);
  await delay(pauseMs);
  if (await part.restart()) report(`${name} was restarted.`);
};
