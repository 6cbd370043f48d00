import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { StubApi } from './cli.stub-api.js';

let api: StubApi;
beforeEach(async () => {
  api = new StubApi();
  await api.open();
});
afterEach(() => api.close());

const forecast = {
  id: 'c',
  name: 'shop',
  writes: 'pause',
  pauseMs: 3_200,
  dataLoss: 'recent-writes',
  needsPerson: false,
  detail: 'A replica\u001b[2J takes over.',
};
const LOSS = { kind: 'zone', name: 'Rack-2', holdfast: 'moves', clusters: [forecast] };

it('says what a loss would mean, as text', async () => {
  api.on('GET /v1/what-if', { body: LOSS });
  const { out } = await api.holdfast(['what-if', 'Zone', 'Rack-2']);
  expect(out).toMatch(/^Without the zone Rack-2 \(Holdfast moves.*\n {2}shop: writes pause for about 4 s; can lose recent writes; needs nobody\n {4}A replica/);
  expect(out).not.toContain('\u001b');
  expect(String(api.seen.at(-1)?.query)).toBe('kind=zone&name=Rack-2');
});

it('lists the single points without arguments', async () => {
  const body = { items: [LOSS], clustersChecked: 3 };
  api.on('GET /v1/single-points', { body });
  expect((await api.holdfast(['what-if'])).out).toMatch(/^Without the zone[^]*Single points of failure: 1\. Clusters checked: 3\.\n$/);
  expect(JSON.parse((await api.holdfast(['what-if', '--json'])).out)).toEqual(body);
});

it.each([['shop-1'], ['server'], ['holdfast now']])('refuses what-if %s with an example', async (words) => {
  expect(await api.holdfast(['what-if', ...words.split(' ')])).toMatchObject({ code: 2, err: expect.stringContaining('holdfast what-if server') });
});
