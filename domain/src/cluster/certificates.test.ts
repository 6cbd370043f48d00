import { WEEKDAYS } from '../grammar/week.js';
import { allEncrypt, authorityReference, certificateNames, certificateWarning, identityIn, needsCertificates } from './certificates.js';
import type { ClusterEvent } from './cluster.events.js';
import type { ClusterNode, NodeCertificate } from './cluster.shape.js';
import { CLUSTER_ID, existing, node, servingCluster } from './cluster.test-support.js';
import { evolveCluster, findNode, type ExistingCluster } from './cluster.state.js';
import { poolPasswordReference, secretPrefix } from './logins.js';

const DAY_MS = 24 * 60 * 60_000;
const issuedAt = '2026-01-01T00:00:00.000Z';
const after = (days: number): Date => new Date(Date.parse(issuedAt) + days * DAY_MS);
const ABOUT = { clusterId: CLUSTER_ID, nodeId: node(1).nodeId };

/** A cluster of which the first node has a certificate of 90 days; `names` are those on it besides its own. */
const certified = (names: readonly string[] = []): ExistingCluster => {
  const endpoint = { clusterId: CLUSTER_ID, machineId: 'e', address: '127.0.0.9', addresses: { bind: '10.0.0.9', peers: '10.0.0.9', clients: '127.0.0.9' }, readWritePort: 5432, readOnlyPort: 5433 };
  const machine = { ...ABOUT, address: '127.0.0.1', port: 5432 };
  const certificate: NodeCertificate = { issuedAt, expiresAt: after(90).toISOString(), names: ['127.0.0.1', ...names], onlyEncrypted: true };
  const events: ClusterEvent[] = [{ type: 'EndpointProvisioned', data: endpoint }, { type: 'NodeProvisioned', data: machine }, { type: 'NodeCertified', data: { ...ABOUT, ...certificate } }];
  return existing(...servingCluster(), ...events);
};
const first = (cluster: ExistingCluster) => {
  const found = findNode(cluster, ABOUT.nodeId);
  if (found === undefined) throw new Error('There is no first node.');
  return found;
};

describe('a certificate', () => {
  it('bears each address of its node and of the endpoint once', () => {
    expect(certificateNames(certified(), first(certified()))).toEqual(['127.0.0.1', '127.0.0.9', '10.0.0.9']);
    expect(certificateNames({ alternativeNames: ['db.example.com', '127.0.0.1'] }, first(certified()))).toEqual(['127.0.0.1', 'db.example.com']);
    expect(certificateNames({}, { id: 'n', name: 'pg-1', ordinal: 1, role: 'replica', status: 'reserved', plan: 'SMALL-1C-1G' })).toEqual([]);
  });
  it('stays as it is after the empty events that earlier releases recorded for an unreachable machine', () => {
    const cluster = { ...certified(), pool: { port: 6432 } };
    expect(evolveCluster(cluster, { type: 'NodeCertified', data: ABOUT } as ClusterEvent)).toEqual(cluster);
    expect(evolveCluster(cluster, { type: 'PoolOpened', data: { clusterId: CLUSTER_ID } } as ClusterEvent)).toEqual(cluster);
  });
  it('is renewed at two thirds of its life, and when clients come by another address', () => {
    const cluster = certified(['127.0.0.9', '10.0.0.9']);
    expect([59, 60].map((days) => needsCertificates(cluster, after(days)))).toEqual([false, true]);
    expect(needsCertificates(certified(['127.0.0.9']), after(1))).toBe(true);
    expect(needsCertificates({ ...cluster, alternativeNames: ['db.example.com'] }, after(1))).toBe(true);
    expect(needsCertificates(existing(...servingCluster()), after(1_000))).toBe(false);
  });
  it('waits for a window, unless it is overdue or lacks an address', () => {
    // Day 63 is a Thursday.
    const window = { day: WEEKDAYS[4], time: '00:00', timeZone: 'UTC', lengthMs: DAY_MS / 4 };
    const cluster = certified(['127.0.0.9', '10.0.0.9']);
    expect([56, 60, 63, 63.25, 70, 74, 75].filter((days) => needsCertificates(cluster, after(days), window))).toEqual([63, 70, 75]);
    expect(needsCertificates(certified(), after(1), window)).toBe(true);
  });
  it('of the pool is renewed by its own age, as long as there is a pool', () => {
    const opened: ClusterEvent = { type: 'PoolOpened', data: { clusterId: CLUSTER_ID, port: 6432, certificate: { issuedAt, expiresAt: after(90).toISOString(), names: [], onlyEncrypted: true } } };
    expect([59, 60].map((days) => needsCertificates(existing(...servingCluster(), opened), after(days)))).toEqual([false, true]);
    expect(needsCertificates(existing(...servingCluster(), opened, { type: 'PoolClosed', data: { clusterId: CLUSTER_ID } }), after(60))).toBe(false);
    expect(certificateNames(certified())).toEqual(['127.0.0.9', '10.0.0.9']);
  });
  it('can be insisted on only when every serving node has one', () => {
    expect([certified(), { nodes: [first(certified())] }, { nodes: [] }].map(allEncrypt)).toEqual([false, true, false]);
  });
  it('is told to people while it can still be renewed in time', () => {
    const cluster = certified();
    const said = (days: number): string => certificateWarning(cluster, first(cluster), after(days));
    expect(said(74)).toBe('');
    expect(said(75)).toContain(`${first(cluster).name}: its certificate expires at ${after(90).toISOString()}`);
    expect(said(91)).toContain('expired at');
    expect(certificateWarning(cluster, cluster.nodes[1] as ClusterNode, after(1_000))).toBe('');
  });
});

it('reads key and certificate from one text', () => {
  expect(identityIn('-----BEGIN PRIVATE KEY-----\nA\n-----BEGIN CERTIFICATE-----\nB\n')).toEqual({ key: '-----BEGIN PRIVATE KEY-----\nA\n', certificate: '-----BEGIN CERTIFICATE-----\nB\n' });
  expect(authorityReference('c-1')).toBe('cluster/c-1/authority');
});

it('keeps the password of the pool among the secrets that are destroyed with the cluster', () => {
  expect(poolPasswordReference(CLUSTER_ID)).toBe(`${secretPrefix(CLUSTER_ID)}pool`);
});
