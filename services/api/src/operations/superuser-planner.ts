// A superuser can run programs on the nodes. Where that reaches other projects, a member's consent to an extension is not enough, just as members get no
// terminal there. Copies inherit extensions, so they are checked too.
import { CLUSTER_FOLD, clusterStream, makesCluster, risksIn, type DeployClusterInput, type ExistingCluster } from '@holdfast/domain';
import { findEngine } from '@holdfast/engines/specs';
import type { ApiDependencies } from '../api-dependencies.js';
import { isDefaultMachineRole, sharedLoginOn, sitesOf } from '../backups/shared-login.js';
import type { OperationPlanner, PlannedOperation } from './accept-operation.js';

type Ports = Pick<ApiDependencies, 'store' | 'secrets' | 'nodes'>;

/** No role has it. */
const OF_INSTALLATION = 'project.manage';

/** Returns a planner that asks for a token of the installation where an extension's superusers would reach beyond their project. */
export const withSuperuserScope = (Planner: typeof OperationPlanner, ports: Ports): typeof OperationPlanner =>
  class extends Planner {
    override async plan(...order: Parameters<OperationPlanner['plan']>): Promise<PlannedOperation> {
      const planned = await super.plan(...order);
      const { cluster, request } = planned;
      const input = request.input as DeployClusterInput;
      const existing = makesCluster(request.kind) || cluster.status === 'absent' ? undefined : cluster;
      const [risky] = risksIn(findEngine((existing ?? input).engine), input.extensions, existing?.extensions);
      const reach = risky && (await (existing ? reachOfSites(ports, existing) : reachOfNew(ports, order[2].project, input)));
      if (risky === undefined || reach === undefined) return planned;
      const why = `It needs an installation token, since ${risky.name} may let its users run programs on the nodes. ${reach}`;
      return { ...planned, needs: { permission: OF_INSTALLATION, why } };
    }
  };

const reachOfProvider = ({ nodes }: Ports, provider: string): string | undefined =>
  nodes.terminals.providers.includes(provider) ? undefined : `This installation allows no shell on provider ${provider}: see HOLDFAST_TERMINALS.`;

/** Standbys get their source's extensions. */
const reachOfSites = async (ports: Ports, cluster: ExistingCluster): Promise<string | undefined> => {
  for (const site of await sitesOf(ports.store, cluster)) {
    const [ofProvider, login] = [reachOfProvider(ports, site.provider), await sharedLoginOn(ports, site)];
    if (ofProvider !== undefined) return ofProvider;
    if (login === 'held') return `Those of ${site.name} may hold a login for backups that other projects use too.`;
    if (login === 'pending') return `Those of ${site.name} may get a login that other projects use too. Try again once its backup repository is set up.`;
  }
  return undefined;
};

/** What a copy's source reaches already does not count, so that members can restore a cluster to which the installation has consented. */
const reachOfNew = async (ports: Ports, project: string, { provider, defaultBackups, source, standby }: DeployClusterInput): Promise<string | undefined> => {
  const originId = source?.clusterId ?? standby?.sourceId;
  const state = originId === undefined ? undefined : (await ports.store.readState(clusterStream(originId), CLUSTER_FOLD))?.state;
  const origin = state?.status === 'absent' ? undefined : state;
  const ofProvider = origin?.provider === provider ? undefined : reachOfProvider(ports, provider);
  if (ofProvider !== undefined || defaultBackups?.outcome !== 'scheduled') return ofProvider;
  const isShared = defaultBackups.scope === 'installation' || (await isDefaultMachineRole(ports, project));
  if (!isShared || (origin !== undefined && (await sharedLoginOn(ports, origin)) === 'held')) return undefined;
  return 'They would get a login for backups that other projects use too. Or give the project a default with its own login: ./holdfast backups set-default.';
};
