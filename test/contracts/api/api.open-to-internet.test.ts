// A new cluster on a cloud without an allowlist: what its plan says, and what the command line asks.
import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { afterAll, afterEach, beforeAll, expect, it } from '@jest/globals';
import { run } from '@holdfast/cli';
import { offerWith } from '../../../domain/src/cloud/offer.test-support.js';
import { ApiHarness } from './api.harness.js';

const PUBLIC = '203.0.113.5';
const home = mkdtempSync(join(tmpdir(), 'holdfast-open-'));
let api: ApiHarness;
/** The address from which requests seem to come. */
let from = PUBLIC;

beforeAll(async () => {
  const [offer, regions] = [offerWith(), [{ id: 'fsn1', title: 'fsn1', network: 'eu' }]];
  api = await ApiHarness.open({
    clouds: {
      accounts: {
        list: async () => [{ id: 'a-main', name: 'main', project: 'default', provider: 'hetzner' }],
        open: () => Promise.reject(new Error('A plan asks only the catalogue.')),
      },
      catalogue: { regions: async () => ({ ...offer, regions }), offer: async (_, region) => ({ ...offer, region }) },
    },
  });
  writeFileSync(join(home, 'admin-token'), api.token);
  await api.app.listen(0, '127.0.0.1');
  api.app.getHttpServer().on('connection', (socket: object) => Object.defineProperty(socket, 'remoteAddress', { get: () => from }));
}, 120_000);
afterEach(() => void (from = PUBLIC));
afterAll(async () => {
  await api.close();
  rmSync(home, { recursive: true });
});

/** Deploys from a terminal, or from a script if nothing is typed. Returns the allowlist, or undefined if there is no cluster. */
const deploy = async (typed: string | undefined, ...more: string[]): Promise<{ allow: string[] | undefined; err: string }> => {
  const [name, isTTY] = [`c-${randomUUID().slice(0, 8)}`, typed !== undefined];
  let err = '';
  await run(['clusters', 'deploy', name, '--engine', 'postgresql', '--provider', 'hetzner', '--no-wait', ...more], {
    out: { isTTY, write: () => undefined },
    err: { isTTY, write: (text: string) => void (err += text) },
    in: Object.assign(new PassThrough().end(typed), { isTTY }),
    env: { HOLDFAST_HOME: home, HOLDFAST_API_URL: await api.app.getUrl() },
  });
  return { allow: (await api.get(`/clusters/${name}/allowlist`)).body.allow, err };
};

it.each<[object, boolean]>([
  [{ provider: 'hetzner' }, true],
  [{ provider: 'hetzner', allow: ['0.0.0.0/1', '128.0.0.0/1'] }, true],
  [{ provider: 'hetzner', allow: [PUBLIC] }, false],
  [{ provider: 'local' }, false],
])('the plan of %j says that the internet is admitted: %s', async (choice, isOpen) => {
  const { body } = await api.post('/plans', { operation: 'deploy-cluster', input: { name: 'shop', engine: 'postgresql', version: '18', ...choice } });
  expect(body.plan.warnings.some((warning: string) => warning.includes('internet'))).toBe(isOpen);
});

it('a person at a terminal accepts their own address, types others, or admits everybody', async () => {
  expect(await deploy('\n')).toEqual({ allow: [PUBLIC], err: expect.stringContaining(`[${PUBLIC}]`) });
  expect((await deploy('203.0.113.0/24, 2001:db8::7\n')).allow).toEqual(['203.0.113.0/24', '2001:db8::7']);
  expect(await deploy('any\n')).toEqual({ allow: [], err: expect.stringContaining('Warning: The whole internet') });
  expect(await deploy('')).toEqual({ allow: undefined, err: expect.stringContaining('nothing was deployed') });
});

it.each(['127.0.0.1', '10.1.2.3', '::ffff:192.168.0.9', 'fd00::1'])('the address %s is not proposed, since a cloud never sees it', async (address) => {
  from = address;
  expect(await deploy('\n')).toEqual({ allow: undefined, err: expect.stringContaining('cannot see your public address') });
});

it('a script, --yes and --allow are not asked', async () => {
  const results = [await deploy(undefined), await deploy('', '--yes'), await deploy('', '--json'), await deploy('', '--allow', PUBLIC)];
  expect(results.map(({ allow, err }) => [allow, err.includes('or "any"')])).toEqual([[], [], [], [PUBLIC]].map((allow) => [allow, false]));
});
