import { expect } from '@jest/globals';
import type { Client } from 'pg';
import {
  LOGINS,
  operationStream,
  primaryOf,
  replicasOf,
  secretReference,
  type ClusterNode,
  type ExistingCluster,
} from '@holdfast/domain';
import { clientUrl } from './client-url.js';
import { eventually } from './api-client.js';
import { readCluster } from './read-cluster.js';
import { askerOf, type ServerSays, type ServerTarget } from './servers/index.js';
import { onServer } from './servers/postgresql-asker.js';
import type { TestStack } from './test-stack.js';

export { leftovers } from './leftovers.js';
export { readCluster, readClusterById } from './read-cluster.js';
export { stopWriters, writeThroughEndpoint } from './write-through-endpoint.js';

/** Resolves as soon as the journal says that the step has begun. */
export const stepStarted = async (stack: TestStack, operationId: string, step: string, limitMs: number): Promise<void> => {
  const deadline = Date.now() + limitMs;
  while (Date.now() < deadline) {
    const facts = await stack.store.readStream(operationStream(operationId));
    if (facts.some((fact) => fact.type === 'StepStarted' && 'step' in fact.data && fact.data.step === step)) return;
    await new Promise((resolve) => setTimeout(resolve, 2));
  }
  throw new Error(`${operationId} did not begin ${step} within ${limitMs} ms.`);
};

/** A node of a cluster, as those who ask its server need it. */
export const targetOf = async (stack: TestStack, cluster: ExistingCluster, node: ClusterNode): Promise<ServerTarget> => ({
  node,
  members: cluster.nodes,
  superuser: { ...LOGINS.superuser, password: await stack.secrets.get(secretReference(cluster.id, 'superuser')) },
});

/** A session as superuser on one node of PostgreSQL. */
export const onNode = async <T>(stack: TestStack, cluster: ExistingCluster, node: ClusterNode, work: (client: Client) => Promise<T>): Promise<T> =>
  onServer(await targetOf(stack, cluster, node), work);

export type ServerTruth = ServerSays & { readonly name: string };

/** What every server of the cluster says, in the order of its nodes. */
export const askServers = (stack: TestStack, cluster: ExistingCluster): Promise<ServerTruth[]> =>
  Promise.all(cluster.nodes.map(async (node) => ({ name: node.name, ...(await askerOf(cluster.engine).ask(await targetOf(stack, cluster, node))) })));

/** One primary, all others stream from it, as the facts say; nothing is kept for nobody; both addresses lead where they should. */
export const serversSayWhatFactsSay = async (stack: TestStack, name: string): Promise<void> => {
  const cluster = await readCluster(stack, name);
  const primary = primaryOf(cluster);
  const replicas = replicasOf(cluster).map((node) => node.name).sort();
  expect(cluster.nodes.map((node) => node.status)).toEqual(cluster.nodes.map(() => 'active'));
  const expected = cluster.nodes.map((node) => ({
    name: node.name,
    role: node.role,
    feeds: node.id === primary?.id ? replicas : [],
    keptForNobody: [],
  }));
  let last: ServerTruth[] = [];
  await eventually('servers are as the facts say', 60_000, async () => {
    last = await askServers(stack, cluster);
    return JSON.stringify(last) === JSON.stringify(expected) ? true : undefined;
  }).catch(() => undefined); // The comparison below shows the difference.
  expect(last).toEqual(expected);
  await addressesLeadRight(stack, cluster);
};

const addressesLeadRight = async (stack: TestStack, cluster: ExistingCluster): Promise<void> => {
  const { body } = await stack.api.get(`/clusters/${cluster.id}/credentials`);
  const { roleBehind } = askerOf(cluster.engine);
  // The first answer counts: writers are never led to a replica, whatever a busy computer makes of one connection.
  expect(await eventually('the read-write address answers', 60_000, () => roleBehind(clientUrl(body)))).toBe('primary');
  const expected = replicasOf(cluster).length > 0 ? 'replica' : 'primary';
  await eventually('the read-only address answers', 60_000, async () => (await roleBehind(clientUrl(body, 'readOnly'))) === expected || undefined);
};
