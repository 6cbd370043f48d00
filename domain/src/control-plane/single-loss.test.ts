import { expect, it } from '@jest/globals';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import type { NodeReading } from '../health/node-reading.js';
import { idOf, membersBeside, onThreeServers } from './members.test-support.js';
import { risksOfCluster, risksOfMembers, type LossRisk } from './single-loss.js';

const NOW = new Date('2027-01-01T00:00:00Z');
const sound: ExistingCluster = { ...onThreeServers(), replication: 'sync' };
const SEEDS = { endpoint: undefined, endpointOnNodes: undefined };
const SHARDS = { ...SEEDS, engine: 'valkey', mode: 'sharded' };

const inWords = (risks: LossRisk[]): string => risks.map(({ severity, detail, advice }) => `${severity}: ${detail} ${advice}`).join('\n');
const readings = (lost: number[]): NodeReading[] =>
  [1, 2, 3].map((at) => ({ nodeId: idOf(at), condition: lost.includes(at) ? 'unreachable' : 'healthy', evidence: '', since: NOW.toISOString() }));

it.each<[string, object, number[], RegExp]>([
  ['three healthy nodes', {}, [], /^$/],
  ['a DNS name', { endpointOnNodes: { dnsName: 'db.example.org' } }, [], /^$/],
  ['stopped servers', { status: 'stopped' }, [1, 2, 3], /^$/],
  ['one asynchronous replica', { replication: 'async' }, [3], /^$/],
  ['one computer', { workerHost: 'laptop' }, [], /^outage: .*one computer/],
  ['one node', { nodes: sound.nodes.slice(0, 1) }, [], /^outage: .*one node/],
  ['a lost primary', {}, [1], /^outage: .*primary is not healthy/],
  ['lost replicas', {}, [2, 3], /^outage: No replica.*clusters show/],
  ['replicas that are never promoted', { nodes: sound.nodes.map((node) => ({ ...node, priority: 'never' })) }, [], /^outage: No replica/],
  ['replicas that lack commits', { hasSoleCopy: true }, [], /^outage: No replica/],
  ['one synchronous replica', { nodes: sound.nodes.slice(0, 2) }, [], /^outage: Its commits wait.*nodes add/],
  ['no automatic failover', { autoFailover: false }, [], /^outage: Automatic failover is off/],
  ['no lease', { endpoint: { ...sound.endpoint, leasedNodeId: undefined } }, [], /^outage: .*no lease/],
  ['an endpoint’s machine', { endpoint: { ...sound.endpoint, machineId: 'endpoint' } }, [], /^outage: Its endpoint has one machine/],
  ['a node’s address', { endpointOnNodes: {} }, [], /^outage: Its address/],
  ['a whole group', { engine: 'mariadb', mode: 'multi-primary' }, [], /^$/],
  ['two of a group of three', { engine: 'mariadb', mode: 'multi-primary' }, [3], /^outage: .*no majority/],
  ['replicas in each shard', SHARDS, [3], /^$/],
  ['a lone node in a shard', SHARDS, [2, 3], /^outage: A shard/],
  ['peers', { ...SEEDS, engine: 'kafka', mode: 'multi-primary' }, [], /^caveat: .*copies/],
  ['a shard on each peer', { ...SEEDS, engine: 'clickhouse', mode: 'sharded' }, [], /^outage: Each node/],
])('a cluster with %s', (_, changes, lost, expected) => {
  expect(inWords(risksOfCluster({ ...sound, ...changes }, { nodes: readings(lost) }, NOW))).toMatch(expected);
});

it('a cluster that nobody watches does not fail over', () => {
  expect(inWords(risksOfCluster(sound, { nodes: readings([]), lostAt: NOW.toISOString() }, NOW))).toMatch(/^outage: No worker/);
});

it.each<[number, number[], RegExp]>([
  [3, [], /^$/],
  [1, [], /^caveat: .*the primary of .*moves to 10\.0\.0\.3/],
  [2, [3], /^caveat: .*the address of .*No healthy member.*\noutage: .*10\.0\.0\.3/],
])('a control plane that member %i leads, without %j', (leader, lost, expected) => {
  expect(inWords(risksOfMembers(membersBeside(sound, leader, ...lost)))).toMatch(expected);
});
