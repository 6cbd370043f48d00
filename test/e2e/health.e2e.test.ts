import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { primaryOf, type ClusterNode } from '@holdfast/domain';
import { eventually } from '../support/api-client.js';
import { loseMachine } from '../support/lose-machine.js';
import { SseReader } from '../support/sse-reader.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';

const SEEN_MS = 60_000;

describe('the health of a cluster', () => {
  let stack: TestStack;

  beforeAll(async () => {
    stack = await TestStack.start();
    await stack.deploy('guarded', { nodes: 2 });
    await stack.api.request('PUT', '/clusters/guarded/settings', { autoFailover: false });
  }, 240_000);
  afterAll(() => stack.stop(), 120_000);

  const healthIs = (state: string): Promise<true> =>
    eventually(`the cluster is ${state}`, SEEN_MS, async () => ((await stack.api.get('/clusters/guarded')).body['health']?.['state'] === state ? true : undefined));

  it('is told by the API, the event stream, the command line and the doctor when the machine of its primary dies, also without Temporal', async () => {
    await healthIs('healthy');
    await stack.stopPart('temporal');
    const primary = primaryOf(await readCluster(stack, 'guarded')) as ClusterNode;
    const events = await SseReader.open(`${stack.api.url}/v1/events?types=NodeUnhealthy`, { authorization: `Bearer ${readFileSync(stack.configuration.tokenFile, 'utf8').trim()}` });
    await loseMachine(stack, primary, 'local');
    let told: { readonly condition?: string } = {};
    while (told.condition !== 'unreachable') told = JSON.parse(String((await events.take(1))[0]?.data)).data;
    await events.close();
    expect(told).toMatchObject({ name: primary.name, evidence: expect.stringContaining(primary.name), since: expect.any(String) });
    await healthIs('degraded');
    const { body } = await stack.api.get('/clusters/guarded/nodes');
    const nodes = body['items'] as unknown as { name: string; health: object }[];
    expect(nodes.find(({ name }) => name === primary.name)?.health).toMatchObject({ condition: 'unreachable', evidence: expect.stringContaining(primary.name), since: expect.any(String) });
    expect((await stack.cli('clusters', 'list')).stdout).toMatch(/guarded\s.*degraded/);
    expect((await stack.cli('clusters', 'show', 'guarded')).stdout).toMatch(new RegExp(`Health +degraded since .*: Clients cannot write. ${primary.name}: `));
    await stack.startPart('temporal');
    const doctor = await stack.cli('doctor');
    expect(doctor.stdout).toMatch(/cluster guarded\s.*degraded since/);
    expect(doctor.exitCode).toBe(1);
  }, 240_000);

  it('is unknown while no worker runs', async () => {
    await stack.stopPart('worker');
    await healthIs('unknown');
    await stack.startPart('worker');
    await healthIs('degraded');
  }, 240_000);
});
