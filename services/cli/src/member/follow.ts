// The main process of the unit `services`. It waits until this member's store leads, runs the services, and exits when the store no longer leads.
// systemd then kills the services, whose steps the next leader repeats, and starts this process again.
import { setTimeout as delay } from 'node:timers/promises';
import { ownStore, type MemberConfiguration } from '@holdfast/infra/member';
import { killHungStore, repairCopy } from './store-repairs.js';
import { LEADER_TTL_SECONDS } from './store-settings.js';

const LOOK_MS = 500;
/** With the time of one look, this ends before the leader's key can expire. So the services stop in time without a watchdog too. */
const SILENCE_MS = (LEADER_TTL_SECONDS * 1000) / 2;
/** Time alone proves nothing: this process may have been too busy to ask. */
const SILENT_LOOKS_MIN = 3;
/** What a standby loads after so long without a leader. A planned move is over sooner. One at a time, to leave a core to the server's database. */
const LOADS = [
  { name: 'worker', afterMs: 4_000 },
  { name: 'api', afterMs: 10_000 },
] as const;

const report = (line: string): void => void process.stdout.write(`${line}\n`);

export const followLeader = async (member: MemberConfiguration, repository: string): Promise<never> => {
  report('Standing by until the store leads here.');
  const promoted = new AbortController();
  void repairCopy(promoted.signal, report);
  void killHungStore(report);
  await standBy(member, repository);
  promoted.abort();
  report('The store leads here, so the services are started.');
  // Loaded only now, to save memory on the other members.
  const { runServices } = await import('./services.js');
  await Promise.race([runServices(member, repository, report), untilDemoted(member).then(report)]);
  process.exit(0);
};

/** Returns when the store leads. A standby that has lost its leader loads the services while the leader's key runs out. */
const standBy = async (member: MemberConfiguration, repository: string): Promise<void> => {
  for (let followedAt = Infinity, loaded = 0; ; await delay(LOOK_MS)) {
    const store = await ownStore(member);
    if (store === 'leader') return;
    if (store === 'standby' && loaded > 0) {
      report('Another member leads, so the services are unloaded.');
      process.exit(0);
    }
    if (store !== 'catching-up') followedAt = store === 'standby' ? performance.now() : Infinity;
    const next = LOADS[loaded];
    if (next === undefined || performance.now() - followedAt < next.afterMs) continue;
    report(`The leader may be lost, so the ${next.name} is loaded.`);
    await (await import('./services.js')).loadService(member, repository, next.name);
    loaded += 1;
  }
};

/** Returns the reason. */
const untilDemoted = async (member: MemberConfiguration): Promise<string> => {
  for (let confirmedAt = performance.now(), silent = 0; silent < SILENT_LOOKS_MIN || performance.now() - confirmedAt < SILENCE_MS; await delay(LOOK_MS)) {
    const store = await ownStore(member);
    silent = store === undefined ? silent + 1 : 0;
    if (store === 'leader') confirmedAt = performance.now();
    else if (store !== undefined) return 'The store no longer leads here, so the services are stopped.';
  }
  return 'Patroni does not answer, so the services are stopped.';
};
