import { allTold, replicasOf, SUCCESSOR_GONE, type InPlaceJob, type InPlaceUpgrader, type Told } from '@holdfast/domain';
import { PRIMARY_LOST, type InPlaceActivities, type StepContext, type VersionStep } from '@holdfast/workflows/contracts';
import { claimedNode, isGone, memberOf, type ClusterAccess, type OpenCluster } from './lib/cluster/cluster-access.js';
import { partOf, replicated } from './lib/cluster/engine-drivers.js';
import { ConditionNotMet, presentable } from './lib/calls/failures.js';
import { isLost } from './lib/failover/lost-node.js';
import { failIfLost } from './lib/nodes/not-back.js';
import { cancellationSignal } from './lib/calls/poll.js';
import { setPrimaryPolicy } from './lib/nodes/replicas.js';
import { describeFailed, expectPassed, listed } from './lib/copies/upgrade-findings.js';

type Call = [context: StepContext, nodeId: string, versions: VersionStep];

export class InPlaceActivitiesOnDriver implements InPlaceActivities {
  constructor(private readonly clusters: ClusterAccess) {}

  async prepareInPlace(...call: Call): Promise<Told> {
    const { driver, job } = await begin(this.clusters, call);
    const told = await driver.prepare(job);
    return told ? { notice: listed([told.notice]) } : undefined;
  }

  async checkInPlace(context: StepContext, nodeId: string, versions: VersionStep, accepted?: readonly string[]): Promise<Told> {
    const { open, driver, job } = await begin(this.clusters, [context, nodeId, versions]);
    const { id: clusterId, measuredUpgrade: known } = open.cluster;
    const found = await driver.check(job);
    if (found === undefined) return undefined;
    const { risks = [], notice, ...timed } = found;
    if (accepted !== undefined || risks.some(({ level }) => level === 'red')) expectPassed(open, risks, accepted ?? [], 'in place');
    const further = notice && listed([notice]);
    const toAccept = describeFailed(open, risks, accepted ?? []);
    if (known?.version === job.to && known.work === undefined) return allTold(toAccept, further);
    await this.clusters.ledger.record(context, [{ type: 'UpgradePauseMeasured', data: { clusterId, version: job.to, ...timed } }]);
    return allTold(
      `The check ${toAccept === undefined ? 'passed' : 'found risks'}: ${timed.work} took ${(timed.durationMs / 1000).toFixed(1)} s.`,
      toAccept,
      further,
    );
  }

  async convertInPlace(...call: Call): Promise<void> {
    try {
      await onNode(this.clusters, call, async (driver, job) => driver.convert?.(job));
    } catch (error) {
      const [open, nodeId] = [await this.clusters.open(call[0]), call[1]];
      if (replicasOf(open.cluster).length === 0 || !(await isLost(open, nodeId))) throw error;
      const { name } = memberOf(open.cluster, nodeId);
      throw new ConditionNotMet(PRIMARY_LOST, `The primary ${name} has become unreachable. A replica can take over in the old version.`, name, true);
    }
  }

  async abandonInPlace(...call: Call): Promise<Told> {
    try {
      const { driver, job } = await begin(this.clusters, call);
      await driver.abandon?.(job);
      return undefined;
    } catch (error) {
      const [open, nodeId] = [await this.clusters.open(call[0]), call[1]];
      if (!(await isLost(open, nodeId))) throw error;
      return { notice: `${memberOf(open.cluster, nodeId).name} is unreachable, and keeps the upgrade's work files until it rejoins or is upgraded.` };
    }
  }

  async commitInPlace(...call: Call): Promise<void> {
    const [context, nodeId, { to: version }] = call;
    await onNode(this.clusters, call, async (driver, job) => {
      // First, or another worker could install the old packages again.
      await this.clusters.ledger.record(context, [{ type: 'NodeVersionChanged', data: { clusterId: context.clusterId, nodeId, version } }]);
      await driver.commit(job);
    });
  }

  async finishInPlace(...call: Call): Promise<Told> {
    const notices = (await onNode(this.clusters, call, async (driver, job) => driver.finish?.(job))) ?? [];
    return notices.length === 0 ? undefined : { notice: presentable(notices.join(' ')) };
  }

  async startUpgradedPrimary(...call: Call): Promise<Told> {
    const [context, nodeId, { from }] = call;
    try {
      await this.commitInPlace(...call);
      const { open, job } = await begin(this.clusters, call);
      await replicated(open).start(job.node, job.credentials, job.signal);
      if (open.cluster.replication === 'sync') await setPrimaryPolicy(this.clusters, context, open, job.node, { required: 0, among: [] });
      return await this.finishInPlace(...call);
    } catch (error) {
      const { cluster, provider } = await this.clusters.open(context);
      if (!(await isGone(provider, nodeId))) throw error;
      const { name } = memberOf(cluster, nodeId);
      const remedy = replicasOf(cluster).length === 0 ? 'Restore a backup.' : `Its replicas still have version ${from}, and one can take over.`;
      throw new ConditionNotMet(SUCCESSOR_GONE, `The machine of ${name} is gone. ${remedy}`, name, true);
    }
  }
}

/** Only a primary is waited for if its machine is lost. */
const onNode = async <R>(clusters: ClusterAccess, call: Call, work: (driver: InPlaceUpgrader, job: InPlaceJob) => Promise<R>): Promise<R> => {
  const [open, nodeId] = [await clusters.open(call[0]), call[1]];
  const attempt = (): Promise<R> => begin(clusters, call).then(({ driver, job }) => work(driver, job));
  return memberOf(open.cluster, nodeId).role === 'primary' ? attempt() : failIfLost(open, nodeId, attempt);
};

const begin = async (clusters: ClusterAccess, [context, nodeId, versions]: Call): Promise<{ open: OpenCluster; driver: InPlaceUpgrader; job: InPlaceJob }> => {
  const open = await clusters.open(context);
  const job = { ...versions, node: await claimedNode(open, nodeId), credentials: await clusters.credentials(context), signal: cancellationSignal() };
  return { open, driver: partOf(open, 'inPlace'), job };
};
