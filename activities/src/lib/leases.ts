import { endpointMachineId, LEASE_QUIET_MS, LeaseHeld, MachineUnreachable, portsOfNode, StaleFencingToken, type EngineNode, type Machine } from '@holdfast/domain';
import { Context } from '@temporalio/activity';
import { engineNode, isGone, memberOf, nodesInReach, type OpenCluster } from './cluster-access.js';
import { ConditionNotMet } from './failures.js';

/** A machine that answers does so at once; one that does not goes on with its lease. */
const ANSWER_MS = 1_000;

export const isLeased = ({ cluster }: OpenCluster, nodeId: string): boolean => cluster.endpoint?.leasedNodeId === nodeId;

const endpointMachine = ({ cluster, provider, fencing }: OpenCluster): Promise<Machine> => provider.get(endpointMachineId(cluster.id), fencing);

/**
 * Lets the node have leases, and where they are `required` serve during leases alone, so that a replica can take over without its machine. Answers whether it
 * does; where it should and cannot, the notice says why: this is called past points of no return, and clusters work without leases. Where none are required the program that grants them runs all the same: by its answers watchers know that the endpoint's machine lives.
 */
export const grantLeases = async (open: OpenCluster, primaryId: string, required: boolean): Promise<{ readonly isLeased: boolean; readonly notice?: string }> => {
  const endpoint = await endpointMachine(open);
  if (endpoint.leases === undefined) return { isLeased: false };
  const key = await endpoint.leases.grant(primaryId);
  if (!required) return { isLeased: false };
  try {
    const { machine } = await engineNode(open, primaryId);
    await machine.leases?.require(key, endpoint.addresses.peers, portsOfNode(open.cluster.engine, open.cluster.mode));
    return { isLeased: machine.leases !== undefined };
  } catch (error) {
    if (error instanceof StaleFencingToken) throw error;
    // Nothing is known to have changed.
    if (error instanceof MachineUnreachable) return { isLeased: isLeased(open, primaryId) };
    const { name } = memberOf(open.cluster, primaryId);
    const why = error instanceof Error ? error.message : String(error);
    return { isLeased: false, notice: `${name} serves without leases: if its machine falls silent, a person has to say that it is off. ${why} Mend that, then repair the cluster.` };
  }
};

/** The primary needs no lease any more. One whose machine does not answer soon goes on with its own; a later operation tries again. */
export const waiveLease = async (open: OpenCluster, primaryId: string): Promise<void> => {
  const waived = engineNode(open, primaryId).then(({ machine }) => machine.leases?.waive());
  const unlessUnreachable = waived.catch((error: unknown) => {
    if (!(error instanceof MachineUnreachable)) throw error;
  });
  await Promise.race([unlessUnreachable, Context.current().sleep(ANSWER_MS)]);
};

/** The primary gets leases again: a failover that had taken them from it is undone. */
export const grantAgain = async (open: OpenCluster, primaryId: string): Promise<void> => {
  if (isLeased(open, primaryId)) await (await endpointMachine(open)).leases?.grant(primaryId);
};

/** Whether the primary has stopped to ask for leases. While it asks, clients reach it, whoever else does not. */
const isQuiet = async (open: OpenCluster): Promise<boolean> => ((await (await endpointMachine(open)).leases?.grantedMsAgo()) ?? 0) >= LEASE_QUIET_MS;

/** Answers when the primary serves nobody for certain, whatever its machine does. */
export const outlastLease = async (open: OpenCluster, primaryId: string): Promise<void> => {
  try {
    const remainingMs = await (await endpointMachine(open)).leases?.end(LEASE_QUIET_MS);
    if (remainingMs === undefined) throw new Error(`The endpoint's machine of ${open.cluster.name} grants no leases.`);
    await Context.current().sleep(remainingMs);
  } catch (error) {
    if (error instanceof LeaseHeld) throw stillLeased(open, primaryId);
    throw error;
  }
};

const stillLeased = (open: OpenCluster, primaryId: string): ConditionNotMet => {
  const { name } = memberOf(open.cluster, primaryId);
  return new ConditionNotMet('machine-unreachable', `The machine of ${name} cannot be reached from here, and still reaches the endpoint's: clients may write. Look at the network between here and ${name}.`, name, true);
};

/** Throws while the primary serves, and where its machine neither answers nor is known to be off. */
export const expectSilent = async (open: OpenCluster, primaryId: string, isOff: boolean, serves: (primary: EngineNode) => Promise<boolean>): Promise<void> => {
  const { name } = memberOf(open.cluster, primaryId);
  // It serves nobody without leases, or will not in a moment.
  if (isLeased(open, primaryId) && (await isQuiet(open))) return;
  const [primary] = await nodesInReach(open, [primaryId]);
  if (primary === undefined) {
    if (isOff || (await isGone(open.provider, primaryId))) return;
    const sentence = `The machine of ${name} cannot be reached, so nobody can tell from here whether it still serves clients. Switch it off, say so (primaryIsOff), and try again.`;
    throw new ConditionNotMet('machine-unreachable', sentence, name, true);
  }
  if (await serves(primary)) throw primaryServes(name);
};

export const primaryServes = (name: string): ConditionNotMet =>
  new ConditionNotMet('primary-serves', `${name} answers and takes writes. Promote another node instead: that loses nothing.`, name, true);
