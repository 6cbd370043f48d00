import { describe, expect, it } from '@jest/globals';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import type { RegisteredHost } from '../host/host.state.js';
import {
  hasAddress,
  lostMemberAlert,
  memberCertificateAlert,
  memberDiskAlert,
  neededMove,
  nextLeader,
  whyNotSpared,
  type ControlPlaneMember,
} from './members.js';
import { idOf, membersBeside, onThreeServers } from './members.test-support.js';

const cluster = onThreeServers();

describe('the leader', () => {
  it.each<[string, ExistingCluster | undefined, (string | undefined)[]]>([
    ['leaves the primary and the holder', cluster, ['member-3', 'member-3', undefined]],
    ['leaves the only grantor', onThreeServers({ machineId: idOf(1), grantorId: idOf(3) }), ['member-2', undefined, 'member-2']],
    [
      'may stay on either of two grantors',
      onThreeServers({ machineId: idOf(1), grantorId: idOf(2), secondGrantorId: idOf(3) }),
      ['member-2', undefined, undefined],
    ],
    ['stays if every server is needed', onThreeServers({ grantorId: idOf(3) }), [undefined, undefined, undefined]],
    ['stays beside a stopped cluster', { ...cluster, status: 'stopped' }, [undefined, undefined, undefined]],
    ['stays beside a single node, which it could not replace', { ...cluster, mode: 'single' }, [undefined, 'member-1', undefined]],
    ['stays on servers without nodes', undefined, [undefined, undefined, undefined]],
  ])('%s', (_, beside, targets) => {
    expect([1, 2, 3].map((leader) => neededMove(membersBeside(beside, leader))?.to)).toEqual(targets);
  });

  it('stays while any member is not healthy, or none leads', () => {
    for (const lost of [[1], [2], [3], [2, 3]]) expect(neededMove(membersBeside(cluster, 1, ...lost))).toBeUndefined();
    expect(neededMove(membersBeside(cluster, 0))).toBeUndefined();
  });

  it('prefers a server without a node', () => {
    const beside = membersBeside(onThreeServers({ machineId: idOf(1) }), 1);
    expect(nextLeader([...beside.slice(0, 2), ...membersBeside(undefined, 1).slice(2)])?.name).toBe('member-3');
  });
});

it('only the member that is not healthy can be spared, and raises an alert', () => {
  const spared = (members: ControlPlaneMember[]): boolean[] => members.map((member) => whyNotSpared(members, member) === undefined);
  expect(spared(membersBeside(cluster, 1))).toEqual([true, true, true]);
  expect(spared(membersBeside(cluster, 1, 3))).toEqual([false, false, true]);
  expect(membersBeside(cluster, 1, 3).map((member) => lostMemberAlert(member)?.rule)).toEqual([undefined, undefined, 'node-down']);
});

it('no member is rebooted, and none takes over, while a command changes them', () => {
  const members = membersBeside(cluster, 1).map((member) => ({ ...member, isBeingChanged: true as const }));
  for (const member of members) expect(whyNotSpared(members, member)).toContain('control-plane command');
  expect(neededMove(members)).toBeUndefined();
});

it('an alert precedes a full disk and the expiry of a certificate', () => {
  const resources = { address: '10.0.0.1', freeBytes: 2 ** 31, expiresAt: new Date('2030-01-16') };
  expect([memberDiskAlert(resources), memberCertificateAlert(resources, new Date('2030-01-01'))]).toEqual([undefined, undefined]);
  expect(memberDiskAlert({ ...resources, freeBytes: 2 ** 29 })?.evidence).toBe('10.0.0.1 has 0.5 GiB left.');
  expect(memberCertificateAlert(resources, new Date('2030-01-02'))?.evidence).toContain('2030-01-16');
});

it.each([
  [{ address: '10.0.0.1' }, true],
  [{ address: 'db1.example.org', ipAddress: '10.0.0.1' }, true],
  [{ address: '203.0.113.5', check: { measured: { networks: ['203.0.113.5/24', '10.0.0.1/24'] } } }, true],
  [{ address: '10.0.0.11', check: { measured: { networks: ['10.0.0.11/24'] } } }, false],
  [{ address: '10.0.0.11' }, false],
])('the host %j is the server of the member on 10.0.0.1: %s', (host, expected) => {
  expect(hasAddress(host as unknown as RegisteredHost, '10.0.0.1')).toBe(expected);
});
