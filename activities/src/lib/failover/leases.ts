import {
  allTold, CommandFailed, grantorCandidates, grantorIdsOf, grantorsOf, grantorsWanted, LEASE_QUIET_MS, LeaseHeld, MachineUnreachable, messageOf,
  portsOfEndpoint, portsOfNode, StaleFencingToken, type ClusterNode, type EngineNode, type LeaseGrant, type Machine, type MachineLeases,
} from '@holdfast/domain';
import { specOf, traitsOf } from '@holdfast/engines/specs';
import { Context } from '@temporalio/activity';
import { endpointIdOf, engineNode, isGone, memberOf, nodesInReach, type OpenCluster } from '../cluster/cluster-access.js';
import { ConditionNotMet, problemOf } from '../calls/failures.js';
import { forAll } from '../calls/poll.js';
import { unlessHung } from './hung-calls.js';
import { firstAnswering, ifAnswers, unlessSilent } from './silence.js';

export const isLeased = ({ cluster }: OpenCluster, nodeId: string): boolean => cluster.endpoint?.leasedNodeId === nodeId;

const leasesOn = async ({ provider, fencing }: OpenCluster, id: string): Promise<MachineLeases | undefined> => (await provider.get(id, fencing)).leases;

/** What a primary depends on. */
export interface Leases {
  readonly isLeased: boolean;
  /** Absent for the endpoint's own machine. */
  readonly grantorIds?: readonly string[];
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
  const isByNode = isLeased(open, primaryId) && grantorsOf(open.cluster).length > 0;
  const mayChange = isByNode || (isOnNodes && wanted.isRequired);
  if (mayChange && (await firstAnswering(open, [{ id: primaryId }])) === undefined) return keepLeases(open, primaryId, wanted.awayFrom);
  if (isOnNodes) return wanted.isRequired ? grantOnNodes(open, primaryId, wanted) : { isLeased: false };
  if (isByNode) await wanted.turnOff();
  const endpoint = await open.provider.get(endpointIdOf(open.cluster), open.fencing);
  const { leases } = endpoint;
  if (leases === undefined) return { isLeased: false, hasNoGate: true };
  const key = await unlessHung(open, () => leases.grant(primaryId));
  if (!wanted.isRequired) return { isLeased: false };
  // Nothing is known to have changed.
  return (await enforce(open, primaryId, { key, address: endpoint.addresses.peers })) ?? { isLeased: !isByNode && isLeased(open, primaryId) };
};

/** What the facts say about the leases of this primary. */
export const recordedLeases = (open: OpenCluster, primaryId: string): Leases => {
  const grantorIds = isLeased(open, primaryId) ? grantorIdsOf(open.cluster) : [];
  return { isLeased: grantorIds.length > 0, grantorIds, isUnchanged: true };
};

/** A silent primary keeps its leases in the facts, or it could be replaced only by a person. A failover that was undone may have ended the grants. */
const keepLeases = async (open: OpenCluster, primaryId: string, awayFrom: readonly string[]): Promise<Leases> => {
  const kept = recordedLeases(open, primaryId);
  if (open.cluster.endpointOnNodes === undefined) return kept;
  const granted = await forAll(kept.grantorIds ?? [], async (grantorId) => {
    const mayStay = grantorCandidates(open.cluster, primaryId, awayFrom).some(({ id }) => id === grantorId);
    return mayStay && (await problemOf(() => unlessSilent(open, grantorId, () => grantAgain(open, primaryId, grantorId)))) === undefined;
  });
  return granted.every(Boolean) ? kept : { ...kept, isPending: true };
};

/** The grantors change only while the facts say that there are no leases: a failover would ask the wrong ones to end them. */
const grantOnNodes = async (open: OpenCluster, primaryId: string, { awayFrom, turnOff }: Wanted): Promise<Leases> => {
  const asBefore = recordedLeases(open, primaryId);
  const { grants, passedOver } = await collectGrants(open, primaryId, grantorCandidates(open.cluster, primaryId, awayFrom));
  // In a fixed order: the primary takes another order for a new requirement, and opens its gate for it.
  const grantorIds = [...grants.keys()].sort();
  if (grants.size === 0) return { isLeased: false, notice: `${withoutLeases(open, primaryId)} No replica can grant them now; one will when it returns.` };
  const isSame = grantorIds.join() === asBefore.grantorIds?.join();
  // The primary may have been lost while a replica was waited for.
  if (!isSame && (await firstAnswering(open, [{ id: primaryId }])) === undefined) return keepLeases(open, primaryId, awayFrom);
  if (!isSame) await turnOff();
  const [first, second] = grantorIds.map((id) => grants.get(id));
  if (first === undefined) return { isLeased: false };
  const enforced = await enforce(open, primaryId, first, second);
  if (enforced === undefined) return isSame ? asBefore : { isLeased: false };
  return { ...enforced, grantorIds, ...allTold(enforced.notice, ...passedOver) };
};

interface Collected {
  /** By the grantor's id. Undefined for a machine that has no leases. */
  readonly grants: ReadonlyMap<string, LeaseGrant | undefined>;
  readonly passedOver: readonly string[];
}

/** Lets the first candidates that answer grant leases. One that cannot, as with a full disk, is passed over unless no other can. */
const collectGrants = async (open: OpenCluster, primaryId: string, candidates: readonly ClusterNode[]): Promise<Collected> => {
  const grants = new Map<string, LeaseGrant | undefined>();
  const failures: { readonly name: string; readonly error: CommandFailed }[] = [];
  for (const { id, name } of candidates) {
    if (grants.size === grantorsWanted(open.cluster)) break;
    if ((await firstAnswering(open, [{ id }])) === undefined) continue;
    const grant = async (): Promise<LeaseGrant | undefined> => {
      const { leases, addresses } = await open.provider.get(id, open.fencing);
      return leases && { key: await unlessHung(open, () => leases.grant(primaryId)), address: addresses.peers };
    };
    try {
      grants.set(id, await unlessSilent(open, id, grant));
    } catch (error) {
      if (!(error instanceof CommandFailed)) throw error;
      failures.push({ name, error });
    }
  }
  if (grants.size === 0 && failures[0] !== undefined) throw failures[0].error;
  return { grants, passedOver: failures.map(({ name, error }) => `${name} cannot grant leases and was skipped: ${error.message}`) };
};

/** Makes the primary depend on the grantors. */
export const requireGrants = async (open: OpenCluster, primaryId: string, { key, address }: LeaseGrant, second?: LeaseGrant): Promise<Leases> => {
  const { engine, mode, endpointOnNodes } = open.cluster;
  // The gate lets the proxy and the pool of its own machine reach the server, so it must cover their ports.
  const ports = new Set([...portsOfNode(specOf(engine), mode), ...(endpointOnNodes === undefined ? [] : portsOfEndpoint(traitsOf(engine).endpointPorts))]);
  const { machine } = await engineNode(open, primaryId);
  await machine.leases?.require(key, address, [...ports], second);
  return { isLeased: machine.leases !== undefined };
};

/** As `requireGrants`, but a failure gives a notice. Returns undefined if the primary does not answer. */
const enforce = async (open: OpenCluster, primaryId: string, first: LeaseGrant, second?: LeaseGrant): Promise<Leases | undefined> => {
  try {
    return await unlessSilent(open, primaryId, () => requireGrants(open, primaryId, first, second));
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
export const grantAgain = async (open: OpenCluster, primaryId: string, grantorId: string): Promise<void> => {
  if (isLeased(open, primaryId)) await unlessHung(open, async () => (await leasesOn(open, grantorId))?.grant(primaryId));
};

/** Reports whether the primary has stopped renewing its lease at this grantor. While it renews, clients can reach it even if this worker cannot. */
const isQuietAt = async (open: OpenCluster, grantorId: string): Promise<boolean> => {
  const ask = async (): Promise<boolean> => ((await (await leasesOn(open, grantorId))?.grantedMsAgo()) ?? 0) >= LEASE_QUIET_MS;
  if (open.cluster.endpointOnNodes === undefined) return ask();
  // A lost node is not replaced before the failover, as the endpoint's machine is. A person may know that both are off.
  let isSo = false;
  await ifAnswers(open, grantorId, async () => (isSo = await ask()));
  return isSo;
};

/** Stops granting leases, and returns when the primary's last lease from any grantor has certainly expired. */
export const outlastLease = async (open: OpenCluster, primaryId: string): Promise<void> => {
  await forAll(grantorIdsOf(open.cluster), async (id) => Context.current().sleep(await endGrants(open, primaryId, id)));
};

/** Returns the milliseconds until this grantor's last lease has expired. Throws if the primary still renews it. */
export const endGrants = async (open: OpenCluster, primaryId: string, grantorId: string): Promise<number> => {
  try {
    const remainingMs = await (await leasesOn(open, grantorId))?.end(LEASE_QUIET_MS);
    if (remainingMs === undefined) throw new Error(`The endpoint machine of ${open.cluster.name} is not granting leases.`);
    return remainingMs;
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
  if (isLeased(open, primaryId) && (await forAll(grantorIdsOf(open.cluster), (id) => isQuietAt(open, id))).every(Boolean)) return true;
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
  const presentIds = grantorIdsOf(cluster);
  if (provider.powerOff !== undefined && cluster.endpointOnNodes !== undefined && presentIds.length > 0 && !presentIds.includes(id)) await leases?.end(0);
};

export const primaryServes = (name: string): ConditionNotMet =>
  new ConditionNotMet('primary-serves', `${name} is reachable and accepts writes. Promote another node instead: that loses nothing.`, name, true);
