import { setTimeout as delay } from 'node:timers/promises';
import { allNodesOf, MachineUnreachable } from '@holdfast/domain';
import type { OpenCluster } from '../cluster/cluster-access.js';
import { unlessHung } from './hung-calls.js';
import { reconnecting } from '../calls/poll.js';

const LOOK_EVERY_MS = 250;

/**
 * Runs work on a machine, and throws MachineUnreachable as soon as the watcher finds that machine silent: SSH takes 15 s or more to say so,
 * and a time limit of our own would give up on a machine that is only busy. The work may still be carried out later.
 */
export const unlessSilent = async <T>(open: OpenCluster, machineId: string, work: () => Promise<T>): Promise<T> => {
  const name = allNodesOf(open.cluster).find(({ id }) => id === machineId)?.name ?? machineId;
  const expectHeard = async (): Promise<void> => {
    if ((await open.silentIds()).includes(machineId)) throw new MachineUnreachable(`The machine of ${name} is unreachable.`);
  };
  await expectHeard();
  const working = work();
  const ended = working.then(
    () => true,
    () => true,
  );
  while (!(await Promise.race([ended, delay(LOOK_EVERY_MS, false, { ref: false })]))) await expectHeard();
  return working;
};

/** As `unlessSilent`, but returns whether the work was done. */
export const ifAnswers = async (open: OpenCluster, machineId: string, work: () => Promise<unknown>): Promise<boolean> => {
  try {
    await unlessSilent(open, machineId, work);
    return true;
  } catch (error) {
    if (error instanceof MachineUnreachable) return false;
    throw error;
  }
};

/** Returns the first of these whose machine answers. That machine refuses earlier attempts from then on. */
export const firstAnswering = async <N extends { readonly id: string }>(open: OpenCluster, candidates: readonly N[]): Promise<N | undefined> => {
  for (const candidate of candidates) {
    const claim = async (): Promise<void> => (await open.provider.get(candidate.id, open.fencing)).assertFencingToken();
    if (await ifAnswers(open, candidate.id, () => unlessHung(open, () => reconnecting(claim)))) return candidate;
  }
  return undefined;
};
