// Whom a stored secret belongs to, according to the events.
import {
  authorityReference,
  CLOUD_ACCOUNTS_FOLD,
  CLOUD_ACCOUNTS_STREAM_PREFIX,
  CLUSTER_FOLD,
  clusterStream,
  hostStream,
  secretReference,
  SHOWN_LOGINS,
  type EventStore,
} from '@holdfast/domain';

export const INSTALLATION = 'installation';

export interface Owner {
  readonly label: string;
  readonly name?: string;
  readonly project?: string | undefined;
  readonly isGone?: boolean;
  /** Of a standby: the name of its source. */
  readonly source?: string | undefined;
  /** For the present password of each rotated login, the reference that its first one had. */
  readonly roles?: ReadonlyMap<string, string>;
  /** A CA that is being replaced. Its secret is rewritten meanwhile, which says nothing about its age. `since` is absent for a cluster's first CA. */
  readonly formerAuthority?: { readonly reference: string; readonly since: Date | undefined };
}

/** `prefix` is the first two parts of a reference. Uses the id if the owner has no event yet. */
export const ownerOf = async (store: EventStore, prefix: string): Promise<Owner> => {
  const [kind = '', id = ''] = prefix.split('/');
  if (kind === 'host') return hostOf(store, id);
  if (kind === 'cloud-account') return accountOf(store, id);
  return ['cluster', 'backup', 'cloud'].includes(kind) ? clusterOf(store, id) : { label: INSTALLATION };
};

const hostOf = async (store: EventStore, id: string): Promise<Owner> => {
  const { address = id }: { address?: string } = (await store.readStream(hostStream(id), { limit: 1 }))[0]?.data ?? {};
  return { label: `host ${address}`, name: id };
};

const accountOf = async (store: EventStore, id: string): Promise<Owner> => {
  for (const stream of await store.listStreams(CLOUD_ACCOUNTS_STREAM_PREFIX)) {
    const account = (await store.readState(stream, CLOUD_ACCOUNTS_FOLD))?.state.find((each) => each.id === id);
    if (account !== undefined) return { label: `cloud account ${account.name}`, name: account.name, project: account.project };
  }
  return { label: `cloud account ${id}`, isGone: true };
};

const clusterOf = async (store: EventStore, id: string): Promise<Owner> => {
  const cluster = (await store.readState(clusterStream(id), CLUSTER_FOLD))?.state;
  if (cluster === undefined || cluster.status === 'absent') return { label: `cluster ${id}`, isGone: true };
  const roles = new Map(SHOWN_LOGINS.map((login) => [cluster.logins?.[login]?.reference ?? '', secretReference(id, login)]));
  const { name, project, status, standby } = cluster;
  const owner = { label: `cluster ${name}`, name, project, isGone: status === 'deleted', source: standby?.sourceName, roles };
  if (cluster.nextAuthority === undefined) return owner;
  const replaced = (await store.readStream(clusterStream(id))).findLast(({ type }) => type === 'AuthorityReplaced');
  return { ...owner, formerAuthority: { reference: authorityReference(id), since: replaced && new Date(replaced.at) } };
};
