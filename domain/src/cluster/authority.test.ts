import { expect, it } from '@jest/globals';
import { authorityAtStage, nextAuthorityReference, trustVersionOf, withAuthorityReplaced } from './authority.js';
import { AuthorityRefused } from '../ports/secrets.js';
import type { ClusterEvent } from './cluster.events.js';
import { acceptedOperation, CLUSTER_ID, clusterFor, existing } from './cluster.test-support.js';
import { decideRecord } from './record.decide.js';
import { evolveLogins } from './logins.state.js';
import type { ClusterShape } from './cluster.shape.js';

const pem = (...names: string[]): string => names.map((name) => `-----BEGIN CERTIFICATE-----\n${name}\n-----END CERTIFICATE-----\n`).join('');
const PRESENT = { key: 'old key', certificate: pem('old', 'root') };
const NEXT = { key: 'new key', certificate: pem('new', 'root') };

it('trusts the next CA, then signs with it, then drops the former one', () => {
  const trusted = authorityAtStage(PRESENT, NEXT, 'trusted');
  expect(trusted).toEqual({ key: 'old key', certificate: pem('old', 'root', 'new') });
  const signing = authorityAtStage(trusted, NEXT, 'signing');
  expect(signing).toEqual({ key: 'new key', certificate: pem('new', 'root', 'old') });
  expect(authorityAtStage(signing, NEXT, 'sole')).toEqual(NEXT);
});

it('keeps the signer and all trust when an interrupted replacement begins again', () => {
  const signing = authorityAtStage(PRESENT, NEXT, 'signing');
  for (const stage of ['trusted', 'signing'] as const) expect(authorityAtStage(signing, NEXT, stage)).toEqual(signing);
});

it('folds a replacement, and has probes read the CA again after each of its events', () => {
  const description = { subject: 'CN=new', fingerprint: 'AB', expiresAt: '2037-01-01T00:00:00.000Z' };
  const next = { ...description, reference: nextAuthorityReference('c', 'op') };
  const before = { id: 'c' } as ClusterShape;
  const announced = evolveLogins(before, { type: 'AuthorityAnnounced', data: { clusterId: 'c', ...next } });
  expect(announced).toEqual({ id: 'c', nextAuthority: next });
  const replaced = evolveLogins(announced, { type: 'AuthorityReplaced', data: { clusterId: 'c' } });
  expect(replaced).toEqual({ id: 'c', authority: description });
  expect(withAuthorityReplaced(replaced)).toBe(replaced);
  expect(new Set([before, announced, replaced].map(trustVersionOf)).size).toBe(3);
});

it('records each event of a replacement once', () => {
  const history = [...clusterFor('retire-ca'), acceptedOperation('op', 'retire-ca')];
  const announced = history.find(({ type }) => type === 'AuthorityAnnounced') as ClusterEvent;
  const replaced: ClusterEvent = { type: 'AuthorityReplaced', data: { clusterId: CLUSTER_ID } };
  expect(decideRecord(existing(...history), 'op', announced)).toMatchObject({ events: [] });
  expect(decideRecord(existing(...history), 'op', replaced)).toMatchObject({ events: [replaced] });
  expect(decideRecord(existing(...history, replaced), 'op', replaced)).toMatchObject({ events: [] });
});

it('names a refused CA in logs', () => expect(String(new AuthorityRefused('It has expired.'))).toBe('AuthorityRefused: It has expired.'));
