import { expect, it } from '@jest/globals';
import { trustVersionOf } from './authority.js';
import type { ClusterEvent } from './cluster.events.js';
import { acceptedOperation, CLUSTER_ID, existing, servingCluster } from './cluster.test-support.js';
import { nextPasswordReference, nextPoolPassword, passwordsOf, poolUserOf, unfinishedRotationId, withOtherPassword } from './internal-passwords.js';
import { needsBothLocks } from './operation.decide.js';
import { decideRecord } from './record.decide.js';

const begun = (id: string): ClusterEvent => ({ type: 'PasswordRotationBegun', data: { clusterId: CLUSTER_ID, id } });
const FINISHED: ClusterEvent = { type: 'PasswordRotationFinished', data: { clusterId: CLUSTER_ID } };
const after = (...events: ClusterEvent[]) => existing(...servingCluster(), acceptedOperation('op', 'rotate-passwords'), ...events);

it('is unfinished between its two events, and has probes read the passwords again when it begins', () => {
  const states = [after(FINISHED), after(begun('op')), after(begun('op'), FINISHED)];
  expect(states.map(unfinishedRotationId)).toEqual([undefined, 'op', undefined]);
  expect(new Set([after(), after(begun('op')), after(begun('op'), FINISHED, begun('next'))].map(trustVersionOf)).size).toBe(3);
});

it('records each event once, and begins no rotation while another is unfinished', () => {
  const recorded = (event: ClusterEvent, ...before: ClusterEvent[]): unknown => decideRecord(after(...before), 'op', event);
  expect(recorded(begun('op'))).toMatchObject({ events: [begun('op')] });
  expect(recorded(begun('op'), begun('earlier'), FINISHED)).toMatchObject({ events: [begun('op')] });
  expect(recorded(FINISHED, begun('op'))).toMatchObject({ events: [FINISHED] });
  for (const before of [[begun('op')], [begun('earlier')], [begun('op'), FINISHED]]) expect(recorded(begun('op'), ...before)).toMatchObject({ events: [] });
  expect(recorded(FINISHED, begun('op'), FINISHED)).toMatchObject({ events: [] });
});

it('keeps backups from running beside it', () => expect(['rotate-passwords', 'rotate-ca'].map(needsBothLocks)).toEqual([true, false]));

it('gives a login a second password only if that differs', () => {
  const both = withOtherPassword({ user: 'u', password: 'new' }, 'old');
  expect([both, withOtherPassword(both, 'new'), withOtherPassword(both, undefined)].map(passwordsOf)).toEqual([['new', 'old'], ['new'], ['new']]);
});

it('keeps the new passwords of a rotation under one prefix', () => {
  expect(nextPasswordReference('c', 'op', 'pool')).toBe(`${nextPasswordReference('c', 'op')}pool`);
});

it('alternates between the roles of the pool', () => {
  const second = nextPoolPassword('first', 'second');
  expect(['first', second, nextPoolPassword(second, 'third')].map(poolUserOf)).toEqual(['holdfast_pool', 'holdfast_pool_alt', 'holdfast_pool']);
});
