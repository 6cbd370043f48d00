import { setTimeout as delay } from 'node:timers/promises';
import { servingPrimaryOf, type Backend, type UpgradeSide } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import type { ClusterAccess, OpenCluster } from './cluster-access.js';
import { ConditionNotMet, problemOf } from './failures.js';
import { expectInService, routedWriter } from './lost-node.js';
import { openUpgrade, upgradeNodesOf } from './upgrade-job.js';

/** The callers mend lost machines, so they cannot wait for one. */
const ANSWER_MS = 10_000;

const untilLate = (work: Promise<unknown>): Promise<unknown> => Promise.race([work, delay(ANSWER_MS, undefined, { ref: false })]);

/**
 * Throws `other-nodes-serve` if the writes have moved to another set of nodes since the backup from which the control plane was recovered.
 * Machines are asked only between a recovery and the first routing after it.
 */
export const expectNoLostSwitch = async (clusters: ClusterAccess, context: StepContext, open: OpenCluster): Promise<void> => {
  if (context.aside === true || !(await clusters.ledger.isUnroutedSinceRecovery(context))) return;
  const { upgrade, aside } = open.cluster;
  const hasTwoSides = upgrade !== undefined && upgrade.isUnsettled !== true && aside !== undefined;
  await Promise.all([untilLate(expectNotRoutedAway(clusters, open)), hasTwoSides ? expectNotHandedOver(clusters, context) : undefined]);
};

/** A proxy that hangs or fails tells nothing, like one whose machine is lost. */
const expectNotRoutedAway = async (clusters: ClusterAccess, open: OpenCluster): Promise<void> => {
  let writer: Backend | undefined;
  await problemOf(async () => (writer = await routedWriter(clusters, open)));
  await expectInService(open, writer);
};

/** If both sides are fenced, a switch was interrupted before the other side took a write. */
const expectNotHandedOver = async (clusters: ClusterAccess, context: StepContext): Promise<void> => {
  const { upgrader, call, serving, standby, side } = await openUpgrade(clusters, context);
  const isKnownFenced = async (nodes: OpenCluster, which: UpgradeSide): Promise<boolean> => {
    let isFenced = false;
    await untilLate(problemOf(async () => (isFenced = await upgrader.isFenced(call, which, await upgradeNodesOf(nodes, [])))));
    return isFenced;
  };
  if (!(await isKnownFenced(serving, side)) || (await isKnownFenced(standby, side === 'old' ? 'new' : 'old'))) return;
  const { name } = servingPrimaryOf(serving.cluster);
  const sentence =
    `${name} is recorded as the primary, but handed its writes to version ${standby.cluster.version} before the control plane was recovered. ` +
    'Nothing was changed. See docs/how-to/recover-from-a-disaster.md.';
  throw new ConditionNotMet('other-nodes-serve', sentence, name, true);
};
