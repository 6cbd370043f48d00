import { describe, expect, it } from '@jest/globals';
import { findEngine } from '@holdfast/engines/specs';
import { NO_BACKUPS, type Repository } from '../backup/backups.state.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import {
  POLICIES,
  policyRefusal,
  violationsOfBucketKey,
  violationsOfChange,
  violationsOfCluster,
  violationsOfOperation,
  type ClusterWithBackups,
  type Setting,
} from './policies.js';

const GOOD = { name: 'shop', engine: 'postgresql', mode: 'primary-replica', replication: 'sync', allowlist: ['203.0.113.0/24'], supportLevel: 1 };
const SCHEDULED = { defaultBackups: { outcome: 'scheduled', kind: 's3', hasConfinedNodes: true } };
const S3: Repository = { id: 'r', location: { kind: 's3', url: 's3://b' }, schedule: { everyMs: 1, offsetMs: 0 }, hasConfinedNodes: true };
const clusterOf = (changes: object = {}): ExistingCluster => ({ ...GOOD, status: 'running', ...changes }) as unknown as ExistingCluster;
const stateOf = (changes: object = {}, repositories = [S3]): ClusterWithBackups => ({ cluster: clusterOf(changes), backups: { ...NO_BACKUPS, repositories } });
const ofNew = (changes: object, kind = 'deploy-cluster') => violationsOfOperation({ status: 'absent' }, { kind, input: { ...GOOD, ...SCHEDULED, ...changes } });

describe('a new cluster', () => {
  it.each<[string[] | undefined, boolean]>([
    [undefined, true],
    [['0.0.0.0/0'], true],
    [['::/0'], true],
    [['0.0.0.0/1', '128.0.0.0/1'], true],
    [Array.from({ length: 16 }, (_, at) => `${at * 2 + 1}.0.0.0/8`), true],
    [['2000::/3'], true],
    [['::/64'], true],
    [['10.0.0.0/8', '100.64.0.0/10', '172.16.0.0/12', '192.168.0.0/16', '203.0.113.5', '::1', '::/127', '2001:db8::/32', 'fc00::/7'], false],
  ])('with the allowlist %j is open: %s', (allowlist, isOpen) => {
    expect(ofNew({ allowlist }).map(({ policy }) => policy)).toEqual(isOpen ? ['require-allowlist'] : []);
  });

  it.each<[object, string]>([
    [{ defaultBackups: { outcome: 'declined' } }, 'Leave out --no-backups.'],
    [{ defaultBackups: { outcome: 'declined' }, source: { isUndeletion: true } }, 'backups restore'],
    [{ defaultBackups: { outcome: 'no-repository' } }, 'set-default'],
    [{ defaultBackups: { outcome: 'no-repository', cause: 'A folder.' } }, 'A folder.'],
    [{ defaultBackups: undefined }, 'HOLDFAST_DEFAULT_BACKUPS'],
    [{ replication: 'async' }, '--sync'],
    [{ replication: 'async', source: {} }, 'from --nodes'],
  ])('with %j is told %s', (changes, advice) => {
    expect(ofNew(changes)).toMatchObject([{ detail: expect.stringContaining(advice) }]);
  });

  it('may inherit its schedules, and needs no setting in a group or among peers', () => {
    expect(ofNew({ defaultBackups: { outcome: 'inherited' } }, 'undelete-cluster')).toEqual([]);
    for (const engine of ['mysql', 'cassandra']) expect(ofNew({ engine, mode: 'multi-primary', replication: 'async' })).toEqual([]);
  });

  it('is synchronous enough as a standby that will be so after a switch', () => {
    const count = (changes: object): number => ofNew({ replication: 'async', ...changes }, 'create-standby').length;
    expect([{ standby: { isSync: true } }, { standby: {} }, { standby: { isSync: true }, mode: 'single' }].map(count)).toEqual([0, 1, 1]);
  });

  it('needs only an allowlist in a rehearsal', () => {
    const violations = ofNew({ allowlist: undefined, replication: 'async', defaultBackups: { outcome: 'declined' } }, 'rehearse-upgrade');
    expect(violations).toMatchObject([{ policy: 'require-allowlist' }]);
  });
});

it.each<[Setting | undefined, object, object, string[]]>([
  ['allowlist', { allow: [] }, {}, ['require-allowlist']],
  ['allowlist', { allow: ['0.0.0.0/1'] }, {}, ['require-allowlist']],
  ['allowlist', { allow: [] }, { allowlist: ['0.0.0.0/1'] }, ['require-allowlist']],
  ['allowlist', { allow: ['0.0.0.0/1'] }, { allowlist: ['0.0.0.0/1', '128.0.0.0/2'] }, []],
  ['allowlist', { allow: [] }, { allowlist: undefined }, []],
  ['allowlist', { allow: ['10.0.0.1'] }, { allowlist: undefined }, []],
  ['replication', { to: 'async' }, {}, ['require-sync']],
  ['replication', { to: 'async' }, { replication: 'async' }, []],
  ['replication', { to: 'sync' }, { replication: 'async' }, []],
  [undefined, {}, { replication: 'async', allowlist: undefined }, []],
  ['allowlist', { allow: [] }, { status: 'absent' }, []],
])('setting %s to %j on a cluster with %j breaks %j', (setting, input, changes, policies) => {
  expect(violationsOfOperation(clusterOf(changes), { kind: 'any', input }, setting).map(({ policy }) => policy)).toEqual(policies);
});

it('a cluster is backed up while a schedule makes backups that are kept, or its default is still to come', () => {
  const folder: Repository = { ...S3, location: { kind: 'local', url: '/b' } };
  const good = [stateOf(), stateOf(SCHEDULED, []), stateOf({ supportLevel: 2 }, [folder])];
  const bad = [stateOf({}, [{ ...S3, isRetired: true }]), stateOf({}, [{ id: 'r', location: S3.location, hasConfinedNodes: true }]), stateOf({}, [folder])];
  expect(good.flatMap(violationsOfCluster)).toEqual([]);
  for (const state of bad) {
    expect([violationsOfCluster(state), violationsOfChange(stateOf(), state, 'f')]).toMatchObject([[{ policy: 'require-backups' }], [{ field: 'f' }]]);
    expect(violationsOfChange(state, state, 'f')).toEqual([]);
  }
});

it('a repository in which nodes can destroy backups is a violation when it is new, or loses its confinement', () => {
  const { hasConfinedNodes: _, ...shared } = S3;
  for (const state of [stateOf({}, [shared]), stateOf({}, [{ ...S3, id: 'b', location: { kind: 'borg', url: 'ssh://b' } }])]) {
    const broken = [{ policy: 'require-confined-nodes' }];
    expect([violationsOfCluster(state), violationsOfChange(stateOf(), state, 'f'), violationsOfChange(state, state, 'f')]).toMatchObject([broken, broken, []]);
  }
});

it.each<[string, object, number]>([
  ['clone-cluster', {}, 1],
  ['restore-backup', {}, 1],
  ['restore-backup', { bucketKeyId: 'own' }, 0],
  ['restore-backup', { engine: 'clickhouse' }, 0],
  ['undelete-cluster', { source: { isUndeletion: true } }, 0],
  ['rehearse-upgrade', {}, 0],
  ['repair-cluster', {}, 0],
])('%s of a cluster on a bucket with %j has %d violations for its key', (kind, changes, count) => {
  expect(violationsOfBucketKey(findEngine, { kind, input: { engine: 'clickhouse-s3', source: {}, ...changes } })).toHaveLength(count);
});

it('a refusal names every policy in force that is broken, and no other', () => {
  const violations = violationsOfCluster(stateOf({ allowlist: undefined, mode: 'single', replication: 'async' }));
  expect(policyRefusal(['require-backups'], violations)).toBeUndefined();
  expect(policyRefusal(POLICIES, violations)).toMatchObject({
    code: 'policy-violated',
    detail: expect.stringMatching(/require-allowlist.*access allow shop.*require-sync.*nodes add shop/),
    extra: { errors: [{ field: 'allow' }, { field: 'replication' }] },
  });
});

it.each<[object, object, string[]]>([
  [{}, {}, []],
  [{ allowlist: undefined, mode: 'single' }, {}, ['require-allowlist', 'require-sync']],
  [{ mode: 'single', standby: {} }, {}, []],
  [{ allowlist: undefined, mode: 'single' }, { force: true }, []],
])('a switch of sites to %j with %j breaks %j', (changes, input, policies) => {
  const standby = clusterOf({ replication: 'async', standby: { isSync: true }, ...changes });
  expect(violationsOfOperation(standby, { kind: 'switch-site', input }).map(({ policy }) => policy)).toEqual(policies);
});
