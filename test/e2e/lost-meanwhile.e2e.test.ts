import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { primaryOf, replicasOf, type ClusterNode } from '@holdfast/domain';
import { eventually } from '../support/api-client.js';
import { loseMachine } from '../support/lose-machine.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster, stepStarted, writeThroughEndpoint } from '../support/truth.js';

const BACK_MS = 180_000;

describe('a primary that is lost while an operation changes its cluster', () => {
  let stack: TestStack;
  beforeAll(async () => {
    stack = await TestStack.start();
  }, 180_000);
  afterAll(() => stack.stop(), 120_000);

  it.each([
    ['promote-node', 'reserve-replicas', (name: string, replica: ClusterNode) => stack.api.accepted('POST', `/clusters/${name}/nodes/${replica.name}/promote`, { confirm: replica.name })],
    ['add-node', 'clone-data', (name: string) => stack.api.accepted('POST', `/clusters/${name}/nodes`, {})],
  ])('by %s, in %s: the operation ends, a replica takes over, and nobody had to come', async (kind, step, begin) => {
    const name = `meanwhile-${kind}`;
    await stack.deploy(name, { replication: 'sync' });
    const cluster = await readCluster(stack, name);
    const old = primaryOf(cluster) as ClusterNode;
    const writer = await writeThroughEndpoint(stack, name);
    await writer.nextAcknowledged(60_000);
    const operation = await begin(name, replicasOf(cluster)[0] as ClusterNode);
    await stepStarted(stack, operation, step, 120_000);
    await loseMachine(stack, old, 'local');
    // By itself, or cancelled for the failover.
    expect(['failed', 'cancelled']).toContain(await stack.ended(operation, BACK_MS));
    const failover = await eventually('a failover begins', BACK_MS, async () => {
      const { items } = (await stack.api.get(`/operations?cluster=${name}`)).body as unknown as { items: { id: string; kind: string }[] };
      return items.find((each) => each.kind === 'fail-over-cluster')?.id;
    });
    await stack.succeeded(failover);
    await writer.nextAcknowledged(60_000);
    const report = await writer.stop();
    expect(report.missingIds).toEqual([]);
    console.log(`${kind}, lost in ${step}: longest gap ${report.longestGapMs} ms.`);
    await stack.succeeded(await stack.api.accepted('DELETE', `/clusters/${name}`, { confirm: name, noBackup: true }));
  }, 400_000);
});
