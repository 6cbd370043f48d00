import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { HOLD_FILE, memberStatuses, moveLeader, readMemberFile, type MemberConfiguration } from '@holdfast/infra/member';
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
const LOOK_MS = 5_000;
const BROKEN_MS = 90_000;
/** The supervisor begins even if one part does not start. */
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
  // Without the projector, only lists are out of date.
  void handOverIfBroken(
    services.filter(({ name }) => name !== 'projector'),
    report,
  );
  await Promise.race([once(process, 'SIGTERM'), Promise.race([started, delay(HEAD_START_MS)]).then(() => supervise(places, report, parts))]);
  await Promise.all(services.map((part) => part.stop()));
};

/** Starts a process that takes long to load. It does nothing until `runServices` is called. */
export const loadService = async (member: MemberConfiguration, repository: string, name: 'worker' | 'api'): Promise<void> => {
  writeFileSync(HOLD_FILE, '');
  await partNamed(name, placesOf(member, repository))?.begin();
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

/** Patroni watches only the store. A service that hangs or keeps crashing here may work on another member. */
const handOverIfBroken = async (services: readonly Part[], report: Report): Promise<void> => {
  for (let workedAt = performance.now(); ; await delay(LOOK_MS)) {
    const broken = (await Promise.all(services.map((part) => part.status()))).find(({ state }) => state !== 'running');
    if (broken === undefined) workedAt = performance.now();
    if (broken === undefined || performance.now() - workedAt < BROKEN_MS) continue;
    const member = readMemberFile();
    const statuses = await memberStatuses(member);
    // In turn, so that two broken members do not keep it from the third.
    const inTurn = [...statuses, ...statuses].slice(statuses.findIndex(({ name }) => name === member.name));
    const next = inTurn.find(({ store, problems }) => store === 'standby' && problems.length === 0);
    if (next === undefined) continue;
    report(`${broken.name} has not worked for ${BROKEN_MS / 1000} s, so ${next.name} takes over.`);
    await moveLeader(member, next.name).catch((problem: Error) => report(problem.message));
    workedAt = performance.now();
  }
};
