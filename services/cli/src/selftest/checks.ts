// A cluster's life. It has two nodes, and at most one more machine exists at a time.
import type { ClusterView, NodeView } from '../client/holdfast-api.js';
import { CliFailure } from '../problem.js';
import { copyOf, removeCluster } from './clean-up.js';
import { crashUntilReplaced } from './crash.js';
import type { Records } from './records.js';
import { REASON, Skipped, type Session } from './session.js';

export type Check = readonly [name: string, run: () => Promise<void>];

const nodeOf = ({ nodes }: ClusterView, role: NodeView['role']): NodeView => {
  const node = nodes.find((each) => each.role === role);
  if (node === undefined) throw new Error(`The cluster has no ${role}.`);
  return node;
};

const backUpAndRestore = async (session: Session, records: Records, cluster: string): Promise<void> => {
  const { api } = session;
  await api.send('POST', `/v1/clusters/${cluster}/backup-repository/default`, { reason: REASON }).catch((error: unknown) => {
    throw error instanceof CliFailure && error.problem.code === 'no-repository' ? new Skipped(error.message) : error;
  });
  await session.operate('POST', `/${cluster}/backups`);
  await session.operate('POST', `/${cluster}/restores`, { name: copyOf(cluster), nodes: 1, noBackups: true });
  await records.expectAll(copyOf(cluster), 'read-write');
  await removeCluster(session, copyOf(cluster));
};

export const checksOf = (session: Session, records: Records, deployment: { readonly name: string }): Check[] => {
  const { name } = deployment;
  /** Afterwards the cluster must be healthy, differ in `aspect`, take a write and have all earlier ones. */
  const change = (title: string, work: (before: ClusterView) => Promise<void>, aspect?: (cluster: ClusterView) => unknown): Check => [
    title,
    async () => {
      const before = await session.healthy(name);
      await work(before);
      const after = await session.healthy(name);
      if (aspect !== undefined && aspect(after) === aspect(before)) throw new Error('The operation succeeded, but the cluster has not changed.');
      await records.add(name);
    },
  ];
  const onReplica = (method: string, verb: string) => (cluster: ClusterView) => {
    const replica = nodeOf(cluster, 'replica');
    return session.operate(method, `/${name}/nodes/${replica.id}${verb}`, { confirm: replica.name });
  };
  const moveEndpoint = async ({ endpoint, nodes }: ClusterView): Promise<void> => {
    const holder = endpoint?.holder;
    if (holder === undefined) throw new Skipped('The endpoint has a machine of its own.');
    await session.operate('POST', `/${name}/move-endpoint`, { to: nodes.find((node) => node.name !== holder)?.name, confirm: name });
  };
  const primary = (cluster: ClusterView): string => nodeOf(cluster, 'primary').id;
  const size = ({ nodes }: ClusterView): number => nodes.length;
  return [
    ['deploy', () => session.operate('POST', '', deployment)],
    ['write and read', () => records.add(name)],
    change('switchover', onReplica('POST', '/promote'), primary),
    change('endpoint move', moveEndpoint, ({ endpoint }) => endpoint?.holder),
    change('add a node', () => session.operate('POST', `/${name}/nodes`), size),
    change('remove a node', onReplica('DELETE', ''), size),
    change('reboot', (cluster) => session.operate('POST', `/${name}/nodes/${nodeOf(cluster, 'replica').id}/reboot`)),
    change('backup and restore', () => backUpAndRestore(session, records, name)),
    change('failover', (cluster) => crashUntilReplaced(session, cluster, nodeOf(cluster, 'primary')), primary),
  ];
};
