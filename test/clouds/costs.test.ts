// From a cloud's own answers to the price of a plan. test/contracts/api/api.costs.test.ts has the rules.
import { afterEach, expect, it } from '@jest/globals';
import { ApiHarness } from '../contracts/api/api.harness.js';
import { startTestCloud } from './server/index.js';
import type { TestCloud } from './server/types.js';

let cloud: TestCloud;
let api: ApiHarness;

afterEach(async () => {
  await Promise.all([cloud.stop(), api.close()]);
});

it.each([
  ['hetzner', 'EUR', undefined],
  ['digitalocean', 'USD', undefined],
  ['aws', 'USD', '1TB'],
] as const)(
  'a deployment on %s is priced in %s, and accepted from the cache',
  async (provider, currency, disk) => {
    cloud = await startTestCloud(provider, { machines: 'records' });
    api = await ApiHarness.open({}, cloud);
    expect(await api.post('/cloud-accounts', { name: 'main', provider, credentials: cloud.front.credentials.first })).toMatchObject({ status: 201 });
    const input = { name: 'shop', engine: 'postgresql', nodes: 3, provider, region: cloud.front.example.region, plan: 'MEDIUM-2C-4G', disk };
    const { body } = await api.post('/plans', { operation: 'deploy-cluster', input });
    expect(body).toMatchObject({ plan: { cost: { currency }, machines: Array(3).fill({ cpuCount: 2, ...(disk && { diskBytes: 1024 ** 4 }) }) } });
    const { perMonthMicros } = body.plan.cost.total;
    expect(perMonthMicros).toBeGreaterThan(0);
    expect(body.plan.costChange.perMonthMicroUsd).toBe(currency === 'USD' ? perMonthMicros : 0);
    const calls = cloud.calls.length;
    expect((await api.post('/clusters', { ...input, planHash: body.planHash })).status).toBe(202);
    expect(cloud.calls).toHaveLength(calls);
  },
  300_000,
);
