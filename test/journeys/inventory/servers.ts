import { randomBytes } from 'node:crypto';
import { clusterStream, foldCluster, LOGINS, secretReference, type ClusterEvent, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import type { TestStack } from '../../support/test-stack.js';
import type { Login } from './inventory.js';

/** A server that takes longer to answer fails the inventory. */
export const ANSWER_MS = 30_000;

export type Account = Omit<Login, 'label'>;

export interface Server {
  readonly host: string;
  readonly port: number;
  readonly isEncrypted: boolean;
  readonly node: ClusterNode;
}

/** The serving nodes of a cluster, and the accounts that open them. */
export interface Servers {
  readonly cluster: ExistingCluster;
  readonly all: readonly Server[];
  /** The first node that takes writes. */
  readonly writer: Server;
  readonly superuser: Account;
  /** Asks the API, which records the access as an event. */
  credentials(login: 'application' | 'administrator'): Promise<Account & { readonly authority?: string }>;
}

export const serversOf = async (stack: TestStack, name: string): Promise<Servers> => {
  const get = async <T>(path: string): Promise<T> => {
    const { status, body } = await stack.api.get(`/clusters/${name}${path}`);
    if (status !== 200) throw new Error(`GET /clusters/${name}${path}: ${status} ${JSON.stringify(body)}`);
    const answer: unknown = body;
    return answer as T;
  };
  const { id } = await get<{ id: string }>('');
  const cluster = foldCluster((await stack.store.readStream(clusterStream(id))) as unknown as ClusterEvent[]);
  if (cluster.status === 'absent') throw new Error(`There is no cluster ${name}.`);
  const all = cluster.nodes.filter((node) => node.status === 'active').map(serverOf);
  const writer = all.find(takesWrites);
  if (!writer) throw new Error(`No active node of ${name} takes writes.`);
  const superuser = { ...LOGINS.superuser, password: await stack.secrets.get(secretReference(id, 'superuser')) };
  return { cluster, all, writer, superuser, credentials: (login) => get(`/credentials?login=${login}`) };
};

const serverOf = (node: ClusterNode): Server => {
  if (node.address === undefined || node.port === undefined) throw new Error(`${node.name} has no address.`);
  return { host: node.address, port: node.port, isEncrypted: node.certificate !== undefined, node };
};

export const takesWrites = ({ node }: Server): boolean => node.role !== 'replica' && node.role !== 'shard-replica';

/** A login with a random password that needs no quoting. */
export const newLogin = (user: string): Login => ({ label: user, user, password: `Pw-${randomBytes(12).toString('hex')}` });

/** Holdfast's own accounts, and those that stand in for `app` and `admin` after a rotation. */
export const isInternalAccount = (name: string): boolean => /^(holdfast($|_)|(app|admin)_alt$)/.test(name);
