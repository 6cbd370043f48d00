import { setTimeout as delay } from 'node:timers/promises';
import { peerAddressOf, primaryOf, servingPrimaryOf, StaleFencingToken, type Backend, type ExistingCluster } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { endpointMachine, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';
import { ConditionNotMet, problemOf } from '../calls/failures.js';
import { expectInService, routedWriter } from '../failover/lost-node.js';
import { openUpgrade, openUpgradeWithoutLock, upgradeNodesOf, type OpenUpgrade } from './upgrade-job.js';

/** The callers mend lost machines, so they cannot wait for one. */
const ANSWER_MS = 10_000;

const untilLate = <T>(work: Promise<T>): Promise<T | undefined> => Promise.race([work, delay(ANSWER_MS, undefined, { ref: false })]);

/**
 * Throws `other-nodes-serve` if the writes have moved to another set of nodes since the backup from which the control plane was recovered.
 * Machines are asked only between a recovery and the first routing after it.
 */
export const expectNoLostSwitch = async (clusters: ClusterAccess, context: StepContext, open: OpenCluster): Promise<void> => {
  if (context.aside === true || !(await clusters.ledger.isUnroutedSinceRecovery(context))) return;
  const { upgrade, aside, migration } = open.cluster;
  const hasTwoSides = upgrade !== undefined && upgrade.isUnsettled !== true && aside !== undefined;
  const [writer] = await Promise.all([untilLate(expectNotRoutedAway(clusters, open)), hasTwoSides ? expectNotHandedOver(clusters, context) : undefined]);
  // The whole upgrade may be newer than the backup. A migration closes a server in the same way.
  const mayBeUnknown = (writer ?? upgrade ?? migration) === undefined && open.engine.upgrader !== undefined && primaryOf(open.cluster) !== undefined;
  if (mayBeUnknown) await expectNotHandedOver(clusters, context);
};

/** Returns where writes go. A proxy that hangs or fails tells nothing, like one whose machine is lost. */
const expectNotRoutedAway = async (clusters: ClusterAccess, open: OpenCluster): Promise<Backend | undefined> => {
  let writer: Backend | undefined;
  await problemOf(async () => (writer = await routedWriter(clusters, open)));
  await expectInService(open, writer);
  return writer;
};

/** If both sides are fenced, a switch was interrupted before the other side took a write. */
const expectNotHandedOver = async (clusters: ClusterAccess, context: StepContext): Promise<void> => {
  const opened = await openUpgrade(clusters, context);
  if ((await fenceOf(opened, 'serving')) !== true || (await fenceOf(opened, 'standby')) === true) return;
  const { name } = servingPrimaryOf(opened.serving.cluster);
  const sentence =
    `${name} is recorded as the primary, but handed its writes to another version before the control plane was recovered. ` +
    'Nothing was changed. See docs/how-to/recover-from-a-disaster.md.';
  throw new ConditionNotMet('other-nodes-serve', sentence, name, true);
};

/** Undefined for a server that fails or is silent. */
const answerTo = <T>(question: Promise<T>): Promise<T | undefined> =>
  untilLate(question).catch((error: unknown) => {
    if (error instanceof StaleFencingToken) throw error;
    return undefined;
  });

const fenceOf = (opened: OpenUpgrade, set: 'serving' | 'standby'): Promise<boolean | undefined> => {
  const side = (set === 'serving') === (opened.side === 'old') ? 'old' : 'new';
  return answerTo(upgradeNodesOf(opened[set], []).then((nodes) => opened.upgrader.isFenced(opened.call, side, nodes)));
};

/** For a recovery: whether the standby nodes of a live upgrade are known to have the writes. Changes nothing. */
export const hasSwitchedUnrecorded = async (access: Pick<ClusterAccess, 'secrets' | 'drivers'>, cluster: ExistingCluster): Promise<boolean> => {
  const { upgrade, aside } = cluster;
  if (upgrade === undefined || upgrade.isUnsettled === true || aside?.nodes.every(({ status }) => status === 'active') !== true) return false;
  const opened = await openUpgradeWithoutLock(access, cluster, upgrade.id, AbortSignal.timeout(ANSWER_MS));
  const routed = answerTo(endpointMachine(opened.serving).then((machine) => access.drivers.endpoint.inspect(machine)));
  const [isFenced, isStandbyFenced] = await Promise.all([fenceOf(opened, 'serving'), fenceOf(opened, 'standby')]);
  // A finished upgrade has destroyed the recorded primary.
  return isStandbyFenced === false && (isFenced ?? (await routed)?.routing.readWrite?.host === peerAddressOf(servingPrimaryOf(opened.standby.cluster)));
};
