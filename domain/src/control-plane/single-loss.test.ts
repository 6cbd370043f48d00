import { expect, it } from '@jest/globals';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { deployed, fleetOf, placed } from '../what-if/what-if.test-support.js';
import { membersBeside, onThreeServers } from './members.test-support.js';
import { risksOfCluster, risksOfMembers, type LossRisk } from './single-loss.js';

const sound: ExistingCluster = { ...onThreeServers(), replication: 'sync' };

const inWords = (risks: LossRisk[]): string => risks.map(({ severity, detail, advice }) => `${severity}: ${detail} ${advice}`).join('\n');

it.each<[string, object, RegExp]>([
  ['three healthy nodes in one zone', {}, /^$/],
  ['stopped servers', { status: 'stopped' }, /^$/],
  ['one computer', { workerHost: 'laptop' }, /^outage: Without the computer laptop: [^\n]*$/],
  ['one synchronous replica', { nodes: sound.nodes.slice(0, 2) }, /^outage: Without the server s2: Commits wait.*nodes add/],
  ['a node’s address', { endpointOnNodes: {} }, /^outage: .*Its address changes/],
  ['peers', { ...deployed({ engine: 'kafka', mode: 'multi-primary' }), endpoint: undefined }, /^caveat: [^\n]*copies[^\n]*$/],
])('a cluster with %s', (_, changes, expected) => {
  const subject = placed({ ...sound, ...changes }, {}, 'aaa');
  expect(inWords(risksOfCluster(fleetOf(subject), subject))).toMatch(expected);
});

it.each<[number, number[], RegExp]>([
  [3, [], /^$/],
  [1, [], /^caveat: .*the primary of .*moves to 10\.0\.0\.3/],
  [2, [3], /^caveat: .*the address of .*No healthy member.*\noutage: .*10\.0\.0\.3/],
])('a control plane that member %i leads, without %j', (leader, lost, expected) => {
  expect(inWords(risksOfMembers(membersBeside(sound, leader, ...lost)))).toMatch(expected);
});
