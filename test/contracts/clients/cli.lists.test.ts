// Labels, sizes and internal steps in the command line's lists. What programs read stays as it was.
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { CLUSTER } from './cli.sample.js';
import { StubApi } from './cli.stub-api.js';

let api: StubApi;
beforeEach(async () => {
  api = new StubApi();
  await api.open();
});
afterEach(() => api.close());

const LABELLED = { ...CLUSTER, nodeCount: 2, labels: { team: 'checkout', env: 'prod' } };
const TERMINAL = { terminal: true };

it('sets and removes labels, and lists by them', async () => {
  api.on('PUT /v1/clusters/shop/settings', { body: LABELLED });
  api.on('GET /v1/clusters', { body: { items: [LABELLED] } });
  expect((await api.holdfast(['clusters', 'label', 'shop', 'env=prod', '--unset', 'tier'])).out).toContain('env=prod,team=checkout');
  expect(api.seen.at(-1)?.body).toEqual({ labels: { env: 'prod', tier: null } });
  for (const wrong of [[], ['env'], ['env=']]) expect((await api.holdfast(['clusters', 'label', 'shop', ...wrong])).code).toBe(2);
  expect((await api.holdfast(['clusters', 'list', '--label', 'env=prod', '--label', 'team=checkout'], TERMINAL)).out).toMatch(
    /LABELS\n.*env=prod,team=checkout\n/,
  );
  expect(api.seen.at(-1)?.query.get('labels')).toBe('env=prod,team=checkout');
  expect((await api.holdfast(['clusters', 'list'])).out).not.toContain('env=');
  expect(api.seen.at(-1)?.query.has('labels')).toBe(false);
});

it('shows sizes in words to people, and in bytes to programs', async () => {
  api.on('GET /v1/clusters/shop/databases', { body: { items: [{ name: 'app', encoding: 'UTF8', isProtected: true, sizeBytes: 3 * 1024 ** 3 }] } });
  expect((await api.holdfast(['databases', 'list', 'shop', '--sizes'], TERMINAL)).out).toContain('3 GiB');
  expect((await api.holdfast(['databases', 'list', 'shop', '--sizes'])).out).toBe('app\t-\tUTF8\tyes\t3221225472\n');
  expect(api.seen.at(-1)?.query.get('sizes')).toBe('true');
});

it.each([
  [[], true, true],
  [['--internal'], true, false],
  [['--json'], true, false],
  [['--type', 'StepStarted'], true, false],
  [[], false, false],
  [['--no-internal', '--json'], false, true],
])('audit %j, at a terminal %s, hides internal steps: %s', async (words, terminal, hides) => {
  api.on('GET /v1/audit', { body: { items: [] } });
  expect((await api.holdfast(['audit', ...words], { terminal })).code).toBe(0);
  expect(api.seen.map(({ query }) => query.get('exceptType')?.includes('StepStarted') === true)).toEqual([hides]);
});

it('shows all events of an older server, which does not know some internal steps', async () => {
  const refusal = {
    title: 'Invalid',
    code: 'invalid-request',
    errors: [{ field: 'exceptType', code: 'custom', detail: 'There is no event type SourceFollowed.' }],
  };
  api.on('GET /v1/audit', ({ query }) => (query.has('exceptType') ? { status: 400, body: refusal } : { body: { items: [] } }));
  expect(await api.holdfast(['audit'], TERMINAL)).toEqual({ code: 0, out: '', err: 'No events match.\n' });
});
