import type { ClusterEvent } from './cluster.events.js';
import { acceptedOperation, CLUSTER_ID, clusterFor, existing } from './cluster.test-support.js';
import { checkPasswordReference, groupIdentityReference, loginOf, loginsToRetire, rotationReference, secretPrefix, secretReference } from './logins.js';
import { decideRecord } from './record.decide.js';

describe('references of passwords', () => {
  it('begin with what all secrets of the cluster begin with, and of no other cluster', () => {
    expect(secretReference('cl-1', 'superuser')).toBe('cluster/cl-1/superuser');
    expect(secretReference('cl-1', 'application').startsWith(secretPrefix('cl-1'))).toBe(true);
    for (const referenceOf of [groupIdentityReference, checkPasswordReference]) expect(referenceOf('cl-1').startsWith(secretPrefix('cl-1'))).toBe(true);
    expect(rotationReference('cl-1', 'op').startsWith(secretPrefix('cl-1'))).toBe(true);
    expect(secretReference('cl-11', 'application').startsWith(secretPrefix('cl-1'))).toBe(false);
  });
});

describe('a rotated login', () => {
  const inGrace = [...clusterFor('retire-credentials'), acceptedOperation('op', 'retire-credentials')];
  const end = new Date('2027-01-01T00:00:00.000Z');
  const retired: ClusterEvent = { type: 'CredentialsRetired', data: { clusterId: CLUSTER_ID, login: 'application' } };
  it('is due from the end of its grace period until it is retired', () => {
    expect(loginsToRetire(existing(...inGrace), new Date(end.getTime() - 1))).toEqual([]);
    expect(loginsToRetire(existing(...inGrace), end)).toEqual(['application']);
    expect(loginsToRetire(existing(...inGrace, retired), end)).toEqual([]);
    expect(loginOf(existing(...inGrace, retired), 'application')).toEqual({ user: 'app_alt', reference: 'new' });
  });
  it('is recorded once', () => {
    const again: ClusterEvent = { type: 'CredentialsRotated', data: { ...retired.data, user: 'app_alt', reference: 'new', formerValidUntil: '2028-01-01T00:00:00.000Z' } };
    expect(decideRecord(existing(...inGrace), 'op', again)).toMatchObject({ events: [] });
    expect(decideRecord(existing(...inGrace), 'op', retired)).toMatchObject({ events: [retired] });
    expect(decideRecord(existing(...inGrace, retired), 'op', retired)).toMatchObject({ events: [] });
  });
});
