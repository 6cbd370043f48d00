// Faults that last until clients can write again, to show what a failover waits for.
import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { clusterStream, confirmsCommits, FAILOVER, grantorIdsOf, primaryOf, replicasOf, statusWord, writerOf, type ExistingCluster } from '@holdfast/domain';
import { mayBePromoted, RELEASE } from '@holdfast/domain';
import { Violation } from './checks/violation.js';
import { orRefusal } from './control-plane/api.js';
import type { Interceptor, PortCall } from './kernel/ports.js';
import type { Simulation } from './simulation.js';
import type { Host } from './world/host.js';

/** How soon clients must be able to write again after each. */
export const OUTAGES = {
  'primary-stays-lost': 30_000,
  'temporal-stalls': 20_000,
  'primary-lost-in-stall': 45_000,
  'primary-lost-in-hang': 30_000,
  'manual-failover': 35_000,
  'worker-dies-in-pause': 15_000,
} as const;
export type Outage = keyof typeof OUTAGES;

/** Calls to the endpoint's machine, the holder or the grantor. */
export const OF_ENDPOINT = /^((endpoint|pool|movingAddress)\.|leases\.grant$)/;

export const switchFailoverOff = async ({ store }: Simulation, clusterId: string): Promise<void> => {
  const fact = { id: randomUUID(), type: 'SettingsChanged', schemaVersion: 1, meta: { actor: 'token:admin', correlationId: 'settings' } };
  await store.append(clusterStream(clusterId), 'any', [{ ...fact, data: { clusterId, autoFailover: false } }]);
};

/** Switches automatic failover off, and asks for one failover as soon as the watcher reports the loss. */
const failOverByHand = async (simulation: Simulation, clusterId: string, lost: Host, isOver: () => boolean): Promise<void> => {
  const { readings, api, trace } = simulation;
  await switchFailoverOff(simulation, clusterId);
  for (; !isOver(); await delay(1_000)) {
    if (!(await readings.kept(clusterId)).some(({ nodeId, condition }) => nodeId === lost.id && condition === 'unreachable')) continue;
    await delay(3_000);
    // One failover is refused while another runs.
    if (simulation.clusters.get(clusterId)?.busyWith?.kind === FAILOVER) continue;
    if (!isOver()) return trace.note(`OPERATOR requests a failover: ${String(await orRefusal(api.request(FAILOVER, {}, clusterId)))}`);
  }
};

/** Calls that can take many minutes on real machines. */
const LONG = /^(provider\.(create|destroy|reboot|resize)|updates\.(refresh|download|install)|server\.(install|cloneFrom|compareRows))$/;

/** Whether a replica could take over. A migration's copy is never failed over automatically. */
export const canFailOver = (cluster: ExistingCluster | undefined): cluster is ExistingCluster =>
  cluster?.status === 'running' &&
  !['stopping', 'deleting'].includes(statusWord(cluster)) &&
  writerOf(cluster) !== 'source' &&
  cluster.standby === undefined &&
  primaryOf(cluster) !== undefined &&
  replicasOf(cluster).some(({ status }) => status === 'active');

const TAKES_DOWN = /^(provider\.(reboot|resize)|updates\.install)$/;

/** Whether a failover now could make a second primary, or lose a synchronous commit. */
const isUnsafe = ({ world }: Simulation, cluster: ExistingCluster, lost: Host): boolean => {
  const hasLeases = cluster.endpoint?.leasedNodeId === lost.id && grantorIdsOf(cluster).every((id) => world.hosts.get(id)?.isReachable === true);
  const witnesses = confirmsCommits(cluster) ? replicasOf(cluster).filter(({ status, returning }) => status === 'active' || returning) : [];
  return (!lost.isReachable && !hasLeases) || cluster.hasSoleCopy === true || witnesses.some(({ id }) => world.hosts.get(id)?.server?.answers !== true);
};

/** Returns once clients can write again. Meanwhile no long call ends, unless it is aborted. @param lost the primary's machine, if it was struck */
export const awaitWrites = async (simulation: Simulation, outage: Outage, { step, name: struck }: PortCall, lost: Host | undefined): Promise<void> => {
  const { world, client, clusters, ports, store } = simulation;
  const cluster = (): ExistingCluster => clusters.get(step.clusterId)!;
  const before = store.all.length;
  let isOver = false;
  let mayHang = outage === 'primary-lost-in-hang';
  const slow: Interceptor = async ({ name, signal, machineId }, proceed) => {
    // The struck call takes effect after the failover, unless its fencing token is refused.
    if (mayHang) {
      mayHang = false;
      await world.until(() => isOver, Infinity);
    }
    if (lost !== undefined && LONG.test(name) && machineId !== lost.id) await world.until(() => isOver, Infinity, signal);
    return proceed();
  };
  ports.interceptors.add(slow);
  const asking = outage === 'manual-failover' && lost !== undefined ? failOverByHand(simulation, step.clusterId, lost, () => isOver) : undefined;
  await delay(1_000);
  const serves = await world.until(() => client.write(cluster()), OUTAGES[outage] - 1_000);
  isOver = true;
  ports.interceptors.delete(slow);
  if (serves || !canFailOver(cluster())) return asking;
  const refusal = store.all.slice(before).find(({ type }) => type === 'FailoverRefused')?.data as { code: string } | undefined;
  // An operation may pass through such a state, but must not take a machine down in it.
  if (lost !== undefined && isUnsafe(simulation, cluster(), lost) && !TAKES_DOWN.test(struck)) return;
  if (refusal?.code === 'never-promoted' && !replicasOf(cluster()).some((node) => node.status === 'active' && mayBePromoted(node))) return;
  // Failovers end with a release's last check, as its plan says.
  if (lost !== undefined && cluster().busyWith?.kind === RELEASE && /^(check-again|forget-backups|hand-over-)/.test(step.step)) return;
  // It is waited for, since its replacement may get another address.
  if (!world.hosts.has(cluster().endpoint!.machineId)) return;
  const { busyWith } = cluster();
  const journal = busyWith && simulation.journalOf(busyWith.operationId);
  const doing = journal?.undoing === true ? `undoing ${journal.steps.findLast(({ status }) => status !== 'undone')?.name}, ` : '';
  const holder = busyWith === undefined ? 'the lock is free' : `${busyWith.kind} is ${doing}${simulation.explain(busyWith.operationId)}`;
  throw new Violation('writes-wait', `${holder}${refusal === undefined ? '' : `; a failover was refused with ${refusal.code}`}`);
};
