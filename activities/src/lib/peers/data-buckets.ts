// A node's folder in its cluster's bucket is treated like its disk:
// checked before the machine is made, attached with the software, and emptied with the machine.
import {
  backupSecretPrefix,
  DELETION,
  inputReference,
  needsBucket,
  policiesInForce,
  projectOfCluster,
  PROPOSALS_FOLD,
  proposalsStream,
  RepositoryFailed,
  SecretNotFound,
  type BackupRepositories,
  type BackupRepository,
  type DeployClusterInput,
  type EventStore,
  type NodeBucket,
  type RepositoryLocation,
} from '@holdfast/domain';
import { findEngine } from '@holdfast/engines/specs';
import type { StepContext } from '@holdfast/workflows/contracts';
import { engineNode, nodesInReach, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';
import { ConditionNotMet } from '../calls/failures.js';

interface DataBucket {
  readonly location: RepositoryLocation;
  readonly login: Pick<NodeBucket, 'accessKeyId' | 'secretAccessKey'>;
}

/** It lasts as long as the cluster's backups, so that a deleted cluster can be restored. */
export const dataBucketReference = (clusterId: string): string => `${backupSecretPrefix(clusterId)}data-bucket`;

const NODES = 'nodes/';
const folderOf = (clusterId: string): string => `data-${clusterId}`;

const partOf = ({ location: { url, endpoint, region = 'us-east-1' }, login }: DataBucket, clusterId: string, nodeId: string): NodeBucket => {
  const parts = [endpoint ?? `https://s3.${region}.amazonaws.com`, url.slice('s3://'.length), folderOf(clusterId), NODES, nodeId];
  return { url: parts.map((part) => part.replace(/\/?$/, '/')).join(''), region, ...login };
};

/** Every method does nothing for an engine without a bucket. */
export class DataBuckets {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly backups: { readonly repositories: BackupRepositories },
    private readonly store: Pick<EventStore, 'readState' | 'now'>,
  ) {}

  /** Tests and stores the bucket or the key that the operation names, or else the bucket of its source. */
  async adopt(context: StepContext, { cluster }: Pick<OpenCluster, 'cluster'>): Promise<void> {
    if (!needsBucket(findEngine(cluster.engine))) return;
    const { ledger, secrets } = this.clusters;
    const input = ((await ledger.accepted(context))?.input ?? {}) as Partial<DeployClusterInput>;
    const { bucket: url, bucketEndpoint: endpoint, bucketRegion: region, bucketKeyId: accessKeyId, source } = input;
    const own = await this.find(cluster.id);
    if (own !== undefined && accessKeyId === undefined) return;
    const known = own ?? (source && (await this.find(source.clusterId)));
    const location = url === undefined ? known?.location : { kind: 's3' as const, url, ...(endpoint && { endpoint }), ...(region && { region }) };
    const secret = inputReference(cluster.id, context.operationId, 'bucketSecret');
    const login = accessKeyId === undefined ? known?.login : { accessKeyId, secretAccessKey: (await secrets.get(secret)).trim() };
    if (location === undefined || login === undefined) {
      throw new ConditionNotMet(
        'bucket-required',
        `Holdfast knows no bucket for ${cluster.name}. Restore with --bucket, --bucket-key-id and --bucket-secret-file.`,
        undefined,
        true,
      );
    }
    try {
      await (await this.open({ location, login }, cluster.id)).check();
      const isCopy = source !== undefined && source.isUndeletion !== true && accessKeyId !== undefined;
      if (isCopy && known !== undefined && (await this.requiresConfinement(cluster))) await this.expectNoAccess({ ...known, login }, source.clusterId);
    } catch (error) {
      if (!(error instanceof RepositoryFailed)) throw error;
      throw new ConditionNotMet('bucket-unusable', `The bucket for the data of ${cluster.name} cannot be used. ${error.message}`, undefined, true);
    }
    await secrets.put(dataBucketReference(cluster.id), JSON.stringify({ location, login } satisfies DataBucket));
  }

  /** For a node that has not started yet. */
  async attach(open: OpenCluster, nodeId: string): Promise<void> {
    const { id } = open.cluster;
    await open.engine.useBucket?.(await engineNode(open, nodeId), partOf(await this.get(id), id, nodeId));
  }

  /** Gives the reachable ones of these nodes the present key. */
  async renewKey(context: StepContext, open: OpenCluster, nodeIds: readonly string[]): Promise<void> {
    const [{ id }, { useBucket }] = [open.cluster, open.engine];
    if (useBucket === undefined) return;
    await this.adopt(context, open);
    const [bucket, credentials] = [await this.get(id), await this.clusters.credentials(context)];
    for (const nodeId of nodeIds) for (const node of await nodesInReach(open, [nodeId])) await useBucket(node, partOf(bucket, id, nodeId), credentials);
  }

  /** For a node whose machine is destroyed. A deletion also removes the folders of nodes that were given up as lost. */
  async empty({ cluster }: Pick<OpenCluster, 'cluster'>, nodeId: string): Promise<void> {
    const bucket = needsBucket(findEngine(cluster.engine)) ? await this.find(cluster.id) : undefined;
    if (bucket !== undefined) await (await this.open(bucket, cluster.id)).purge(cluster.busyWith?.kind === DELETION ? NODES : `${NODES}${nodeId}/`);
  }

  private async requiresConfinement(cluster: OpenCluster['cluster']): Promise<boolean> {
    const known = await this.store.readState(proposalsStream(projectOfCluster(cluster)), PROPOSALS_FOLD);
    return known !== undefined && policiesInForce(known.state, await this.store.now()).includes('require-confined-nodes');
  }

  /** Another key may have the same rights, or be the source's again. */
  private async expectNoAccess(bucket: DataBucket, sourceId: string): Promise<void> {
    const folder = await this.open(bucket, sourceId);
    const isAllowed = (attempt: Promise<unknown>): Promise<boolean> =>
      attempt.then(
        () => true,
        (error: unknown) => {
          if (!(error instanceof RepositoryFailed) || !['repository-refused', 'repository-missing'].includes(error.code)) throw error;
          return false;
        },
      );
    // No object has this name.
    const allowed = await Promise.all([folder.listPage(NODES, { skip: [], limit: 1 }), folder.remove([`${NODES}none`])].map(isAllowed));
    if (!allowed.includes(true)) return;
    const problem = `The project has the policy require-confined-nodes, and the copy's key reaches the source's data in ${bucket.location.url}.`;
    throw new ConditionNotMet('policy-violated', `${problem} Give the copy its own prefix, and a key for that prefix only.`, undefined, true);
  }

  /** Only the test object is encrypted with the key. */
  private async open(bucket: DataBucket, clusterId: string): Promise<BackupRepository> {
    return this.backups.repositories.open({ ...bucket, clusterId: folderOf(clusterId), key: await this.backups.repositories.generateKey() });
  }

  private async get(clusterId: string): Promise<DataBucket> {
    return JSON.parse(await this.clusters.secrets.get(dataBucketReference(clusterId))) as DataBucket;
  }

  private find(clusterId: string): Promise<DataBucket | undefined> {
    return this.get(clusterId).catch((error: unknown) => {
      if (!(error instanceof SecretNotFound)) throw error;
      return undefined;
    });
  }
}
