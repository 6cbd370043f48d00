import {
  grantorCandidates, grantorIdOf, grantorOf, LEASE_QUIET_MS, LeaseHeld, MachineUnreachable, messageOf, portsOfEndpoint, portsOfNode, StaleFencingToken,
  type EngineNode, type Machine,
} from '@holdfast/domain';
import { specOf, traitsOf } from '@holdfast/engines/specs';
import { Context } from '@temporalio/activity';
import { endpointIdOf, engineNode, isGone, memberOf, nodesInReach, type OpenCluster } from '../cluster/cluster-access.js';
import { ConditionNotMet, problemOf } from '../calls/failures.js';
import { unlessHung } from './hung-calls.js';
import { firstAnswering, ifAnswers, unlessSilent } from './silence.js';

export const isLeased = ({ cluster }: OpenCluster, nodeId: string): boolean => cluster.endpoint?.leasedNodeId === nodeId;

const grantorMachine = ({ cluster, provider, fencing }: OpenCluster): Promise<Machine> => provider.get(grantorIdOf(cluster) ?? endpointIdOf(cluster), fencing);

/** What a primary depends on. */
export interface Leases {
  readonly isLeased: boolean;
  /** Absent for the endpoint's own machine. */
  readonly grantorId?: string;
  /** This repeats what the facts said; the primary has not confirmed it. */
  readonly isUnchanged?: true;
  /** The primary may be blocked when it is back, so the watcher has to restore its leases then. */
  readonly isPending?: true;
  /** The provider's machines have no leases, so there is none to waive. */
  readonly hasNoGate?: true;
  readonly notice?: string;
}

interface Wanted {
  readonly isRequired: boolean;
  /** Nodes that must not grant them. */
  readonly awayFrom: readonly string[];
  /** Records that no failover may count on a lease. */
  readonly turnOff: () => Promise<void>;
}

/**
 * Grants leases to the primary and, if required, enforces them, so that a failover need not reach its machine. Failure to enforce them gives only a notice:
 * this runs past points of no return, and clusters work without leases. The lease server always runs, since watchers use it to check the endpoint's machine.
 */
export const grantLeases = async (open: OpenCluster, primaryId: string, wanted: Wanted): Promise<Leases> => {
  const isOnNodes = open.cluster.endpointOnNodes !== undefined;
  // Also after a conversion that was undone while the primary was silent.
  const isByNode = isLeased(open, primaryId) && grantorOf(open.cluster) !== undefined;
  const mayChange = isByNode || (isOnNodes && wanted.isRequired);
  if (mayChange && (await firstAnswering(open, [{ id: primaryId }])) === undefined) return keepLeases(open, primaryId, wanted);
  if (isOnNodes) return wanted.isRequired ? grantOnNode(open, primaryId, wanted) : { isLeased: false };
  if (isByNode) await wanted.turnOff();
  const endpoint = await open.provider.get(endpointIdOf(open.cluster), open.fencing);
  const { leases } = endpoint;
  if (leases === undefined) return { isLeased: false, hasNoGate: true };
  const key = await unlessHung(open, () => leases.grant(primaryId));
  if (!wanted.isRequired) return { isLeased: false };
  // Nothing is known to have changed.
  return (await enforce(open, primaryId, endpoint, key)) ?? { isLeased: !isByNode && isLeased(open, primaryId) };
};

/** What the facts say about the leases of this primary. */
export const recordedLeases = (open: OpenCluster, primaryId: string): Leases => {
  const grantorId = isLeased(open, primaryId) ? grantorIdOf(open.cluster) : undefined;
  return { isLeased: grantorId !== undefined, ...(grantorId !== undefined && { grantorId }), isUnchanged: true };
};

/** A silent primary keeps its leases in the facts, or it could be replaced only by a person. A failover that was undone may have ended the grants. */
const keepLeases = async (open: OpenCluster, primaryId: string, { awayFrom }: Wanted): Promise<Leases> => {
  const kept = recordedLeases(open, primaryId);
  const { grantorId } = kept;
  if (grantorId === undefined || open.cluster.endpointOnNodes === undefined) return kept;
  const mayStay = grantorCandidates(open.cluster, primaryId, awayFrom).some(({ id }) => id === grantorId);
  const isGranted = mayStay && (await problemOf(() => unlessSilent(open, grantorId, () => grantAgain(open, primaryId)))) === undefined;
  return isGranted ? kept : { ...kept, isPending: true };
};

/** The grantor changes only while the facts say that there are no leases: a failover would ask the wrong one to end them. */
const grantOnNode = async (open: OpenCluster, primaryId: string, { awayFrom, turnOff }: Wanted): Promise<Leases> => {
  const { cluster, provider, fencing } = open;
  const asBefore = recordedLeases(open, primaryId);
  const presentId = asBefore.grantorId;
  const grantor = await firstAnswering(open, grantorCandidates(cluster, primaryId, awayFrom));
  if (grantor === undefined) return { isLeased: false, notice: `${withoutLeases(open, primaryId)} No replica can grant them now; one will when it returns.` };
  if (grantor.id !== presentId) await turnOff();
  const { machine, key } = await unlessSilent(open, grantor.id, async () => {
    const found = await provider.get(grantor.id, fencing);
    return { machine: found, key: await unlessHung(open, async () => found.leases?.grant(primaryId)) };
  });
  if (key === undefined) return { isLeased: false };
  const enforced = await enforce(open, primaryId, machine, key);
  if (enforced === undefined) return grantor.id === presentId ? asBefore : { isLeased: false };
  return { ...enforced, grantorId: grantor.id };
};

/** Makes the primary depend on the grantor. Returns undefined if it does not answer. */
const enforce = async (open: OpenCluster, primaryId: string, grantor: Machine, key: string): Promise<Leases | undefined> => {
  const { engine, mode, endpointOnNodes } = open.cluster;
  // The gate lets the proxy and the pool of its own machine reach the server, so it must cover their ports.
  const ports = new Set([...portsOfNode(specOf(engine), mode), ...(endpointOnNodes === undefined ? [] : portsOfEndpoint(traitsOf(engine).endpointPorts))]);
  try {
    return await unlessSilent(open, primaryId, async () => {
      const { machine } = await engineNode(open, primaryId);
      await machine.leases?.require(key, grantor.addresses.peers, [...ports]);
      return { isLeased: machine.leases !== undefined };
    });
  } catch (error) {
    if (error instanceof StaleFencingToken) throw error;
    if (error instanceof MachineUnreachable) return undefined;
    const why = messageOf(error);
    return { isLeased: false, notice: `${withoutLeases(open, primaryId)} ${why} Fix that, then repair the cluster.` };
  }
};

const withoutLeases = ({ cluster }: OpenCluster, primaryId: string): string =>
  `${memberOf(cluster, primaryId).name} runs without leases: if its machine is unreachable, you must confirm that it is off.`;

/** Lets the primary serve without a lease. Returns a notice unless its machine has confirmed that. */
export const waiveLease = async (open: OpenCluster, primaryId: string): Promise<string | undefined> => {
  if (await ifAnswers(open, primaryId, async () => (await engineNode(open, primaryId)).machine.leases?.waive())) return undefined;
  return `The machine of ${memberOf(open.cluster, primaryId).name} is unreachable and may stay blocked without a lease. Holdfast retries when it returns.`;
};

/** Grants leases to the primary again when a failover is undone. */
export const grantAgain = async (open: OpenCluster, primaryId: string): Promise<void> => {
  if (isLeased(open, primaryId)) await unlessHung(open, async () => (await grantorMachine(open)).leases?.grant(primaryId));
};

/** Reports whether the primary has stopped renewing its lease. While it renews, clients can reach it even if this worker cannot. */
const isQuiet = async (open: OpenCluster): Promise<boolean> => {
  const ask = async (): Promise<boolean> => ((await (await grantorMachine(open)).leases?.grantedMsAgo()) ?? 0) >= LEASE_QUIET_MS;
  if (open.cluster.endpointOnNodes === undefined) return ask();
  // A lost node is not replaced before the failover, as the endpoint's machine is. A person may know that both are off.
  let isSo = false;
  await ifAnswers(open, grantorIdOf(open.cluster) ?? '', async () => (isSo = await ask()));
  return isSo;
};

/** Stops granting leases, and returns when the primary's last lease has certainly expired. */
export const outlastLease = async (open: OpenCluster, primaryId: string): Promise<void> => {
  try {
    const remainingMs = await (await grantorMachine(open)).leases?.end(LEASE_QUIET_MS);
    if (remainingMs === undefined) throw new Error(`The endpoint machine of ${open.cluster.name} is not granting leases.`);
    await Context.current().sleep(remainingMs);
  } catch (error) {
    if (error instanceof LeaseHeld) throw stillLeased(open, primaryId);
    throw error;
  }
};

const stillLeased = (open: OpenCluster, primaryId: string): ConditionNotMet => {
  const { name } = memberOf(open.cluster, primaryId);
  const sentence = `The machine of ${name} is unreachable from here but still renews its lease, so clients may be writing.`;
  return new ConditionNotMet('machine-unreachable', `${sentence} Check the network between here and ${name}.`, name, true);
};

/** Throws if the primary still serves. Returns false if its machine is unreachable and not known to be off. */
export const isKnownSilent = async (open: OpenCluster, primaryId: string, isOff: boolean, serves: (of: EngineNode) => Promise<boolean>): Promise<boolean> => {
  const { name } = memberOf(open.cluster, primaryId);
  // The primary's lease has expired or is about to, and it cannot serve without one.
  if (isLeased(open, primaryId) && (await isQuiet(open))) return true;
  const [primary] = await nodesInReach(open, [primaryId]);
  if (primary === undefined) return isOff || isGone(open.provider, primaryId);
  if (await serves(primary)) throw primaryServes(name);
  return true;
};

/** As `isKnownSilent`, but throws instead of returning false. */
export const expectSilent = async (...asked: Parameters<typeof isKnownSilent>): Promise<void> => {
  const [{ cluster }, primaryId] = asked;
  if (!(await isKnownSilent(...asked))) throw mayStillServe(memberOf(cluster, primaryId).name);
};

export const mayStillServe = (name: string): ConditionNotMet => {
  const sentence = `The machine of ${name} is unreachable and may still be serving clients. Power it off, confirm that (--primary-is-off), and try again.`;
  return new ConditionNotMet('machine-unreachable', sentence, name, true);
};

/** A grantor that was away when its primary was powered off would let that primary serve again. Does nothing while the present grantor is in doubt. */
export const endFormerGrants = async ({ cluster, provider }: OpenCluster, { id, leases }: Machine): Promise<void> => {
  if (provider.powerOff !== undefined && cluster.endpointOnNodes !== undefined && (grantorIdOf(cluster) ?? id) !== id) await leases?.end(0);
};

export const primaryServes = (name: string): ConditionNotMet =>
  new ConditionNotMet('primary-serves', `${name} is reachable and accepts writes. Promote another node instead: that loses nothing.`, name, true);
