// What no server at hand can show of replicas.
import type { PeerAddress, Peers } from '@holdfast/domain';
import { withoutReplication } from './backups/schema.js';
import { membersConfiguration } from './configuration.js';
import { healthOf, type OwnState } from './health.js';

const memberOf = (number: number): PeerAddress => {
  const addresses = { bind: `10.1.0.${number}`, peers: `10.0.0.${number}`, clients: `203.0.113.${number}` };
  return { name: `n-${number}`, number, port: 8443, machine: { address: addresses.clients, addresses } };
};

it('gives a joining replica no queries and no election, and names members by their addresses for peers', () => {
  const peers = { mode: 'multi-primary', members: [memberOf(2), memberOf(4)], unreachable: [memberOf(1)], credentials: { replication: { password: 'p' } } };
  expect(membersConfiguration(peers as unknown as Peers, memberOf(4))).toMatchObject({
    remote_servers: { default: { shard: { replica: [{ host: '10.0.0.1' }, { host: '10.0.0.2' }] } } },
    keeper_server: { raft_configuration: { server: [1, 2, 4].map((id) => ({ id, hostname: `10.0.0.${id}`, start_as_follower: id === 4 })) } },
  });
});

it.each<[OwnState['replicas'], number, string]>([
  [[0, 0], 3, 'complete'],
  [[0, 0], 2, 'degraded'],
  [[0, 300], 3, 'degraded'],
  [[0, 0], 1, 'unavailable'],
  [[1, 0], 3, 'unavailable'],
])('judges the tables %j with %i of 3 replicas as %s', (replicas, up, data) => {
  expect(healthOf({ version: '26', members: 3, shards: 1, isLeader: 0, parts: 0, unsent: 0, replicas }, up).data).toBe(data);
});

it.each([
  ["ReplicatedMergeTree('/t/{uuid}', '{replica}')", 'MergeTree()'],
  [String.raw`ReplicatedReplacingMergeTree('/it\'s', '{replica}', version)`, 'ReplacingMergeTree(version)'],
])('restores %s without Keeper', (engine, plain) => {
  expect(withoutReplication(`CREATE TABLE t (id UInt8) ENGINE = ${engine} ORDER BY id`)).toBe(
    `CREATE TABLE IF NOT EXISTS t (id UInt8) ENGINE = ${plain} ORDER BY id`,
  );
});

it('takes no quoted name for the engine’s clause', () => {
  const table = "t (`ENGINE = ReplicatedMergeTree('a', 'b')` UInt8, `it's` UInt8 COMMENT '`')";
  expect(withoutReplication(`CREATE TABLE ${table} ENGINE = Log`)).toBeUndefined();
  expect(withoutReplication(`CREATE TABLE ${table} ENGINE = ReplicatedMergeTree('a', 'b')`)).toBe(`CREATE TABLE IF NOT EXISTS ${table} ENGINE = MergeTree()`);
});
