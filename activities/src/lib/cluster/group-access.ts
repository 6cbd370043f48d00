import {
  groupIdentityReference,
  MachineUnreachable,
  type EngineCredentials,
  type EngineNode,
  type MemberHealth,
  type MultiPrimaryEngine,
} from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { engineNode, engineNodes, memberOf, type ClusterAccess, type OpenCluster } from './cluster-access.js';
import { factId } from './cluster-ledger.js';
import { serverAs } from './engine-drivers.js';
import { cancellationSignal, onEach } from '../calls/poll.js';

/** A cluster whose nodes all take writes, with the driver of its group. */
export interface OpenGroup {
  readonly open: OpenCluster;
  readonly driver: MultiPrimaryEngine;
  readonly credentials: EngineCredentials;
}

/** While the cluster is deployed, its group gets a random name. A running group keeps the one that it began with. */
export const groupOf = async (clusters: ClusterAccess, context: StepContext): Promise<OpenGroup> => {
  const open = await clusters.open(context);
  const [driver, credentials] = [serverAs(open, 'group'), await clusters.credentials(context)];
  if (open.cluster.status !== 'deploying') return { open, driver, credentials };
  // The group name must be a UUID.
  return {
    open,
    driver,
    credentials: { ...credentials, groupIdentity: factId('group', await clusters.secrets.ensure(groupIdentityReference(context.clusterId))) },
  };
};

export interface SeenMember {
  readonly name: string;
  readonly node: EngineNode | undefined;
  readonly health: MemberHealth;
}

/** Reports a member whose machine is gone or unreachable as unreachable, instead of throwing. */
export const lookAtMember = async ({ open, driver, credentials }: OpenGroup, id: string): Promise<SeenMember> => {
  const { name } = memberOf(open.cluster, id);
  let node: EngineNode | undefined;
  try {
    node = await engineNode(open, id);
    return { name, node, health: await driver.memberHealth(node, credentials) };
  } catch (error) {
    if (!(error instanceof MachineUnreachable)) throw error;
    return { name, node, health: { reachable: false, problem: error.message } };
  }
};

/** Updates the member list on the serving members. The list includes every node that has a machine, even if its server is down. */
export const rememberAmong = async (group: OpenGroup, stayingIds: readonly string[]): Promise<void> => {
  const seen = await Promise.all(stayingIds.map((id) => lookAtMember(group, id)));
  const nodes = seen.flatMap(({ node }) => node ?? []);
  const told = seen.flatMap(({ node, health }) => (node && health.reachable && health.hasQuorum ? [node] : []));
  await onEach(told, (node) => group.driver.rememberMembers(node, nodes, group.credentials));
};

/** The last member in the list gives the copy, so those with wrong data come first while the node joins. */
export const joinAmong = async (
  { open, driver, credentials }: OpenGroup,
  node: EngineNode,
  memberIds: readonly string[],
  signal = cancellationSignal(),
): Promise<void> => {
  const members = await engineNodes(open, memberIds);
  const wrong = members.filter(({ name }) => memberOf(open.cluster, name).differs !== undefined);
  await driver.joinGroup(node, [...new Set([...wrong, ...members])], credentials, signal);
  if (wrong.length > 0) await driver.rememberMembers(node, members, credentials);
};
