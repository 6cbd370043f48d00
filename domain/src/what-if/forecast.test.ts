import { describe, expect, it } from '@jest/globals';
import { backup, having, time } from '../backup/backups.test-support.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { idOf, onThreeServers } from '../control-plane/members.test-support.js';
import { dataLossInWords, lossInWords, writesInWords } from '../grammar/forecast-words.js';
import type { HoldfastFate } from './aftermath.js';
import { machinesOf, type PlacedCluster } from './fleet-losses.js';
import { forecastOf } from './forecast.js';
import { deployed, faulty, placed, SOUND, withNodes } from './what-if.test-support.js';

const ASYNC: ExistingCluster = { ...SOUND, replication: 'async' };
const ON_REPLICA = onThreeServers();
const OWN_MACHINE = { ...onThreeServers({ machineId: 'endpoint' }), endpointOnNodes: undefined } as unknown as ExistingCluster;
const UNLEASED = onThreeServers({ leasedNodeId: undefined });
const RESTING = { [SOUND.id]: { until: '2027-02-01T00:00:00Z', by: 'ann', at: '' } };
const FAR_BEHIND = [1, 2, 3].map((at) => ({ ...faulty(at, at === 1 ? 'healthy' : 'lagging'), logBytes: at === 1 ? 1000 : 0 }));
const FORMER = { ...SOUND.nodes[0]!, id: 'former', name: 'former' };
const SWITCHED = { ...SOUND, endpoint: { ...SOUND.endpoint, machineId: FORMER.id }, upgrade: {}, aside: { nodes: [FORMER] } } as unknown as ExistingCluster;
const DRILL = { durationMs: 1_500, at: '', operationId: 'drill' };
const GROUP = deployed({ engine: 'mariadb', mode: 'multi-primary' });
const SHARDS = deployed({ engine: 'valkey', mode: 'sharded', nodes: 6 });
const KAFKA = deployed({ engine: 'kafka', mode: 'multi-primary' });

const ask = (cluster: ExistingCluster, lost: number[], more: Partial<PlacedCluster> & { holdfast?: HoldfastFate } = {}) =>
  forecastOf(placed(cluster, more), { machineIds: lost.map((at) => machinesOf(cluster)[at - 1]!.id), repositoryIds: [], holdfast: more.holdfast ?? 'runs' });

type Row = [string, ExistingCluster, number[], Parameters<typeof ask>[2], RegExp];
const check = (_: string, cluster: ExistingCluster, lost: number[], more: Row[3], expected: RegExp): void => {
  const { writes, pauseMs = '-', dataLoss, needsPerson, detail, advice } = ask(cluster, lost, more);
  expect(`${writes} ${pauseMs} ${dataLoss} ${needsPerson ? 'person' : 'nobody'}: ${detail} ${advice}`).toMatch(expected);
};

describe('a cluster with one primary', () => {
  it.each<Row>([
    ['a replica', SOUND, [2], {}, /^continue - nothing nobody/],
    ['its primary', SOUND, [1], {}, /^pause 3200 nothing nobody: .*A replica takes over.*unlogged/],
    ['its primary, after a drill', { ...SOUND, drills: { failover: DRILL } }, [1], {}, /^pause 4100 /],
    ['its primary, after a drill that bypassed the endpoint', { ...SOUND, drills: { failover: { ...DRILL, isDirect: true } } }, [1], {}, /^pause 3200 /],
    ['its primary, in MariaDB', { ...SOUND, engine: 'mariadb' }, [1], {}, /^pause 3000 nothing/],
    ['its primary, in Valkey', { ...SOUND, engine: 'valkey' }, [1], {}, /^pause 3200 recent-writes/],
    ['an asynchronous primary', ASYNC, [1], {}, /^pause 3200 recent-writes nobody/],
    ['a primary that is too far ahead', { ...ASYNC, maxLossBytes: 10 }, [1], { readings: FAR_BEHIND }, /^stop - recent-writes person: .*accept that loss/],
    ['a local primary', { ...UNLEASED, provider: 'local' }, [1, 3], {}, /^pause 600 /],
    ['a primary and a replica that is waited for', OWN_MACHINE, [1, 3], {}, /^pause 18200 /],
    ['a primary, long after a replica', ON_REPLICA, [1], { readings: [faulty(3, 'unreachable')] }, /^pause 3200 /],
    ['a primary and a grantor', ASYNC, [1, 2], {}, /^stop - recent-writes person: .*grants its leases.*nodes add/],
    [
      'a primary and a replica with its last commits',
      { ...ON_REPLICA, replication: 'sync' },
      [1, 3],
      {},
      /^stop - recent-writes .*last commits may exist only/,
    ],
    ['a primary and an excluded replica', withNodes({ ...ON_REPLICA, replication: 'sync' }, { quorum: 'excluded' }, 3), [1, 3], {}, /^pause \d+ nothing/],
    ['a primary and a returning replica', withNodes({ ...ON_REPLICA, replication: 'sync' }, { status: 'fenced', returning: true }, 3), [1, 3], {}, /^stop/],
    ['a primary without leases', UNLEASED, [1], {}, /^stop .*--primary-is-off.*replace-endpoint/],
    ['a primary without leases on a cloud', { ...UNLEASED, provider: 'hetzner' }, [1], {}, /^pause 45600 /],
    ['a primary without automatic failover', { ...SOUND, autoFailover: false }, [1], {}, /^stop .*Automatic failover is off.*clusters show/],
    ['a primary after many failovers', SOUND, [1], { isAtFailoverLimit: true }, /^stop .*limit of 3/],
    [
      'a primary whose replicas have stopped',
      SOUND,
      [1],
      { readings: [2, 3].map((at) => faulty(at, 'replication-broken')) },
      /^stop - recent.*do not serve now/,
    ],
    ['a primary during an operation', { ...SOUND, busyWith: { kind: 'add-node', operationId: 'o' } }, [1], {}, /add-node is running/],
    ['a primary and Holdfast', SOUND, [1], { holdfast: 'stops' }, /^stop - nothing person: .*No worker/],
    ['a primary and the active member', SOUND, [1], { holdfast: 'moves' }, /^pause 33200 .*first moves/],
    ['Holdfast', SOUND, [], { holdfast: 'stops' }, /^continue - nothing person: Until Holdfast is back/],
    ['both synchronous replicas', SOUND, [2, 3], {}, /^stop - nothing person: Commits wait/],
    ['the last replica that is not excluded', withNodes(SOUND, { quorum: 'excluded' }, 3), [2], {}, /^pause 5000 .*admits/],
    ['both grantors', ASYNC, [2, 3], {}, /^pause 4500 .*grants its leases/],
    ['a faulty node', ASYNC, [2], { readings: [faulty(2, 'not-serving'), faulty(3, 'unknown')] }, /^continue/],
    ['a primary, while the former one is fenced', withNodes(SOUND, { status: 'fenced' }, 3), [1], { readings: [faulty(3, 'unreachable')] }, / nothing /],
    ['its computer', { ...SOUND, provider: 'local' }, [1, 2, 3], { holdfast: 'stops' }, /^stop - everything .*hosts add/],
    ['all nodes', SOUND, [1, 2, 3], {}, /^stop - everything person/],
    ['all nodes, with a backup', SOUND, [1, 2, 3], { backups: having(backup(1)) }, new RegExp(`^stop - since-backup .*as of ${time(1).slice(0, 10)}`)],
    ['a stopped node', { ...deployed({ nodes: 1, mode: 'single' }), status: 'stopped' }, [1], {}, /^none - everything nobody: It is stopped/],
    ['a standby’s node', { ...ASYNC, standby: { sourceId: 'c', sourceName: 'east' } }, [1], {}, /^none - nothing nobody: It is a standby of east/],
  ])('that loses %s', check);
});

describe('an endpoint', () => {
  it.each<Row>([
    ['its holder', ON_REPLICA, [2], {}, /^pause 4500 nothing nobody: .*moves to another node/],
    ['the holder of a name', { ...ON_REPLICA, endpointOnNodes: { dnsName: 'db.test' } }, [2], {}, /^pause 4500 .*DNS/],
    ['a holder without an address', { ...ON_REPLICA, endpointOnNodes: {} }, [2], {}, /^depends 4500 .*try all nodes/],
    ['its holder and Holdfast', ON_REPLICA, [2], { holdfast: 'stops' }, /^stop .*address.*No worker/],
    ['its own machine', OWN_MACHINE, [4], {}, /^stop - nothing person: .*new address/],
    ['its own machine and Holdfast', OWN_MACHINE, [4], { holdfast: 'stops' }, /^stop .*No worker/],
    ['a holder that a live upgrade has set aside', SWITCHED, [4], {}, /^pause 4500 nothing nobody: former holds/],
    ['its own process', { ...OWN_MACHINE, provider: 'local' }, [4], {}, /^stop .*replace-endpoint.*hosts add/],
    ['its own container', { ...OWN_MACHINE, provider: 'docker' }, [4], {}, /^pause 60000 /],
    ['its own container during maintenance', { ...OWN_MACHINE, provider: 'docker', maintenance: RESTING }, [4], {}, /^stop .*maintenance/],
  ])('that loses %s', check);
});

describe('servers that decide among themselves', () => {
  it.each<Row>([
    ['no member', GROUP, [], {}, /^continue - nothing/],
    ['a member', GROUP, [1], {}, /^pause 10000 nothing nobody: .*2 of 3/],
    ['a member after another', GROUP, [1], { readings: [faulty(2, 'unreachable')] }, /^stop - recent-writes person: 1 of 2 .*--without-silent/],
    ['a member while two are cut', GROUP, [1], { readings: [{ ...faulty(2, 'healthy'), nodeId: GROUP.nodes[1]!.id, isPartlyCut: true }] }, /^depends/],
    ['all members', GROUP, [1, 2, 3], {}, /^stop - everything/],
    ['a shard’s replica', SHARDS, [2], {}, /^continue - nothing/],
    ['a shard’s primary', SHARDS, [1], {}, /^pause 8000 recent-writes nobody/],
    ['a synchronous shard’s replica', { ...SHARDS, replication: 'sync' }, [2], {}, /^stop .*Shard 1 has no replica left/],
    ['a shard', SHARDS, [3, 4], {}, /^stop - everything person: Shard 2 has no node left/],
    ['most primaries', SHARDS, [1, 3], {}, /^stop .*no majority/],
    ['no peer', KAFKA, [], {}, /^continue - nothing/],
    ['a peer', KAFKA, [1], {}, /^depends - recent-writes nobody: .*enough copies/],
    ['most peers', KAFKA, [1, 2], {}, /^stop .*no majority/],
    ['all peers', KAFKA, [1, 2, 3], {}, /^stop - everything/],
    ['a peer without copies', deployed({ engine: 'clickhouse', mode: 'sharded' }), [1], {}, /^stop - everything .*no other has/],
  ])('and lose %s', check);
});

it('counts on another site for a cluster that has no node left', () => {
  const damage = { machineIds: [1, 2, 3].map(idOf), repositoryIds: [], holdfast: 'runs', otherSite: 'west' } as const;
  const standby = { ...ASYNC, standby: { sourceId: 'c', sourceName: 'west' } };
  expect([SOUND, standby].map((cluster) => forecastOf(placed(cluster), damage).dataLoss)).toEqual(['recent-writes', 'nothing']);
});

it('has words for people', () => {
  const [pausing, going] = [ask(ASYNC, [1]), ask(ASYNC, [2])];
  expect([writesInWords(pausing), writesInWords(going), dataLossInWords(pausing)]).toEqual([
    'writes pause for about 4 s',
    'writes continue',
    'can lose recent writes',
  ]);
  expect([lossInWords({ kind: 'zone', name: 'a' }), lossInWords({ kind: 'holdfast', name: '' })]).toEqual(['the zone a', 'Holdfast']);
});
