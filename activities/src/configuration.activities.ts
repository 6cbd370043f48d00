import { loginOf, type Configured, type EngineCredentials, type EngineNode, type LoginWithOwnPassword, type NodeSettings, type ReplicatedEngine, type ServerParameters } from '@holdfast/domain';
import type { EngineActivities, StepContext } from '@holdfast/workflows/contracts';
import { claimedNode, type ClusterAccess, type OpenCluster } from './lib/cluster-access.js';
import { multiPrimaryFor, shardedFor } from './lib/registries.js';
import { toApplicationFailure } from './lib/failures.js';

/** What servers are set to, and who may use them. */
export class ConfigurationActivities implements Pick<EngineActivities, 'configureNode' | 'activatePasswords' | 'restoreParameters'> {
  constructor(private readonly clusters: ClusterAccess) {}

  async configureNode(context: StepContext, nodeId: string, settings: NodeSettings): Promise<Configured> {
    return configure(this.clusters, context, nodeId, settings);
  }

  async activatePasswords(context: StepContext, logins: readonly LoginWithOwnPassword[]): Promise<void> {
    const cluster = await this.clusters.ledger.held(context);
    for (const login of logins) await this.clusters.secrets.activateNext(loginOf(cluster, login).reference);
  }

  /** One at a time: a name that the node refuses was never set, and has nothing to be taken back. */
  async restoreParameters(context: StepContext, nodeId: string, former: ServerParameters): Promise<void> {
    for (const [name, value] of Object.entries(former)) {
      try {
        await configure(this.clusters, context, nodeId, { parameters: { [name]: value } });
      } catch (error) {
        if (value !== null || toApplicationFailure(error).type !== 'parameter-refused') throw error;
      }
    }
  }
}

const configure = async (clusters: ClusterAccess, context: StepContext, nodeId: string, settings: NodeSettings): Promise<Configured> => {
  const open = await clusters.open(context);
  const node = await claimedNode(open, nodeId);
  const credentials = await withNextPasswords(clusters, context, open, settings.resetPasswords);
  return driverOf(clusters, open).configure(node, { ...settings, parameters: { ...open.cluster.parameters, ...settings.parameters } }, credentials);
};

/** The former password may be what somebody else knows: who gets a new one gets the next, which is the same for each node. */
const withNextPasswords = async (clusters: ClusterAccess, context: StepContext, { cluster }: OpenCluster, logins: readonly LoginWithOwnPassword[] = []): Promise<EngineCredentials> => {
  const current = await clusters.credentials(context, { makesAdministrator: true });
  const next = async <T extends object>(login: LoginWithOwnPassword, known: T): Promise<T> =>
    logins.includes(login) ? { ...known, password: await clusters.secrets.prepareNext(loginOf(cluster, login).reference) } : known;
  const { application, administrator } = current;
  return { ...current, application: await next('application', application), ...(administrator === undefined ? {} : { administrator: await next('administrator', administrator) }) };
};

/** For a node that joined or came back: what people have set meanwhile is no data, so replication does not bring it. */
export const adoptParameters = async (clusters: ClusterAccess, open: OpenCluster, node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const { parameters } = open.cluster;
  if (parameters !== undefined) await driverOf(clusters, open).configure(node, { parameters }, credentials);
};

const driverOf = ({ drivers }: ClusterAccess, { cluster, engine }: OpenCluster): Pick<ReplicatedEngine, 'configure'> => {
  if (cluster.mode === 'sharded') return shardedFor(drivers, cluster.engine);
  return cluster.mode === 'multi-primary' ? multiPrimaryFor(drivers, cluster.engine) : engine;
};
