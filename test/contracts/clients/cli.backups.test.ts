import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { problem, StubApi } from './cli.stub-api.js';

const AT = '2026-11-21T12:00:00.000Z';
const inspection = { at: AT, until: AT, node: 'shop-2', host: 'localhost', port: 5434, moments: [], searched: 'All.', restoreCommand: 'restore' };
const VIEW = { cluster: { id: 'c', name: 'shop' }, summary: 'some', restorable: [], repositories: [], items: [], inspection };
const SHOP = { name: 'shop', engine: 'postgresql', mode: 'primary-replica' };

let api: StubApi;
beforeEach(async () => {
  api = new StubApi();
  await api.open();
  api.on('GET /v1/clusters/shop/backups', { body: VIEW });
});
afterEach(() => api.close());

it('names rows compare beside the restore of an inspected time, but not in JSON', async () => {
  api.on('GET /v1/clusters/shop', { body: SHOP });
  expect(JSON.parse((await api.holdfast(['backups', 'show', 'shop', '--json'])).out)).toEqual(VIEW);
  expect(api.seen.map(({ path }) => path)).not.toContain('/v1/clusters/shop');
  expect((await api.holdfast(['backups', 'show', 'shop'])).out).toMatch(/^ {2}restore .*\n {2}some rows +\S*holdfast rows compare shop --table TABLE$/m);
});

it.each([
  { body: { ...SHOP, engine: 'valkey' } },
  { body: { ...SHOP, engine: 'mysql', mode: 'multi-primary' } },
  { body: { ...SHOP, standby: {} } },
  { body: { ...SHOP, upgrade: {} } },
  problem(403, 'forbidden', 'No.'),
])('does not name it if the cluster is %j', async (answer) => {
  api.on('GET /v1/clusters/shop', answer);
  const { code, out } = await api.holdfast(['backups', 'show', 'shop']);
  expect([code, out]).toEqual([0, expect.stringContaining('Inspection')]);
  expect(out).not.toContain('rows compare');
});

it('shows the backups, and warns, if the connection for the hint breaks', async () => {
  api.on('GET /v1/clusters/shop', { broken: true });
  const { code, out, err } = await api.holdfast(['backups', 'show', 'shop']);
  expect([code, out, err]).toEqual([0, expect.stringContaining('Inspection'), expect.stringContaining('a hint may be missing')]);
});

it.each([
  [500, 'internal', true],
  [404, 'cluster-not-found', false],
])('warns of the answer %d to the request for the hint only if it is a failure', async (status, name, warns) => {
  api.on('GET /v1/clusters/shop', problem(status, name, 'No.'));
  const { code, err } = await api.holdfast(['backups', 'show', 'shop']);
  expect([code, err.includes('a hint may be missing')]).toEqual([0, warns]);
});
