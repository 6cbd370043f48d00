import {
  backupInspectionPort, CLIENT_LOGINS, CLUSTER_FOLD, clusterStream, isBackupWork, justBefore, loginOf, makesCluster, nearestMoments, restoreCommandFor, rowsRefusal,
  type ClusterNode, type EngineNode, type ExistingCluster, type InspectionOrder, type Moment, type OperationAcceptedData, type ShownCopy,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { BackupInspectionActivities, StepContext } from '@holdfast/workflows/contracts';
import { chooseNodes, givingUp, tolerating } from './lib/backups/backup-checks.js';
import { closeInspection, inspectorOf } from './lib/backups/backup-inspection.js';
import { accessFor, cleanUpNodes, onNodesInReach, restoreJob, type Ports } from './lib/backups/backup-jobs.js';
import { BACKUPS, BackupWork } from './lib/backups/backup-work.js';
import type { ClusterAccess } from './lib/cluster/cluster-access.js';
import { ConditionNotMet, presentable } from './lib/calls/failures.js';

const FACTS_WITHIN_MS = 60 * 60_000;
const REPEAT_WITHIN_MS = 30_000;
const FACTS_MAX = 1_000;
const OPERATIONS_MAX = 5;
const TEXT_LENGTH_MAX = 400;
const MOMENTS_IN_NOTICE = 3;

const SOURCES: Readonly<Record<ShownCopy['source'], string>> = {
  repository: 'restored from the repository',
  clone: 'rolled forward from a clone on the node',
  previous: 'rolled forward from the previously shown time',
};

/** The read-only copy with which a person finds the time to restore. A cluster has at most one. */
export class BackupInspectionActivitiesOnDriver implements BackupInspectionActivities {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly ports: Ports,
  ) {}

  async inspectBackup(context: StepContext, { backup: backupId, at, forMs }: InspectionOrder): Promise<void> {
    const { cluster } = await this.clusters.openProvider(context);
    const access = accessFor(this.ports, context);
    await access.beginAttempt(context);
    await BackupWork.attempt(access, context, BACKUPS, async (work) => {
      // The copy gets the passwords of the attempt that serves it.
      const { key } = await work.begin(JSON.stringify([backupId, at, ...CLIENT_LOGINS.map((login) => loginOf(cluster, login).reference)]));
      const nodeId = await work.once('choice', async () => {
        if (work.failures === 0) return (await chooseNode(this.ports, cluster, (await access.read()).inspection?.nodeId)).id;
        await cleanUpNodes(access, cluster);
        return (await chooseNode(this.ports, cluster, undefined)).id;
      });
      const [node, port] = [await access.node(cluster, nodeId), backupInspectionPort(specOf(cluster.engine))];
      await expectGuarded(cluster, nodeId, node, port);
      const [inspector, credentials] = [inspectorOf(access, cluster), await access.credentials(cluster)];
      await onNodesInReach(access, cluster, async (other) => other.name !== node.name && inspector.end(other));
      const job = { ...(await restoreJob(access, context, node, { backupId }, 0, work.elapsedMs)), credentials, key, at, port, forMs };
      const shown = await work.onNode(() => inspector.show(job));
      const until = new Date(this.ports.clock.now().getTime() + forMs).toISOString();
      const moments = nearestMoments([...shown.moments.map((moment) => ({ at: new Date(moment.at).toISOString(), what: forFact(moment.what) })), ...(await operationsAround(this.ports, cluster, at))], at, Infinity);
      await this.clusters.ledger.held(context);
      const inspection = { source: shown.source, searched: forFact(shown.searched), moments, backupId, at, nodeId, port, forMs, until };
      // A repeated attempt records nothing new. The machine then keeps the copy a little longer than the fact says.
      await access.record(({ inspection: known }) => {
        const isRecorded = known?.at === at && known.backupId === backupId && known.nodeId === nodeId && known.forMs === forMs && Date.parse(until) - Date.parse(known.until) < REPEAT_WITHIN_MS;
        return isRecorded ? [] : [{ type: 'BackupInspected', data: { inspection } }];
      });
      // Read after the fact: a later rotation finds the inspection, and ends it.
      const after = await access.credentials(await this.clusters.ledger.held(context));
      if (after.application.password !== credentials.application.password || after.administrator?.password !== credentials.administrator?.password) {
        throw new ConditionNotMet(
          'password-changed',
          'A password was changed while the copy was made, or Holdfast no longer has it. Try again, or rotate it with --grace 0.',
          node.name,
          false,
        );
      }
    });
  }

  async describeBackupInspection(context: StepContext): Promise<{ notice: string }> {
    const cluster = await this.clusters.ledger.held(context);
    const { inspection } = await accessFor(this.ports, context).read();
    if (inspection === undefined) return { notice: `No backup of ${cluster.name} is being inspected.` };
    const { at, source, until, moments } = inspection;
    const sentences = [
      `The copy shows ${at} (${SOURCES[source]}), and is removed at ${until}.`,
      ...nearestMoments(moments, at, MOMENTS_IN_NOTICE).map((moment) => `Just before ${moment.what}: --at ${justBefore(moment)}.`),
      `All suggested times: ./holdfast backups show ${cluster.name}.`,
      `To connect: ./holdfast psql ${cluster.name} --inspection backup.`,
      ...(rowsRefusal(specOf(cluster.engine), cluster) ? [] : [`To give only some rows back: ./holdfast rows compare ${cluster.name} --table TABLE.`]),
      `To restore this time: ${restoreCommandFor(cluster, inspection)}`,
    ];
    return { notice: sentences.join(' ') };
  }

  async endBackupInspection(context: StepContext, how?: 'where-possible'): Promise<void> {
    const { cluster } = await this.clusters.openProvider(context);
    const access = accessFor(this.ports, context);
    await access.beginAttempt(context);
    await access.note({ [`work ${BACKUPS}`]: null });
    await cleanUpNodes(access, cluster);
    await onNodesInReach(access, cluster, (node) => inspectorOf(access, cluster).end(node));
    const close = (): Promise<void> => closeInspection(access, cluster);
    await (how === undefined ? givingUp(close) : tolerating(close));
  }
}

const forFact = (fromNode: string): string => presentable(fromNode).slice(0, TEXT_LENGTH_MAX);

/** Stays on the replica that has the copy. After a failure none is given, since that node may be lost. */
const chooseNode = async (ports: Ports, cluster: ExistingCluster, formerId: string | undefined): Promise<ClusterNode> => {
  const former = cluster.nodes.find(({ id, status, role }) => id === formerId && status === 'active' && role !== 'primary');
  // Backups and proofs take the last replica, and need its disk.
  const reversed = { ...cluster, nodes: cluster.nodes.toReversed() };
  return former ?? ((await chooseNodes(ports, reversed, 'sandbox'))[0] as ClusterNode);
};

/** Rules that an earlier version wrote do not cover the port. */
const expectGuarded = async (cluster: ExistingCluster, nodeId: string, { machine, name }: EngineNode, port: number): Promise<void> => {
  if (cluster.allowlist === undefined || (cluster.withFormerRules?.includes(nodeId) !== true && (await machine.firewall?.guards(port)) !== false)) return;
  throw new ConditionNotMet(
    'cannot-inspect',
    `The allowlist is not enforced on port ${port} of ${name}. Apply the same list again with ./holdfast access allow ${cluster.name}, then try again.`,
    name,
    true,
  );
};

/** Operations, such as failovers, that began within an hour of the time. */
const operationsAround = async ({ store }: Ports, { id }: ExistingCluster, time: string): Promise<Moment[]> => {
  const before = await store.readState(clusterStream(id), CLUSTER_FOLD, { at: new Date(Date.parse(time) - FACTS_WITHIN_MS) });
  const facts = await store.readStream(clusterStream(id), { ...(before && { fromVersion: before.last.version + 1 }), limit: FACTS_MAX });
  const accepted = facts.filter(({ type, at }) => type === 'OperationAccepted' && Date.parse(at) <= Date.parse(time) + FACTS_WITHIN_MS);
  const moments = accepted.flatMap(({ at, data }) => {
    const { kind } = data as OperationAcceptedData;
    return isBackupWork(kind) || makesCluster(kind) ? [] : [{ at: new Date(at).toISOString(), what: `operation ${kind}` }];
  });
  return nearestMoments(moments, time, OPERATIONS_MAX);
};
