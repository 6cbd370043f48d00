import { setTimeout as delay } from 'node:timers/promises';
import {
  asideServedUntil, DELETION, MachineUnreachable, machineIdsOf, peerAddressOf, primaryOf,
  type Backend, type EngineCredentials, type EngineNode, type ReplicatedEngine,
} from '@holdfast/domain';
import { Context } from '@temporalio/activity';
import { endpointIdOf, endpointMachine, isGone, memberOf, nodesInReach, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';
import { replicated } from '../cluster/engine-drivers.js';
import { ConditionNotMet } from '../calls/failures.js';
import { unlessHung } from './hung-calls.js';
import { cancellationSignal } from '../calls/poll.js';
import { ifAnswers } from './silence.js';

/** The same time that a failover allows a hung server: see `neededFailover`. */
const SILENT_MS = 10_000;
const LOOK_INTERVAL_MS = 500;
/** How often the endpoint is checked while work goes on. Quick work is never delayed by a check. */
const ENDPOINT_INTERVAL_MS = 2_000;
/** The same for the primary, while a replica starts. */
const PRIMARY_INTERVAL_MS = 2_000;

/**
 * Reports whether a node appears lost: its machine is gone or stays unreachable, or its server does not respond and is neither starting nor full.
 * @param credentials omit for a stopped server, to check only the machine
 */
export const isLost = async (open: OpenCluster, nodeId: string, credentials?: EngineCredentials): Promise<boolean> => {
  const deadline = performance.now() + SILENT_MS;
  for (;;) {
    const isGivenUp = nodeId === primaryOf(open.cluster)?.id && (await open.isFailoverWaiting?.()) === true;
    if ((isGivenUp && credentials !== undefined) || (await isGone(open.provider, nodeId))) return true;
    const [node] = await nodesInReach(open, [nodeId]);
    // One long attempt: a busy server may fail every short one.
    const health = node && credentials && (await replicated(open).health(node, credentials, Math.ceil(Math.max(deadline - performance.now(), SILENT_MS / 5))));
    if (node !== undefined && (health === undefined || health.reachable || health.because === 'starting' || health.because === 'full')) return false;
    if (isGivenUp || performance.now() >= deadline) return true;
    await Context.current().sleep(LOOK_INTERVAL_MS);
  }
};

/** Throws `machine-answers`: a node whose machine answers is repaired, not replaced. */
export const expectMachineSilent = async (open: OpenCluster, nodeId: string): Promise<void> => {
  const [node] = await nodesInReach(open, [nodeId]);
  if (node === undefined) return;
  throw new ConditionNotMet('machine-answers', `The machine of ${node.name} is reachable, so the node is not replaced. If its server is down: ./holdfast clusters resync ${open.cluster.name}`, node.name, true);
};

/**
 * Checks that the most advanced of a lost primary's replicas is known for certain. If not, throws `data-at-risk` in a synchronous cluster
 * unless a loss is accepted, and returns a notice otherwise.
 */
export const expectNoRival = async ({ cluster }: OpenCluster, engine: Pick<ReplicatedEngine, 'findRival'>, replicas: readonly EngineNode[], allowsLoss: boolean, credentials: EngineCredentials): Promise<{ notice?: string }> => {
  const rival = await engine.findRival?.(replicas, credentials);
  if (rival === undefined) return {};
  const doubt = `${rival} may have writes that the most likely successor lacks: their data cannot be compared, as happens after a restart.`;
  if (cluster.replication !== 'sync' || allowsLoss) return { notice: doubt };
  throw new ConditionNotMet('data-at-risk', `${doubt} Bring the primary back, or accept the loss (--allow-data-loss).`, rival, true);
};

/** Reports whether the endpoint's machine is gone or stays unreachable. */
export const isEndpointLost = async ({ cluster, provider, fencing, silentIds }: OpenCluster): Promise<boolean> => {
  const id = endpointIdOf(cluster);
  if ((await silentIds()).includes(id) || (await isGone(provider, id))) return true;
  for (const deadline = performance.now() + SILENT_MS; performance.now() < deadline; await Context.current().sleep(LOOK_INTERVAL_MS)) {
    try {
      // Connecting to a dead machine may take longer than the activity has.
      return (await Promise.race([provider.get(id, fencing).then((machine) => machine.metrics()), Context.current().sleep(SILENT_MS)])) === undefined;
    } catch (error) {
      if (!(error instanceof MachineUnreachable)) throw error;
    }
  }
  return true;
};

/**
 * Throws `other-nodes-serve` if the endpoint routes writes to a machine that the facts list as set aside, or not at all. That happens only after a
 * restore of the event store. Starting the recorded nodes and routing to them would take clients away from the newer data.
 */
export const expectRoutedByFacts = async (clusters: ClusterAccess, open: OpenCluster): Promise<void> =>
  expectInService(open, await routedWriter(clusters, open));

export const routedWriter = async ({ drivers }: ClusterAccess, open: OpenCluster): Promise<Backend | undefined> => {
  const { cluster } = open;
  let writer: Backend | undefined;
  const ask = async (): Promise<unknown> => (writer = (await drivers.endpoint.inspect(await endpointMachine(open))).routing.readWrite);
  // After a power cut the endpoint's machine may still be down, and the servers must not wait for it. One that is only slow is waited for.
  await ifAnswers(open, endpointIdOf(cluster), () => unlessHung(open, ask));
  return writer;
};

export const expectInService = async (open: OpenCluster, writer: Backend | undefined): Promise<void> => {
  const { cluster } = open;
  const routed = writer && (await otherMachineAt(open, writer));
  if (routed === undefined) return;
  const canRevert = asideServedUntil(cluster) !== undefined && cluster.aside?.nodes.some(({ id }) => id === routed.machineId) === true;
  const remedy = canRevert
    ? `To record that it is in service: ./holdfast backups revert ${cluster.name}`
    : 'To move its data into a new cluster, or to give that up with ./holdfast machines release, see docs/how-to/recover-from-a-disaster.md.';
  throw new ConditionNotMet('other-nodes-serve', `Clients write to ${routed.name}, which is not recorded as in service, for example after a control plane recovery. Nothing was changed. ${remedy}`, routed.name, true);
};

const otherMachineAt = async ({ cluster, provider }: OpenCluster, { host, name }: Backend): Promise<{ name: string; machineId?: string } | undefined> => {
  if (cluster.nodes.some((node) => peerAddressOf(node) === host)) return undefined;
  if (provider.presence === undefined) {
    return (await provider.list()).find((machine) => machine.clusterId === cluster.id && peerAddressOf(machine) === host && machine.state === 'present');
  }
  // A repair must not need the cloud's API. A node that is newer than the facts has a higher number in its name.
  const aside = cluster.aside?.nodes.find((node) => peerAddressOf(node) === host);
  if (aside !== undefined) return (await isGone(provider, aside.id)) ? undefined : { name: aside.name, machineId: aside.id };
  if (!(Number(/\d+$/.exec(name)?.[0]) > cluster.nodesEverReserved)) return undefined;
  // Only a list shows that all unknown machines were released.
  const listed = await provider.list().catch(() => undefined);
  const running = listed?.filter(({ clusterId, state }) => clusterId === cluster.id && state === 'present');
  return running?.every(({ machineId }) => machineIdsOf(cluster).includes(machineId)) === true ? undefined : { name };
};

/** A cloud destroys even a machine that only Holdfast cannot reach. So one counts as lost only while a node answers. */
export const expectNotCutOff = async (open: OpenCluster): Promise<void> => {
  const { name, nodes } = open.cluster;
  if (open.provider.powerOff === undefined || (await nodesInReach(open, nodes.map(({ id }) => id))).length > 0) return;
  throw new ConditionNotMet('machine-unreachable', `No machine of ${name} is reachable, so none is replaced. Check the network from here.`, undefined, true);
};

/** Throws `primary-lost` if a cloud is slow or fails to destroy a machine while a failover needs the lock. The reaper removes that machine later. */
export const unlessFailoverWaits = async (clusters: ClusterAccess, open: Pick<OpenCluster, 'cluster' | 'provider'>, work: Promise<void>): Promise<void> => {
  const { cluster, provider } = open;
  if (provider.presence === undefined || cluster.status !== 'running' || cluster.busyWith?.kind === DELETION) return work;
  const ended = work.then(() => 'done', () => 'failed');
  for (;;) {
    const end = await Promise.race([ended, delay(PRIMARY_INTERVAL_MS, undefined, { ref: false })]);
    if (end !== 'done' && (await clusters.isPrimaryUnreachable(cluster))) {
      throw new ConditionNotMet('primary-lost', 'The primary is unreachable, so the machine will be destroyed later.', undefined, true);
    }
    if (end !== undefined) return work;
  }
};

/** Reports whether a deletion passes over this machine: a cloud destroys one that is lost, and bills it until then. */
export const isLeftToCloud = async (open: OpenCluster, machineId: string): Promise<boolean> => {
  if (open.provider.powerOff === undefined || open.cluster.busyWith?.kind !== DELETION) return false;
  if (open.cluster.nodes.some(({ id }) => id === machineId)) return isLost(open, machineId);
  return machineId === endpointIdOf(open.cluster) && isEndpointLost(open);
};

/**
 * Runs the work, and returns true when it is done. If the work fails or lasts and the endpoint's machine is lost, aborts it without waiting and
 * returns false: the machine can be replaced only once the operation has ended.
 */
export const whileEndpointLives = async (open: OpenCluster, work: (signal: AbortSignal) => Promise<unknown>): Promise<boolean> => {
  if ((await open.silentIds()).includes(endpointIdOf(open.cluster))) return false;
  const lost = new AbortController();
  const working = work(AbortSignal.any([cancellationSignal(), lost.signal])).then(() => true);
  const ended = working.catch(() => false);
  for (;;) {
    const end = await Promise.race([ended, delay(ENDPOINT_INTERVAL_MS, undefined, { ref: false })]);
    // A check that fails or is cancelled decides nothing: the outcome of the work is reported.
    const isLostNow = end === true ? false : isEndpointLost(open).catch(() => false);
    // Work that succeeds meanwhile does not wait for the check.
    if (await Promise.race([isLostNow, ended.then((isDone) => !isDone && isLostNow)])) break;
    if (end !== undefined) return working;
  }
  lost.abort();
  return false;
};

/**
 * Runs work that needs the primary. If the work fails, the primary is lost and a replica could take over, throws the non-retryable
 * `primary-lost`: retries would only keep the cluster locked.
 */
export const whilePrimaryLives = async <R>(open: OpenCluster, primaryId: string, credentials: EngineCredentials, work: () => Promise<R>): Promise<R> => {
  try {
    return await work();
  } catch (error) {
    const { name, role } = memberOf(open.cluster, primaryId);
    const mayBeReplaced = open.cluster.status === 'running' && role === 'primary' && open.cluster.nodes.some((node) => node.role === 'replica' && (node.status === 'active' || node.returning));
    if (!mayBeReplaced || !(await isLost(open, primaryId, credentials))) throw error;
    throw new ConditionNotMet('primary-lost', `The primary ${name} has become unreachable, so the step cannot run. A replica can take over.`, name, true);
  }
};

/**
 * Stops waiting for a long statement once its node is lost or the step is cancelled. A host that vanishes closes no connection, and the operation's
 * lock would delay the failover. The statement itself is not cancelled.
 */
export const unlessLost = async <R>(open: OpenCluster, nodeId: string, credentials: EngineCredentials | undefined, working: Promise<R>): Promise<R> => {
  const ended = Promise.allSettled([working]).then(() => 'ended' as const);
  while ((await Promise.race([ended, delay(PRIMARY_INTERVAL_MS, undefined, { ref: false })])) !== 'ended') {
    cancellationSignal().throwIfAborted();
    // A check that fails decides nothing. A member of a group is asked only for its machine.
    const lost = isLost(open, nodeId, memberOf(open.cluster, nodeId).role === 'primary' ? credentials : undefined).catch(() => false);
    if ((await Promise.race([ended, lost])) === true) throw new MachineUnreachable(`${memberOf(open.cluster, nodeId).name} became unreachable during the change.`);
  }
  return working;
};

/**
 * Starts a server. For a replica, stops waiting once the primary is lost: the server may flush or recover for an hour, and the operation's lock would
 * delay the failover. Its machine goes on starting it.
 */
export const startUnlessPrimaryLost = async (
  open: OpenCluster,
  node: EngineNode,
  credentials: EngineCredentials,
  start: (signal: AbortSignal) => Promise<unknown>,
): Promise<void> => {
  const primary = primaryOf(open.cluster);
  const lost = new AbortController();
  const starting = start(AbortSignal.any([cancellationSignal(), lost.signal]));
  const ended = Promise.allSettled([starting]).then(() => 'ended' as const);
  if (open.cluster.status === 'running' && primary !== undefined && primary.name !== node.name) {
    while (!lost.signal.aborted && (await Promise.race([ended, delay(PRIMARY_INTERVAL_MS, undefined, { ref: false })])) !== 'ended') {
      // A check that fails decides nothing: the outcome of the start is reported.
      if ((await Promise.race([ended, isLost(open, primary.id, credentials).catch(() => false)])) === true) lost.abort();
    }
  }
  await starting.catch((error: unknown) => {
    if (!lost.signal.aborted || (error as Error).name !== 'AbortError') throw error;
  });
};
