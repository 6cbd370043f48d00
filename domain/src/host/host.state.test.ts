import { foldHost, HOST_FOLD, hostIdOf, hostSecretsPrefix, hostStatusWord, hostStream, judgeHost, type ExpectedMachine, type HostEvent, type HostMeasures, type RegisteredHost } from './host.state.js';
import { assigned, assignment, checked, HOST_ID, pinned, registered, removed, tooSmall, wellMeasured } from './host.test-support.js';

const present = (...history: HostEvent[]): RegisteredHost => {
  const host = foldHost([registered, ...history]);
  if (host.status !== 'registered') throw new Error('It is not registered.');
  return host;
};

describe('a host', () => {
  it('is what its facts say', () => {
    expect(present(pinned(), checked(), assigned())).toEqual({
      ...{ status: 'registered', id: HOST_ID, address: '203.0.113.5', port: 22, user: 'admin', keyReference: `host/${HOST_ID}/private-key` },
      ...{ fingerprint: 'SHA256:first', check: { problems: [], measured: wellMeasured }, assignment: assignment() },
    });
  });
  it('is told in one word', () => {
    expect(hostStatusWord(present())).toBe('unchecked');
    expect(hostStatusWord(present(checked(tooSmall)))).toBe('refused');
    expect(hostStatusWord(present(checked()))).toBe('free');
    expect(hostStatusWord(present(checked(), assigned(), checked(tooSmall)))).toBe('in-use');
    expect(hostStatusWord(present(checked(), assigned(), { type: 'HostFreed', data: { hostId: HOST_ID, machineId: 'c-orders-1-n1' } }))).toBe('free');
  });
  it('is absent without facts, and forgets everything but its key when it is removed', () => {
    expect(foldHost([])).toEqual({ status: 'absent' });
    expect(foldHost([pinned()])).toEqual({ status: 'absent' });
    expect(foldHost([registered, pinned(), removed])).toEqual({ status: 'removed', id: HOST_ID, keyReference: `host/${HOST_ID}/private-key` });
    expect(foldHost([registered, pinned(), removed, registered])).not.toHaveProperty('fingerprint');
  });
  it('is not changed by a fact of a newer version', () => {
    expect(foldHost([registered, { type: 'HostPainted', data: { hostId: HOST_ID } } as unknown as HostEvent])).toEqual(foldHost([registered]));
  });
  it('has an id that no other server has', () => {
    expect(hostIdOf('203.0.113.5', 22)).toBe(HOST_ID);
    expect(hostIdOf('DB.Example.com', 2222)).toBe('db.example.com-2222');
    expect(hostIdOf('2001:db8::5', 22)).toBe('2001_db8__5-22');
    expect(hostStream(HOST_ID)).toBe(`host-${HOST_ID}`);
    expect(hostSecretsPrefix(`${HOST_ID}0`).startsWith(hostSecretsPrefix(HOST_ID))).toBe(false);
  });
});

const problemsOf = (changes: Partial<HostMeasures>, expected?: ExpectedMachine): readonly string[] => judgeHost({ ...wellMeasured, ...changes }, expected).map(({ code }) => code);
const detailOf = (changes: Partial<HostMeasures>): string => judgeHost({ ...wellMeasured, ...changes })[0]?.detail ?? '';

describe('a host', () => {
  it('is used when nothing is wrong with it', () => {
    expect(problemsOf({})).toEqual([]);
    expect(problemsOf({ system: 'ubuntu', systemVersion: '24.04' })).toEqual([]);
  });
  it('runs Debian or Ubuntu', () => {
    expect(detailOf({ system: 'alpine', systemVersion: '3.20' })).toMatch(/alpine 3\.20.*Debian or Ubuntu/);
    expect(detailOf({ system: undefined })).toMatch(/os-release.*Debian or Ubuntu/);
    expect(problemsOf({ system: 'arch', systemVersion: undefined })).toEqual(['host-system-unsupported']);
  });
  it('keeps services by systemd', () => {
    expect(problemsOf({ hasSystemd: false })).toEqual(['host-without-systemd']);
  });
  it('lets its user become root without a password', () => {
    expect(problemsOf({ becomesRoot: false })).toEqual(['host-without-root']);
    expect(problemsOf({ becomesRoot: undefined })).toEqual(['host-without-root']);
  });
  it('has room', () => {
    expect(detailOf({ diskFreeBytes: 3 * 1024 ** 3 })).toMatch(/^3\.0 GiB.*\/var\/lib.* 5\.0 GiB/);
    expect(problemsOf({ diskFreeBytes: 5 * 1024 ** 3 })).toEqual([]);
    expect(problemsOf({ diskFreeBytes: undefined })).toEqual(['host-disk-too-small']);
  });
  it('has a clock that is right, told with the measured figure', () => {
    expect(detailOf({ clockOffsetMs: 3_600_000 })).toMatch(
      / 3600\.0 s ahead.*within 0\.0 s.* 30 s.*systemd-timesyncd/,
    );
    expect(detailOf({ clockOffsetMs: -45_000 })).toContain('45.0 s behind');
    expect(problemsOf({ clockOffsetMs: 30_000, clockUncertaintyMs: 0 })).toEqual([]);
    expect(problemsOf({ clockOffsetMs: 31_000, clockUncertaintyMs: 2_000 })).toEqual([]);
    expect(problemsOf({ clockOffsetMs: undefined, clockUncertaintyMs: undefined })).toEqual(['host-clock-off']);
  });
  it('is not the node of another cluster', () => {
    const marker = { machineId: 'c-shop-1-n1', clusterId: 'c-shop-1', owner: 'us' };
    expect(problemsOf({ marker })).toEqual(['host-taken']);
    expect(problemsOf({ marker }, { machineId: 'c-shop-1-n1', owner: 'us' })).toEqual([]);
    expect(problemsOf({ marker }, { machineId: 'c-shop-1-n2', owner: 'us' })).toEqual(['host-taken']);
    expect(problemsOf({ marker }, { machineId: 'c-shop-1-n1', owner: 'another control plane' })).toEqual(['host-taken']);
  });
  it('is told everything that is wrong at once', () => {
    expect(problemsOf({ becomesRoot: false, diskFreeBytes: 0, clockOffsetMs: 90_000 })).toEqual(['host-without-root', 'host-disk-too-small', 'host-clock-off']);
  });
});

describe('the fold of the event store', () => {
  it('gives the state that the events give', () => {
    expect(HOST_FOLD.evolve(HOST_FOLD.initial, registered as never)).toEqual(foldHost([registered]));
  });
});

it('keeps the networks of a host when a later check does not reach it', () => {
  const check = (measured: object) => ({ type: 'HostChecked', data: { hostId: 'h', problems: [], measured } }) as const;
  expect(foldHost([registered, check({ networks: ['10.0.0.5/24'] }), check({})])).toMatchObject({ networks: ['10.0.0.5/24'] });
});
