import { execFileSync } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { secretReference, servingPrimaryOf } from '@holdfast/domain';
import { startWriter } from '../../services/cli/src/demo/write-gap.js';
import { clientUrl } from '../support/client-url.js';
import { localProviderOf } from '../chaos/crashes.js';
import { eventually } from '../support/api-client.js';
import { connectTo } from '../support/pooled-clients.js';
import { rowsOnNodes } from '../support/rows-on-nodes.js';
import { onNode, readCluster, serversSayWhatFactsSay } from '../support/truth.js';
import { TestStack } from '../support/test-stack.js';

describe('add-node on real servers', () => {
  let stack: TestStack;
  let written = 0;

  beforeAll(async () => {
    stack = await TestStack.start();
    await stack.deploy('grows', { nodes: 1, mode: 'single' });
  }, 240_000);
  afterAll(() => stack.stop(), 120_000);

  const startTime = async (): Promise<string> => {
    const cluster = await readCluster(stack, 'grows');
    const primary = cluster.nodes.find((node) => node.role === 'primary');
    if (primary === undefined) throw new Error('There is no primary.');
    return onNode(stack, cluster, primary, async (client) => String((await client.query<{ at: Date }>('select pg_postmaster_start_time() as at')).rows[0]?.at.toISOString()));
  };

  it('grows from a single node under a writing client, and the primary is not restarted', async () => {
    const before = await startTime();
    const { body } = await stack.api.get('/clusters/grows/credentials');
    const writer = await startWriter({ url: clientUrl(body) });
    await stack.succeeded(await stack.api.accepted('POST', '/clusters/grows/nodes', {}));
    await stack.succeeded(await stack.api.accepted('POST', '/clusters/grows/nodes', {}));
    const report = await writer.stop();
    expect(report).toMatchObject({ brokenCount: 0, missingIds: [] });
    written = report.acknowledgedCount;
    expect(await startTime()).toBe(before);
    await serversSayWhatFactsSay(stack, 'grows');
    const cluster = await readCluster(stack, 'grows');
    expect(cluster.nodes.map(({ version }) => version)).toEqual(['18', '18', '18']);
    expect(cluster.nodes.map(({ name }) => name)).toEqual(['grows-1', 'grows-2', 'grows-3']);
    expect(cluster).toMatchObject({ mode: 'primary-replica', nodes: [{ role: 'primary' }, { role: 'replica' }, { role: 'replica' }] });
  }, 240_000);

  it('has what was written before on the new node', async () => {
    const cluster = await readCluster(stack, 'grows');
    expect(written).toBeGreaterThan(10);
    expect(await rowsOnNodes(stack, cluster, 'holdfast_write_gap', written)).toEqual([written, written, written]);
  }, 120_000);

  it('leaves a logical slot alone that has the name of the new node’s slot', async () => {
    const cluster = await readCluster(stack, 'grows');
    const ask = (sql: string): Promise<unknown[]> =>
      onNode(stack, cluster, servingPrimaryOf(cluster), async (client) => (await client.query<object>(sql)).rows);
    await ask(`select pg_create_logical_replication_slot('grows_4', 'pgoutput')`);
    const operation = await stack.api.accepted('POST', '/clusters/grows/nodes', {});
    await eventually('the step says why it waits', 120_000, async () => {
      expect(JSON.stringify((await stack.api.get(`/operations/${operation}`)).body)).toMatch(/grows_4.*logical/);
      return true;
    });
    await stack.api.post(`/operations/${operation}/cancel`);
    expect(await stack.ended(operation, 120_000)).toBe('cancelled');
    expect(await ask(`select slot_type from pg_replication_slots where slot_name = 'grows_4'`)).toEqual([{ slot_type: 'logical' }]);
    await ask(`select pg_drop_replication_slot('grows_4')`);
  }, 240_000);

  it('shows the last error of a step while it runs, and goes on when the missing password is back', async () => {
    const reference = secretReference((await readCluster(stack, 'grows')).id, 'replication');
    const password = await stack.secrets.get(reference);
    await stack.secrets.destroy(reference);
    const operation = await stack.api.accepted('POST', '/clusters/grows/nodes', {});
    await eventually('the doctor tells it', 120_000, async () => {
      expect((await stack.cli('doctor')).stdout).toMatch(new RegExp(`${operation} .*is retrying .*${reference}`));
      return true;
    });
    const step = expect.objectContaining({ status: 'running', problem: expect.objectContaining({ code: 'password-missing' }) });
    expect((await stack.api.get(`/operations/${operation}`)).body).toMatchObject({ state: 'running', steps: expect.arrayContaining([step]) });
    expect((await stack.cli('operations', 'show', operation)).stdout).toContain(reference);
    await stack.secrets.put(reference, password);
    await stack.succeeded(operation);
    // The number of the node that was undone is not used again.
    expect((await readCluster(stack, 'grows')).nodes.at(-1)?.name).toBe('grows-5');
  }, 400_000);

  it('drains a new node only when its reader has left', async () => {
    const reader = await connectTo(clientUrl((await stack.api.get('/clusters/grows/credentials')).body, 'readOnly'));
    const address = async (): Promise<unknown> => (await reader.query<{ host: string }>('select host(inet_server_addr())')).rows[0]?.host;
    const at = await address();
    const node = (await readCluster(stack, 'grows')).nodes.find((each) => each.address === at);
    const drain = await stack.api.accepted('POST', `/clusters/grows/nodes/${node?.name}/drain`, { graceMs: 600_000 });
    await eventually('it gets no new readers', 60_000, async () => (await readCluster(stack, 'grows')).endpoint?.readOnlyNodeIds.includes(String(node?.id)) === false || undefined);
    // Time for a drain that does not wait to cut the reader off.
    await delay(2_000);
    expect([await address(), (await readCluster(stack, 'grows')).busyWith?.operationId]).toEqual([at, drain]);
    await reader.end();
    await stack.succeeded(drain);
  }, 120_000);

  it('leads clients of the direct address to a new node that became the primary, verified and without the endpoint', async () => {
    const url = (await stack.cli('clusters', 'connect', 'grows', '--direct')).stdout.trim();
    expect(url).toContain('sslmode=verify-full');
    const { nodes, endpoint } = await readCluster(stack, 'grows');
    const node = nodes.findLast(({ drained }) => drained !== true);
    await stack.succeeded(await stack.api.accepted('POST', `/clusters/grows/nodes/${node?.name}/promote`, { confirm: node?.name }));
    const provider = localProviderOf(stack);
    await provider.destroy(String(endpoint?.machineId));
    const { binDirectory } = await (await provider.get(String(node?.id))).ensureSoftware('postgresql', '18');
    expect(execFileSync(`${binDirectory}/psql`, ['-Atc', 'select host(inet_server_addr()), pg_is_in_recovery()', url], { encoding: 'utf8', timeout: 60_000 })).toBe(`${node?.address}|f\n`);
  }, 240_000);
});
