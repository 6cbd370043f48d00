import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import type { MemberConfiguration } from '@holdfast/infra/member';
import type { Report } from '@holdfast/infra/toolchain';
import { PART_NAMES, type Part } from '../stack/part.js';
import { partNamed } from '../stack/parts.js';
import { PartRecord } from '../stack/processes.js';
import { stackPlaces } from '../stack/stack-places.js';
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
  const usual = stackPlaces(memberEnvironment(member), repository);
  const places = { ...usual, env: { ...usual.env, ...FRUGAL } };
  for (const name of PART_NAMES) new PartRecord(places.home, name).clear();
  await ensureDatabase(member, 'holdfast');
  const services = PART_NAMES.flatMap((name) => partNamed(name, places) ?? []);
  const parts = [...services, ...(runsTemporal(member) ? [new TemporalServer(member, places)] : [])];
  const started = Promise.all(parts.map((part) => startPatiently(part, report)));
  await Promise.race([once(process, 'SIGTERM'), Promise.race([started, delay(HEAD_START_MS)]).then(() => supervise(places, report, parts))]);
  await Promise.all(services.map((part) => part.stop()));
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
