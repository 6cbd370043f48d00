import type { Decision } from '../kernel/decision.js';
import { decideEndReservation, decideLabelHost, decidePinAddress, decidePinJumpKey, decideReserveHost } from './host-setup.decide.js';
import { decideRegisterHost, type HostAddress } from './host.decide.js';
import { ABSENT_HOST, evolveHost, foldHost, ipAddressOf, judgeHost, type Host, type HostEvent, type HostMeasures, type RegisteredHost } from './host.state.js';
import { assigned, HOST_ID, registered, wellMeasured } from './host.test-support.js';

const HOST = foldHost([registered]);
type Decide = (host: Host) => Decision<HostEvent>;

const after = (host: Host, ...decisions: Decide[]): RegisteredHost =>
  decisions.reduce((state, decide) => {
    const decision = decide(state);
    if (!decision.accepted) throw new Error(`${decision.refusal.code}: ${decision.refusal.detail}`);
    return decision.events.reduce(evolveHost, state);
  }, host) as RegisteredHost;

describe('the registration of a host', () => {
  const login = { address: 'db1', port: 22, user: 'root', keyReference: 'key' };
  const register = (more: Partial<HostAddress>): RegisteredHost => after(ABSENT_HOST, (host) => decideRegisterHost(host, { ...login, ...more }));
  it('keeps its zone, labels, jump host and data directory', () => {
    const setup = { zone: 'a', labels: { disk: 'nvme' }, jump: { ...login, address: 'bastion' } };
    expect(register({ ...setup, dataDirectory: '/mnt/data/' })).toMatchObject({ ...setup, dataDirectory: '/mnt/data' });
  });
  it.each(['', '/', 'data', '/mnt/../etc', '/mnt/a b', '/mnt/%h', '/run/data', '/dev/sdb', '/var/lib/holdfast'])(
    'refuses the data directory %j',
    (dataDirectory) => {
      expect(() => register({ dataDirectory })).toThrow(/^invalid-host: .*\/mnt\/data/);
    },
  );
  it('refuses a wrong zone or jump host', () => {
    expect(() => register({ zone: 'a b' })).toThrow('A zone is');
    expect(() => register({ jump: { ...login, port: 0 } })).toThrow("The jump host's port");
  });
});

describe('a registered host', () => {
  it('changes only the labels that are named', () => {
    const labelled = after(HOST, (host) => decideLabelHost(host, { zone: 'a', labels: { z: '1', b: '2' } }));
    expect(after(labelled, (host) => decideLabelHost(host, { labels: { z: null, c: '3' } }))).toEqual({ ...HOST, zone: 'a', labels: { b: '2', c: '3' } });
    expect(after(labelled, (host) => decideLabelHost(host, { zone: null, labels: { z: null, b: null } }))).toEqual(HOST);
    expect(decideLabelHost(labelled, { zone: 'a', labels: { z: '1' } })).toEqual({ accepted: true, events: [] });
    const many = Object.fromEntries(Array.from({ length: 33 }, (_, at) => [`l${at}`, 'x']));
    expect(() => after(HOST, (host) => decideLabelHost(host, { labels: many }))).toThrow('at most 32');
  });
  it('follows its name only while it is free', () => {
    const pinned = after(HOST, (host) => decidePinAddress(host, '10.0.0.1'));
    expect([ipAddressOf(after(HOST)), ipAddressOf(pinned)]).toEqual(['203.0.113.5', '10.0.0.1']);
    expect(decidePinAddress(pinned, '10.0.0.1')).toEqual({ accepted: true, events: [] });
    expect(after(evolveHost(pinned, assigned()), (host) => decidePinAddress(host, '10.0.0.2')).ipAddress).toBe('10.0.0.1');
  });
  it('takes another key of its jump host only when a user accepts it', () => {
    const pin =
      (shown: string, agreed?: string): Decide =>
      (host) =>
        decidePinJumpKey(host, shown, agreed);
    const pinned = after(HOST, pin('first'), pin('first', 'of the host'));
    expect(() => after(pinned, pin('second', 'third'))).toThrow('host-key-changed: The jump host');
    expect(after(pinned, pin('second', 'second')).jumpFingerprint).toBe('second');
  });
  it('is reserved for one operation', () => {
    const reserve =
      (operationId: string, lapsedId?: string): Decide =>
      (host) =>
        decideReserveHost(host, { operationId, reservedAt: 'now' }, lapsedId);
    const reserved = after(HOST, reserve('a'), reserve('a'), (host) => decideEndReservation(host, 'b'));
    expect(() => after(reserved, reserve('b'))).toThrow('host-in-use');
    expect(after(reserved, reserve('b', 'a')).reservation?.operationId).toBe('b');
    expect(
      after(
        reserved,
        (host) => decideEndReservation(host, 'a'),
        (host) => decideEndReservation(host, 'a'),
      ),
    ).toEqual(HOST);
    expect(evolveHost(reserved, assigned())).not.toHaveProperty('reservation');
    expect(() => after(evolveHost(reserved, assigned()), reserve('b'))).toThrow('host-in-use');
  });
  it('is needed for each of these', () => {
    const decisions = [
      decideLabelHost(ABSENT_HOST, {}),
      decidePinAddress(ABSENT_HOST, ''),
      decidePinJumpKey(ABSENT_HOST, ''),
      decideReserveHost(ABSENT_HOST, { operationId: '', reservedAt: '' }),
    ];
    for (const decision of decisions) expect(decision).toMatchObject({ refusal: { code: 'unknown-host' } });
  });
});

describe('the data directory of a host', () => {
  const dataDirectory = '/mnt/disk/db';
  const judged = (measured: HostMeasures, dataMount?: string): string =>
    judgeHost({ ...wellMeasured, ...measured }, undefined, { dataDirectory, dataMount })
      .map(({ detail }) => detail)
      .join();
  it('must exist, on the disk that it was on', () => {
    expect(judged({ dataMount: '/mnt/disk' }, '/')).toBe('');
    expect(judged({})).toContain('/mnt/disk/db does not exist');
    expect(judged({ dataMount: '/', unmounted: '/mnt/disk' })).toContain('No disk is mounted on /mnt/disk');
    expect(judged({ dataMount: '/' }, '/mnt/disk')).toContain('No disk is mounted on /mnt/disk');
    expect(judged({ dataMount: '/', diskFreeBytes: 0 })).toContain('free under /mnt/disk/db');
  });
  it('is remembered with its deepest mount point', () => {
    const seenOn = (dataMount: string): HostEvent => ({ type: 'HostChecked', data: { hostId: HOST_ID, problems: [], measured: { dataMount } } });
    expect(foldHost([registered, seenOn('/'), seenOn('/mnt/disk'), seenOn('/')])).toMatchObject({ dataMount: '/mnt/disk' });
  });
});
