import { expect, it } from '@jest/globals';
import type { Repository } from '../backup/backups.state.js';
import { backup, having, LOCAL, S3 } from '../backup/backups.test-support.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { HOLDFAST_LOSS, singlePointsOf, whatIf, type Fleet, type Loss } from './fleet-losses.js';
import { faulty, fleetOf, placed, SOUND } from './what-if.test-support.js';

const named = (name: string, changes: Partial<ExistingCluster> = {}): ExistingCluster => ({ ...SOUND, id: name, name, ...changes });
const pointsOf = (fleet: Fleet): string[] =>
  singlePointsOf(fleet).map(({ loss, clusters }) => `${loss.kind} ${loss.name}: ${clusters.map(({ subject }) => subject.cluster.name).join()}`);
const first = (fleet: Fleet, kind: Loss['kind'], name: string) => whatIf(fleet, { kind, name })?.clusters[0];
const storedIn = (location: Repository['location']) => ({ backups: { ...having(backup(1)), repositories: [{ ...S3, location }] } });

it('finds no single point in three zones, and lists first what concerns the most clusters', () => {
  expect(pointsOf(fleetOf(placed(SOUND, {}, 'abc')))).toEqual([]);
  const fleet = fleetOf(placed(named('one', { autoFailover: false }), {}, 'xab'), placed(named('two'), {}, 'aab'), placed(named('three'), {}, 'baa'));
  expect(pointsOf(fleet)).toEqual(['zone a: two,three', 'zone x: one', 'server s1: one']);
});

it('answers only for the clusters that a loss takes something from, and for all without Holdfast', () => {
  const fleet = fleetOf(placed(named('one'), {}, 'abc'), placed(named('two'), {}, 'xyz'));
  expect([{ kind: 'zone', name: 'y' } as const, HOLDFAST_LOSS].map((loss) => whatIf(fleet, loss)?.clusters.length)).toEqual([1, 2]);
  expect([whatIf(fleet, { kind: 'zone', name: 's1' }), whatIf(fleetOf(), HOLDFAST_LOSS)?.clusters]).toEqual([undefined, []]);
});

it('knows that a cluster without a watcher does not fail over', () => {
  expect(pointsOf(fleetOf(placed(SOUND, { isUnwatched: true })))).toEqual(['server s1: orders']);
});

it('loses a computer with its machines and folders', () => {
  const cluster = named('demo', { workerHost: 'laptop' });
  const lossWith = (repositoryId: string) => first(fleetOf(placed(cluster, { backups: having(backup(1, { repositoryId })) })), 'computer', 'laptop')?.dataLoss;
  expect([LOCAL.id, S3.id].map(lossWith)).toEqual(['everything', 'since-backup']);
});

it('loses Holdfast with its computer, and so the failovers of all clusters', () => {
  const fleet = fleetOf(placed(named('demo', { workerHost: 'laptop' })), placed(named('far')));
  expect(whatIf(fleet, { kind: 'computer', name: 'laptop' })).toMatchObject({ holdfast: 'stops', clusters: [{}, { needsPerson: true }] });
  expect(whatIf(fleet, { kind: 'computer', name: 'other' })).toBeUndefined();
});

it.each([
  [{ kind: 's3', url: 's3://backups/shop' }, 's3://backups'],
  [{ kind: 's3', url: 's3://backups', endpoint: 'https://s3.test/' }, 'https://s3.test/backups'],
  [{ kind: 'borg', url: 'ssh://borg@store.test:22/srv/a' }, 'ssh://store.test'],
  [{ kind: 'borg', url: 'ssh://[2001:db8::1]/srv/a' }, 'ssh://2001:db8::1'],
  [{ kind: 'local', url: '/srv/backups' }, '/srv/backups'],
] as const)('names the only place of the backups in %j', (location, name) => {
  const fleet = fleetOf(placed(SOUND, storedIn(location)));
  expect(pointsOf(fleet)).toEqual([`repository ${name}: orders`]);
  expect(first(fleet, 'repository', location.url)).toMatchObject({ writes: 'continue', dataLoss: 'backups', needsPerson: true, advice: expect.any(String) });
});

it('finds a bucket outside AWS by its name alone, unless another service has one of that name', () => {
  const at = (name: string, endpoint?: string) => placed(named(name), storedIn({ kind: 's3', url: `s3://backups/${name}`, ...(endpoint && { endpoint }) }));
  const [aws, one, two, far] = [at('aws'), at('one', 'https://s3.test'), at('two', 'https://s3.test/'), at('far', 'https://far.test')];
  const answer = (fleet: Fleet, name = 's3://backups') => {
    const found = whatIf(fleet, { kind: 'repository', name });
    return found && `${found.loss.name}: ${found.clusters.map(({ subject }) => subject.cluster.name).join()}`;
  };
  expect(answer(fleetOf(one, two))).toBe('https://s3.test/backups: one,two');
  expect(answer(fleetOf(one, aws))).toBe('s3://backups: aws');
  expect(answer(fleetOf(one, far), 'https://far.test/backups')).toBe('https://far.test/backups: far');
  expect([answer(fleetOf(one, far)), answer(fleetOf(one), 's3://back')]).toEqual([undefined, undefined]);
});

it('loses a repository with its server, also as part of a zone', () => {
  const fleet = fleetOf(placed(SOUND, storedIn({ kind: 'borg', url: 'ssh://borg@s2/srv' }), 'abc'));
  expect(pointsOf(fleet)).toEqual(['zone b: orders', 'server s2: orders', 'repository ssh://s2: orders']);
});

it('keeps the copies in a second repository, and loses nothing with an empty one', () => {
  const taken = backup(1);
  const copied = { ...having(taken), repositories: [S3, { ...LOCAL, isSecond: true as const }], copies: { [taken.id]: [LOCAL.id] } };
  expect(first(fleetOf(placed(SOUND, { backups: copied })), 'repository', S3.id)).toMatchObject({ dataLoss: 'nothing', restorableUntil: expect.any(String) });
  expect(first(fleetOf(placed(SOUND, { backups: having() })), 'repository', S3.id)).toMatchObject({ dataLoss: 'nothing', needsPerson: true });
});

it('counts on a standby, or on its source, only if that outlives the loss', () => {
  const source = named('east', { standbys: ['west', 'gone'].map((id) => ({ id, name: id, nodeNames: [], addresses: [] })) });
  const standby = named('west', { standby: { sourceId: 'east', sourceName: 'east' } });
  const current = [{ ...faulty(3, 'healthy'), standby: { isCurrent: true as const } }];
  const lossesIn = (zones: string, readings = current) =>
    whatIf(fleetOf(placed(source, {}, 'aaa'), placed(standby, { readings }, zones)), { kind: 'zone', name: 'a' })?.clusters;
  expect(lossesIn('aab', [])?.[0]?.dataLoss).toBe('everything');
  expect(lossesIn('aab')?.map(({ dataLoss }) => dataLoss)).toEqual(['recent-writes', 'nothing']);
  expect(lossesIn('aaa')?.map(({ dataLoss }) => dataLoss)).toEqual(['everything', 'everything']);
});

it.each([
  ['s1', [], 'moves'],
  ['s2', [], 'runs'],
  ['s2', [3], 'stops'],
])('says what becomes of Holdfast without %s, if the members %j are not healthy', (name, unhealthy: number[], fate) => {
  const members = [1, 2, 3].map((at) => ({ server: [`s${at}`], zone: [], isLeader: at === 1, isHealthy: !unhealthy.includes(at) }));
  expect(whatIf({ ...fleetOf(placed(SOUND)), members }, { kind: 'server', name })?.holdfast).toBe(fate);
});
