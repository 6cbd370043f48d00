import { expect, it } from '@jest/globals';
import { specOf } from '@holdfast/engines/specs';
import type { ClusterShape } from '../cluster/cluster.shape.js';
import { onThreeServers } from '../control-plane/members.test-support.js';
import { addedSinglePoints } from './added-single-points.js';
import { deployed, NOW, SOUND, withNodes } from './what-if.test-support.js';

const firstOf = (cluster: ClusterShape, count: number): ClusterShape => ({ ...cluster, nodes: cluster.nodes.slice(0, count) });
const [NEW, GROUP] = [deployed({}), { ...deployed({ engine: 'mariadb', mode: 'multi-primary' }), endpointOnNodes: { address: '10.0.0.9' } }];
const SHARDS = deployed({ engine: 'valkey', mode: 'sharded', nodes: 6 });
const [one, two] = SOUND.nodes.map(({ name }) => name);

it.each<[string, ClusterShape, ClusterShape, string, string[]]>([
  ['the second synchronous replica goes', SOUND, firstOf(SOUND, 2), '', [`server ${two}`]],
  ['the second asynchronous replica goes', onThreeServers(), firstOf(onThreeServers(), 2), '', []],
  ['the last replica goes', firstOf(onThreeServers(), 2), firstOf(onThreeServers(), 1), 'ab', [`server ${one}`, 'zone a']],
  ['a replica is added', firstOf(SOUND, 2), SOUND, 'abc', []],
  ['no replica may be promoted', SOUND, withNodes(SOUND, { priority: 'never' }, 2, 3), '', [`server ${one}`]],
  ['a cluster is deployed in two zones', firstOf(SOUND, 0), SOUND, 'aab', ['zone a']],
  ['a cluster is deployed with an endpoint’s machine', firstOf(NEW, 0), NEW, '', ['server orders-endpoint']],
  ['a cloud has yet to give the address', firstOf(SOUND, 0), { ...SOUND, endpointOnNodes: { isFromCloud: true } }, '', []],
  ['a group loses its third member', GROUP, firstOf(GROUP, 2), '', [`server ${GROUP.nodes[0]?.name} or ${GROUP.nodes[1]?.name}`]],
  ['a shard loses its replica', SHARDS, firstOf(SHARDS, 5), '', [`server ${SHARDS.nodes[4]?.name}`]],
  ['a single point only gets another name', firstOf(SOUND, 2), { ...SOUND, nodes: SOUND.nodes.filter(({ name }) => name !== two) }, '', []],
])('when %s', (_, before, after, zones, expected) => {
  const zoneOf = ({ nodes }: ClusterShape, machineId: string): string | undefined => zones[nodes.findIndex(({ id }) => id === machineId)];
  const sentences = addedSinglePoints(specOf(before.engine), { before, after }, zoneOf, NOW);
  expect(sentences.map((sentence) => /loss of the (.*)\. See/.exec(sentence)?.[1])).toEqual(expected);
});
