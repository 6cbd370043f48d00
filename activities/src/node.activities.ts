import { CommandFailed, SoftwareNotAvailable, type EngineCredentials, type EngineNode } from '@holdfast/domain';
import type { EngineActivities, StepContext } from '@holdfast/workflows/contracts';
import type { Certifier } from './certificate.activities.js';
import { isLost } from './lib/lost-node.js';
import { Refused, toApplicationFailure } from './lib/failures.js';
import { multiPrimaryFor, shardedFor } from './lib/registries.js';
import { engineNode, hasServed, isGone, memberOf, type OpenCluster, type ClusterAccess } from './lib/cluster-access.js';

/** A stop in good order writes all that is in memory; meanwhile nobody waits for the node. */
const STOP_TIMEOUT_MS = 120_000;

/** One server: installed, started, stopped. */
export class NodeActivities implements Pick<EngineActivities, 'installEngine' | 'startPrimary' | 'stopNode' | 'startNode'> {
  private readonly clusters: ClusterAccess;

  constructor(private readonly certifier: Certifier) {
    this.clusters = certifier.clusters;
  }

  async installEngine(context: StepContext, nodeId: string): Promise<void> {
    const open = await this.clusters.open(context);
    const node = await engineNode(open, nodeId);
    await nodeDriver(this.clusters, open).install(node);
    await node.machine.leases?.install().catch((error: unknown) => {
      // The cluster works without leases, and is told so once this node needs them.
      if (!(error instanceof CommandFailed) && !(error instanceof SoftwareNotAvailable)) throw error;
    });
    // An earlier try may have given it one. In a cluster of a version before 0.2, the others could not check it yet: they get theirs together.
    const others = open.cluster.nodes.filter(hasServed);
    const areCertified = memberOf(open.cluster, nodeId).certificate === undefined && others.every(({ certificate }) => certificate !== undefined);
    const certificate = areCertified ? await this.certifier.certify(open, nodeId, { refuseClear: others.every((other) => other.certificate?.onlyEncrypted === true) }) : null;
    const about = { clusterId: context.clusterId, nodeId };
    await this.clusters.ledger.record(context, [...(certificate === null ? [] : [{ type: 'NodeCertified' as const, data: { ...about, ...certificate } }]), { type: 'NodeConfigured', data: about }]);
  }

  async startPrimary(context: StepContext, nodeId: string): Promise<void> {
    const open = await this.clusters.open(context);
    await open.engine.startAsPrimary(await engineNode(open, nodeId), await this.clusters.credentials(context));
    await this.clusters.ledger.record(context, [{ type: 'PrimaryStarted', data: { clusterId: context.clusterId, nodeId } }]);
  }

  /** A node that never served has nothing to stop, and one whose machine is gone neither. */
  async stopNode(context: StepContext, nodeId: string, how?: 'unless-lost'): Promise<void> {
    const open = await this.clusters.open(context);
    if (!hasServed(memberOf(open.cluster, nodeId)) || (await isGone(open.provider, nodeId))) return;
    const credentials = await this.clusters.credentials(context);
    await passingOver(open, nodeId, how, async () => nodeDriver(this.clusters, open).stop(await engineNode(open, nodeId), credentials, STOP_TIMEOUT_MS));
  }

  async startNode(context: StepContext, nodeId: string, how?: 'unless-lost'): Promise<void> {
    const open = await this.clusters.open(context);
    if (!hasServed(memberOf(open.cluster, nodeId))) return;
    const credentials = await this.clusters.credentials(context);
    await passingOver(open, nodeId, how, async () => nodeDriver(this.clusters, open).start(await engineNode(open, nodeId), credentials));
  }
}

const passingOver = async (open: OpenCluster, nodeId: string, how: 'unless-lost' | undefined, work: () => Promise<void>): Promise<void> => {
  try {
    await work();
  } catch (error) {
    if (how === undefined || (toApplicationFailure(error).type !== 'server-did-not-start' && !(await isLost(open, nodeId)))) throw error;
  }
};

/** What every engine can do with one node, whatever the mode. */
interface NodeDriver {
  install(node: EngineNode): Promise<void>;
  stop(node: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void>;
  start(node: EngineNode, credentials: EngineCredentials): Promise<void>;
}

const nodeDriver = ({ drivers }: ClusterAccess, { cluster, engine }: OpenCluster): NodeDriver => {
  switch (cluster.mode) {
    case 'multi-primary': {
      const group = multiPrimaryFor(drivers, cluster.engine);
      return {
        install: (node) => group.install(node),
        stop: (...stop) => group.stop(...stop),
        // A member alone could begin a second group.
        start: () => Promise.reject(new Refused({ code: 'started-as-group', detail: 'The members of a group are started together.' })),
      };
    }
    case 'sharded':
      return shardedFor(drivers, cluster.engine);
    default:
      return { install: (node) => engine.install(node), stop: (...stop) => engine.stopCleanly(...stop), start: (...start) => engine.start(...start) };
  }
};
