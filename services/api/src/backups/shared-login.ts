// All projects in the installation's default repository share its login, with which backups can be deleted. So do all that use the machines' own role.
// No member gets a shell on a node that holds such a login, or on one of its other sites: those share the superuser's password.
import {
  CLUSTER_FOLD,
  clusterStream,
  credentialsStream,
  isDefaultPending,
  projectOfCluster,
  readBackups,
  readDefaultRepository,
  repositoryLoginReference,
  risksIn,
  SecretNotFound,
  type DeployClusterInput,
  type EventStore,
  type ExistingCluster,
  type RepositoryLogin,
  type Secrets,
} from '@holdfast/domain';
import { findEngine } from '@holdfast/engines/specs';
import { addExtensions } from '@holdfast/workflows/operations';
import type { RequestContext } from '../http/requests.js';
import { Problem } from '../problems/problem.js';

type Store = Pick<EventStore, 'readState' | 'readStream'>;

interface Ports {
  readonly store: Store;
  readonly secrets: Pick<Secrets, 'get'>;
}

const PAGE = 1_000;

/** Throws if a member asks for a shell on nodes that hold a shared login, have held it, or may be about to get it. */
export const refuseShellWithSharedLogin = async (ports: Ports, { token }: RequestContext, cluster: ExistingCluster): Promise<void> => {
  if (token.role === undefined) return;
  for (const site of await sitesOf(ports.store, cluster)) await refuseShellOn(ports, site);
};

const refuseShellOn = async (ports: Ports, cluster: ExistingCluster): Promise<void> => {
  const { name } = cluster;
  const login = await sharedLoginOn(ports, cluster);
  if (login === 'held') {
    throw new Problem(
      403,
      'forbidden',
      `The nodes of ${name} may hold the login of the installation’s default repository or the machines’ own role, which other projects use too, ` +
        'so a terminal needs an installation token. ' +
        'Clusters that are deployed after the project has a default repository with a login of its own are not affected.',
    );
  }
  if (login === 'pending') {
    throw new Problem(403, 'forbidden', `A terminal on ${name} is possible once its backup repository is set up. See ./holdfast backups show ${name}.`);
  }
};

/** `pending`: the cluster's default repository is not set up yet, and may turn out to be a shared one. */
export const sharedLoginOn = async (ports: Ports, cluster: ExistingCluster): Promise<'held' | 'pending' | undefined> => {
  const { defaultBackups } = cluster;
  // Read first: the default may be set up between the two checks.
  const isPending = isDefaultPending(cluster, await readBackups(ports.store, cluster.id));
  const wasDeployedThere = defaultBackups?.outcome === 'scheduled' && defaultBackups.scope === 'installation';
  if (wasDeployedThere || (await hasHadSharedLogin(ports, cluster.id)) || (await wasRestoredWithSharedLogin(ports, cluster))) return 'held';
  return isPending && (await mayDefaultBeShared(ports, cluster)) ? 'pending' : undefined;
};

const hasHadSharedLogin = async (ports: Ports, clusterId: string): Promise<boolean> => {
  const backups = await readBackups(ports.store, clusterId);
  if (backups.hasHadSharedLogin === true) return true;
  // The facts of earlier releases do not mention a role.
  return (await Promise.all(backups.repositories.map(({ id }) => isMachineRole(ports, repositoryLoginReference(clusterId, id))))).includes(true);
};

/** The installation's default takes the place of the project's if that is removed meanwhile. */
const mayDefaultBeShared = async (ports: Ports, cluster: ExistingCluster): Promise<boolean> =>
  (await readDefaultRepository(ports.store, undefined)) !== undefined || isDefaultMachineRole(ports, projectOfCluster(cluster));

export const isDefaultMachineRole = async (ports: Ports, project: string): Promise<boolean> => {
  const reference = (await readDefaultRepository(ports.store, project))?.loginReference;
  return reference !== undefined && isMachineRole(ports, reference);
};

const isMachineRole = async ({ secrets }: Ports, reference: string): Promise<boolean> => {
  try {
    return (JSON.parse(await secrets.get(reference)) as RepositoryLogin).machineRole === true;
  } catch (error) {
    // The logins of a deleted cluster are destroyed with its backups.
    if (error instanceof SecretNotFound) return false;
    throw error;
  }
};

/** The operation that makes a cluster is its second event. */
const creationOf = async (store: Store, id: string): Promise<DeployClusterInput | undefined> => {
  const [, accepted] = await store.readStream(clusterStream(id), { limit: 2 });
  return (accepted?.data as { readonly input?: DeployClusterInput } | undefined)?.input;
};

/** A restore gives the new nodes the login of its source's repository. */
const wasRestoredWithSharedLogin = async (ports: Ports, { id }: ExistingCluster): Promise<boolean> => {
  const { source } = { ...(await creationOf(ports.store, id)) };
  return source !== undefined && hasHadSharedLogin(ports, source.clusterId);
};

/** The cluster, its source and their standbys. A standby that was detached still counts its first source. */
export const sitesOf = async (store: Store, { id }: { readonly id: string }): Promise<ExistingCluster[]> => {
  const [ids, sites] = [new Set([id]), [] as ExistingCluster[]];
  for (const each of ids) {
    const site = (await store.readState(clusterStream(each), CLUSTER_FOLD))?.state;
    if (site === undefined || site.status === 'absent') continue;
    sites.push(site);
    const sources = [site.standby, (await creationOf(store, each))?.standby].flatMap((standby) => standby?.sourceId ?? []);
    for (const linked of [...sources, ...(site.standbys ?? []).map((standby) => standby.id)]) ids.add(linked);
  }
  return sites;
};

/** Throws if a member would bring a shared login to nodes on which there has been a shell. That may have left a program behind. */
export const refuseSharedLoginAfterShell = async (store: Store, { token }: RequestContext, cluster: { readonly id: string }): Promise<void> => {
  if (token.role === undefined) return;
  for (const site of await sitesOf(store, cluster)) {
    const shell = await shellOn(store, site);
    if (shell === undefined) continue;
    throw new Problem(
      403,
      'forbidden',
      `${shell}, and other projects use the login of its default repository too, ` +
        'so this needs an installation token. Or give the project a default with a login of its own: ./holdfast backups set-default.',
    );
  }
};

/** The same for a new standby that would be backed up to the installation's default. */
export const refuseStandbyAfterShell = async (store: Store, context: RequestContext, input: object): Promise<void> => {
  const { standby, defaultBackups } = input as Partial<DeployClusterInput>;
  if (standby === undefined || defaultBackups?.outcome !== 'scheduled' || defaultBackups.scope !== 'installation') return;
  await refuseSharedLoginAfterShell(store, context, { id: standby.sourceId });
};

/** Says how members may have run programs on the cluster's nodes. */
const shellOn = async (store: Store, { id, name, engine, extensions, busyWith }: ExistingCluster): Promise<string | undefined> => {
  const [risky] = risksIn(findEngine(engine), extensions);
  if (risky !== undefined) return `The extension ${risky.name} may let the users of ${name} become superusers`;
  if (busyWith?.kind === addExtensions.name) return `Extensions that are being added to ${name} may let its users become superusers`;
  return (await hasHadShell(store, id)) ? `A terminal has been opened on ${name}` : undefined;
};

const hasHadShell = async (store: Store, clusterId: string): Promise<boolean> => {
  for (let fromVersion = 0; ; fromVersion += PAGE) {
    const events = await store.readStream(credentialsStream(clusterId), { fromVersion, limit: PAGE });
    if (events.some(({ type }) => type === 'TerminalOpened')) return true;
    if (events.length < PAGE) return false;
  }
};
