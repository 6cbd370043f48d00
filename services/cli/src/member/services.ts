import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { HOLD_FILE, type MemberConfiguration } from '@holdfast/infra/member';
import type { Report } from '@holdfast/infra/toolchain';
import { PART_NAMES, type Part } from '../stack/part.js';
import { partNamed } from '../stack/parts.js';
import { PartRecord } from '../stack/processes.js';
import { stackPlaces, type StackPlaces } from '../stack/stack-places.js';
import { supervise } from '../stack/supervisor.js';
import { memberEnvironment } from './environment.js';
import { ensureDatabase, TemporalServer } from './temporal-server.js';
import { runsTemporal } from './temporal-settings.js';

const RETRY_MS = 2_000;
/** The supervisor may begin with a backup, which would slow the start down. */
const HEAD_START_MS = 20_000;
/** They save memory, which a database may need. Others, such as --optimize-for-size, delay the start after a move by half. */
const FRUGAL = { NODE_OPTIONS: '--max-semi-space-size=4', MALLOC_ARENA_MAX: '2' };

/** Runs the active member's parts until SIGTERM. None waits for another: the worker fails a cluster over without Temporal. */
export const runServices = async (member: MemberConfiguration, repository: string, report: Report): Promise<void> => {
  const places = placesOf(member, repository);
  // The parts of an earlier term have not crashed.
  for (const record of PART_NAMES.map((name) => new PartRecord(places.home, name))) if (record.hasDied()) record.clear();
  await ensureDatabase(member, 'holdfast');
  rmSync(HOLD_FILE, { force: true });
  const services = PART_NAMES.flatMap((name) => partNamed(name, places) ?? []);
  const parts = [...services, ...(runsTemporal(member) ? [new TemporalServer(member, places)] : [])];
  const started = Promise.all(parts.map((part) => startPatiently(part, report)));
  await Promise.race([once(process, 'SIGTERM'), Promise.race([started, delay(HEAD_START_MS)]).then(() => supervise(places, report, parts))]);
  await Promise.all(services.map((part) => part.stop()));
};

/** Starts the processes that take longest to load. They do nothing until `runServices` is called. */
export const loadServices = async (member: MemberConfiguration, repository: string): Promise<void> => {
  writeFileSync(HOLD_FILE, '');
  for (const name of ['worker', 'api'] as const) await partNamed(name, placesOf(member, repository))?.begin();
};

const placesOf = (member: MemberConfiguration, repository: string): StackPlaces => {
  const places = stackPlaces(memberEnvironment(member), repository);
  return { ...places, env: { ...places.env, ...FRUGAL } };
};

const startPatiently = async (part: Part, report: Report): Promise<void> => {
  for (; ; await delay(RETRY_MS)) {
    try {
      await part.start();
      return report(`${part.name} started.`);
    } catch (problem) {
      report(`${part.name} did not start, and is tried again: ${(problem as Error).message}`);
    }
  }
};
