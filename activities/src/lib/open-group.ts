import { groupIdentityReference, MachineUnreachable, type EngineCredentials, type EngineNode, type MemberHealth, type MultiPrimaryEngine } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { engineNode, engineNodes, memberOf, type ClusterAccess, type OpenCluster } from './cluster-access.js';
import { factId } from './cluster-ledger.js';
import { cancellationSignal, onEach, untilContent } from './poll.js';
import { ConditionNotMet } from './failures.js';
import { multiPrimaryFor } from './registries.js';

/** Six times the default failure detection period of Galera and Group Replication (5 s). */
export const VERIFY_LIMITS = { timeoutMs: 30_000, intervalMs: 250 };

/** A cluster whose nodes all take writes, with the driver of its group. */
export interface OpenGroup {
  readonly open: OpenCluster;
  readonly driver: MultiPrimaryEngine;
  readonly credentials: EngineCredentials;
}

/** While the cluster is deployed, its group gets a random name. A running group keeps the one that it began with. */
export const groupOf = async (clusters: ClusterAccess, context: StepContext): Promise<OpenGroup> => {
  const open = await clusters.open(context);
  const [driver, credentials] = [multiPrimaryFor(clusters.drivers, open.cluster.engine), await clusters.credentials(context)];
  if (open.cluster.status !== 'deploying') return { open, driver, credentials };
  // The group name must be a UUID.
  return { open, driver, credentials: { ...credentials, groupIdentity: factId('group', await clusters.secrets.ensure(groupIdentityReference(context.clusterId))) } };
};

interface Seen {
  readonly name: string;
  readonly node: EngineNode | undefined;
  readonly health: MemberHealth;
}

/** Reports a member whose machine is gone or unreachable as unreachable, instead of throwing. */
const look = async ({ open, driver, credentials }: OpenGroup, id: string): Promise<Seen> => {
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

/**
 * The worker cannot tell a dead machine from a network partition, so it asks the group. If a serving majority no longer lists the member,
 * the member cannot have acknowledged any write that the majority lacks.
 */
export const expectLost = (group: OpenGroup, lostId: string, stayingIds: readonly string[]): Promise<void> =>
  untilContent(async () => {
    const [lost, ...staying] = (await Promise.all([lostId, ...stayingIds].map((id) => look(group, id)))) as [Seen, ...Seen[]];
    const { health, name } = lost;
    if (health.reachable && health.hasQuorum) throw new ConditionNotMet('member-serves', `${name} answers and is in its group (${health.detail}): it is not lost.`, name, true);
    return complaintOf(lost, staying);
  }, VERIFY_LIMITS);

const complaintOf = (lost: Seen, staying: readonly Seen[]): ConditionNotMet | undefined => {
  const complaint = (code: string, text: string, node: string): ConditionNotMet => new ConditionNotMet(code, text, node, false);
  const serving = staying.filter(({ health }) => health.reachable && health.writable);
  const total = staying.length + 1;
  if (serving.length * 2 <= total) {
    const said = staying.filter((member) => !serving.includes(member)).map(({ name, health }) => `${name} ${health.reachable ? `takes no writes (${health.detail})` : 'does not answer'}`);
    return complaint('quorum-lost', `Only ${serving.length} of ${total} members take writes: ${said.join(', ')}.`, lost.name);
  }
  const counting = serving.find(({ health }) => health.reachable && health.members.includes(lost.name));
  return counting && complaint('member-still-in-group', `${counting.name} still counts ${lost.name} in the group: it may be serving where only we do not reach it.`, lost.name);
};

/** Updates the member list on the serving members. The list includes every node that has a machine, even if its server is down. */
export const rememberAmong = async (group: OpenGroup, stayingIds: readonly string[]): Promise<void> => {
  const seen = await Promise.all(stayingIds.map((id) => look(group, id)));
  const nodes = seen.flatMap(({ node }) => node ?? []);
  const told = seen.flatMap(({ node, health }) => (node && health.reachable && health.hasQuorum ? [node] : []));
  await onEach(told, (node) => group.driver.rememberMembers(node, nodes, group.credentials));
};

/** The last member in the list gives the copy, so those with wrong data come first while the node joins. */
export const joinAmong = async ({ open, driver, credentials }: OpenGroup, node: EngineNode, memberIds: readonly string[]): Promise<void> => {
  const members = await engineNodes(open, memberIds);
  const wrong = members.filter(({ name }) => memberOf(open.cluster, name).differs !== undefined);
  await driver.joinGroup(node, [...new Set([...wrong, ...members])], credentials, cancellationSignal());
  if (wrong.length > 0) await driver.rememberMembers(node, members, credentials);
};
