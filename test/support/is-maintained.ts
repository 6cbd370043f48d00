import { once } from 'node:events';
import { connect } from 'node:net';
import { expect } from '@jest/globals';
import { clusterStream, healthStream, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import { clusterIsAsFactsSay, writeTo } from './mode-truth.js';
import { readCluster } from './truth.js';
import type { TestStack } from './test-stack.js';

/** The node that clients write to first: a primary, the primary of the first shard, or the first member. */
const writtenTo = ({ nodes }: ExistingCluster): ClusterNode => {
  const found = nodes.find(({ role, drained }) => role === 'primary' || role === 'shard-primary' || (role === 'member' && drained !== true));
  if (found === undefined) throw new Error('Nobody takes writes.');
  return found;
};

/**
 * Under a client that writes and loses nothing, the node that it writes to is drained and put back, and the machine of the next one restarted. Then the
 * whole cluster is stopped, which no watcher minds, and started with all that it had.
 */
export const isMaintained = async (stack: TestStack, name: string): Promise<void> => {
  const succeeds = async (path: string, body: object = {}): Promise<void> => stack.succeeded(await stack.api.accepted('POST', `/clusters/${name}${path}`, body));
  const writer = await writeTo(stack, name);
  const drained = writtenTo(await readCluster(stack, name));
  await succeeds(`/nodes/${drained.name}/drain`, { graceMs: 0 });
  const between = await readCluster(stack, name);
  expect(between.nodes.find(({ id }) => id === drained.id)).toMatchObject({ drained: true });
  expect(writtenTo(between).id).not.toBe(drained.id);
  expect([between.endpoint?.readWriteNodeId, ...(between.endpoint?.readOnlyNodeIds ?? [])]).not.toContain(drained.id);
  await succeeds(`/nodes/${drained.name}/undrain`);
  await succeeds(`/nodes/${writtenTo(await readCluster(stack, name)).name}/reboot`);
  await writer.nextAcknowledged(60_000);
  await clusterIsAsFactsSay(stack, name);

  const { id, endpoint, nodes } = await readCluster(stack, name);
  await succeeds('/stop', { confirm: name });
  const facts = async (): Promise<string[]> => (await Promise.all([clusterStream(id), healthStream(id)].map((stream) => stack.store.readStream(stream)))).flat().map(({ type }) => type);
  const before = await facts();
  if (endpoint !== undefined) expect(await refusalOf(endpoint.address, endpoint.readWritePort)).toBe('ECONNREFUSED');
  // All servers are down for longer than any of them may be in a cluster that runs.
  for (const part of ['worker', 'api'] as const) {
    await stack.stopPart(part);
    await stack.startPart(part);
  }
  await new Promise((resolve) => setTimeout(resolve, WATCHED_MS));
  expect(await facts()).toEqual(before);
  const { body } = await stack.api.get(`/clusters/${name}`);
  expect([body['status'], body['health']]).toEqual(['stopped', undefined]);
  expect((await stack.api.request('POST', `/clusters/${name}/repair`, {})).body).toMatchObject({ code: 'cluster-stopped' });
  if (nodes[0]?.certificate !== undefined) await renewsCertificates(stack, name);
  await succeeds('/start');
  await clusterIsAsFactsSay(stack, name);
  await writer.nextAcknowledged(60_000);
  const report = await writer.stop();
  expect(report.missingIds).toEqual([]);
  expect(report.acknowledgedCount).toBeGreaterThan(10);
};

const refusalOf = async (host: string, port: number): Promise<string | undefined> => {
  const socket = connect({ host, port });
  try {
    const [error] = (await once(socket, 'close', { signal: AbortSignal.timeout(10_000) }).catch((problem: unknown) => [problem])) as [NodeJS.ErrnoException];
    return error.code;
  } finally {
    socket.destroy();
  }
};

/** A failover begins within seconds, and a fault is told at once. */
const WATCHED_MS = 5_000;

/** Every node has a certificate, and a newer one afterwards. Returns the operation's id. */
export const renewsCertificates = async (stack: TestStack, name: string): Promise<string> => {
  const issued = async (): Promise<number[]> => (await readCluster(stack, name)).nodes.map(({ certificate }) => Date.parse(certificate?.issuedAt ?? ''));
  const before = await issued();
  const operationId = await stack.api.accepted('POST', `/clusters/${name}/renew-certificates`, {});
  await stack.succeeded(operationId);
  expect(Math.min(...(await issued()))).toBeGreaterThan(Math.max(...before));
  return operationId;
};
