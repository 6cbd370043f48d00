import { tmpdir } from 'node:os';
import { readConfiguration, type Configuration } from '@holdfast/infra/configuration';
import { storeUrlOf, type MemberConfiguration } from '@holdfast/infra/member';
import { expect, it } from '@jest/globals';
import { memberEnvironment } from './environment.js';

const member = { name: 'member-1', members: [{ name: 'member-1', address: '127.0.0.1' }], storePassword: 'password' } as unknown as MemberConfiguration;
const read = (environment: Record<string, string>): Configuration => readConfiguration(memberEnvironment({ ...member, environment }), tmpdir());

it("uses the member's store and Temporal, whatever a single host had", () => {
  const found = read({ HOLDFAST_DATABASE_URL: 'embedded', HOLDFAST_PARTS: 'api', HOLDFAST_API_HOST: '0.0.0.0', TEMPORAL_ADDRESS: '', TEMPORAL_TLS: 'false' });
  expect(found).toMatchObject({ eventStoreUrl: storeUrlOf(member), parts: ['api', 'worker', 'projector'], api: { host: '127.0.0.1' } });
  expect(found.temporal).toMatchObject({ address: '127.0.0.1:741', encrypt: false });
  expect(found.temporal.variables).not.toHaveProperty('TEMPORAL_TLS');
});

it("keeps the user's Temporal, encrypts for it, and does not show it the member's certificate", () => {
  const { temporal } = read({ TEMPORAL_ADDRESS: 'localhost:7233', TEMPORAL_API_KEY: 'key' });
  expect(temporal).toEqual({ address: 'localhost:7233', namespace: 'default', encrypt: true, versioning: false, variables: { TEMPORAL_API_KEY: 'key' } });
});

it("keeps the user's KurrentDB or PostgreSQL", () => {
  const [kurrent, own] = ['esdb://localhost:2113', 'postgresql://localhost/own'];
  expect(read({ HOLDFAST_EVENT_STORE_URL: kurrent })).toMatchObject({ eventStoreUrl: kurrent, databaseUrl: storeUrlOf(member) });
  expect(read({ HOLDFAST_EVENT_STORE_URL: own })).toMatchObject({ eventStoreUrl: own, databaseUrl: own });
  expect(read({ HOLDFAST_DATABASE_URL: own })).toMatchObject({ eventStoreUrl: own, databaseUrl: own });
});

it.each([
  ['', ['ssh', 'hetzner', 'digitalocean', 'aws']],
  [' , ', ['ssh', 'hetzner', 'digitalocean', 'aws']],
  ['docker,ssh', ['ssh']],
  ['aws, local', ['aws']],
  ['local,docker', []],
  ['none', []],
])('offers neither local nor docker, and nothing that HOLDFAST_PROVIDERS=%j leaves out', (setting, offered) => {
  expect(read({ HOLDFAST_PROVIDERS: setting }).providers).toEqual(offered);
});
