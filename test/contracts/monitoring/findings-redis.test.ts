// Provokes each finding on real servers. HOLDFAST_TEST_REDIS chooses the server: valkey-9 (the default), redis-7.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { MIB, type EngineNode } from '@holdfast/domain';
import { holdsSoon } from '../../support/holds-soon.js';
import { deployEmpty, join } from '../engines/engine.harness.js';
import { ask, connectTo, REDIS_CREDENTIALS, redisHarness } from '../engines/redis/engine-redis.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../machines/machine.local-harness.js';
import { FindingsScene } from './findings.scene.js';

jest.setTimeout(180_000);

const [flavour, version] = (process.env['HOLDFAST_TEST_REDIS'] ?? 'valkey-9').split('-') as ['valkey' | 'redis', string];
let scene: FindingsScene;
let local: LocalHarness;
let primary: EngineNode;

const script = (text: string) => ask(primary, ['EVAL', text, '0']);
const connect = () => connectTo({ host: primary.machine.address, port: primary.port }, REDIS_CREDENTIALS.superuser);

beforeAll(async () => {
  [scene, local] = await Promise.all([FindingsScene.open(flavour, version), localHarness()]);
  const harness = redisHarness(flavour, version, (name, port) => local.provider.create(request([port], name)), local.destroy);
  ({ primary } = await deployEmpty({ ...harness, createNode: () => harness.createNode(scene.names[0]) }, 'findings', 0));
  const replica = await harness.createNode(scene.names[1]);
  await join(harness, replica, primary);
  scene.servers = [primary, replica];
});
afterAll(() => Promise.all([local.destroy(), scene.api.close()]));

it('finds a big key in any database, a bounded number of keys at a time, and shows its name only to those who may see data', async () => {
  await script(`for n = 1, 5000 do redis.call('SET', 'small:' .. n, n) end`);
  await script(`redis.call('SELECT', 3) redis.call('SETRANGE', 'private "\\0\\255', ${11 * MIB}, 'x')`);
  expect([await scene.found('big-key'), scene.unchecked]).toEqual([[], [expect.stringMatching(/first scan has measured 2\d{3} keys/)]]);
  const key = String.raw`"private \"\x00\xff"`;
  expect(await scene.soon('big-key', 1)).toMatchObject([{ node: primary.name, database: '3', text: key, statement: `MEMORY USAGE ${key}` }]);
  expect([scene.unchecked, await scene.withoutData()]).toEqual([[], expect.not.stringContaining('private')]);
  await script(`redis.call('SELECT', 3) redis.call('UNLINK', 'private "\\0\\255')`);
  expect(await scene.found('big-key')).toEqual([]);
});

it('finds slow commands, but none whose arguments can hold a password, and says when the slow log is off', async () => {
  await ask(primary, ['CONFIG', 'SET', 'slowlog-log-slower-than', '0']);
  await ask(primary, ['KEYS', 'private*']);
  await ask(primary, ['CONFIG', 'SET', 'slowlog-log-slower-than', '10000']);
  const found = await scene.found('slow-command', { commandMs: 0 });
  expect(found).toContainEqual(expect.objectContaining({ title: 'KEYS is slow', text: 'KEYS "private*"', advice: 'Use SCAN instead.' }));
  expect([JSON.stringify(found), await scene.withoutData()]).toEqual([expect.not.stringMatching(/AUTH|HELLO|CONFIG/), expect.not.stringContaining('private')]);
  await ask(primary, ['SLOWLOG', 'RESET']);
  await script(`local function now() local t = redis.call('TIME') return t[1] + t[2] / 1e6 end local stop = now() + 0.06 while now() < stop do end`);
  expect(await scene.found('slow-command')).toContainEqual(expect.objectContaining({ title: 'EVAL is slow' }));
  await ask(primary, ['CONFIG', 'SET', 'slowlog-log-slower-than', '-1']);
  await scene.check();
  expect(scene.unchecked).toEqual([expect.stringContaining('The slow log is off')]);
});

it('finds connections running out', async () => {
  await ask(primary, ['CONFIG', 'SET', 'maxclients', '20']);
  const clients = await Promise.all(Array.from({ length: 15 }, connect));
  expect(await scene.found('connections')).toMatchObject([{ node: primary.name, evidence: expect.stringMatching(/^1\d of 20 /) }]);
  for (const client of clients) client.close();
});

it('counts evictions, also through a reset of the statistics', async () => {
  expect(await scene.found('evictions')).toEqual([]);
  await ask(primary, ['CONFIG', 'SET', 'maxmemory-policy', 'allkeys-random', 'maxmemory', '1']);
  await holdsSoon(async () => expect(await ask(primary, ['DBSIZE'])).toBe(0));
  const evicted = [{ evidence: expect.stringMatching(/evicted 5,000 keys.*allkeys-random/) }];
  const found = await scene.found('evictions');
  expect(found).toMatchObject(evicted);
  // The server is full, so that policy would stop its writes at once.
  expect(String(found[0].command)).not.toContain('noeviction');
  await ask(primary, ['CONFIG', 'RESETSTAT']);
  expect(await scene.found('evictions')).toMatchObject(evicted);
});
