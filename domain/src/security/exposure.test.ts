import { describe, expect, it } from '@jest/globals';
import { judgeExposure } from './exposure.js';
import { PORTS_OF_MACHINES } from './known-ports.js';

const KNOWN = [...PORTS_OF_MACHINES, { ports: [5432] }];
const CLUSTER = { name: 'shop', provider: 'ssh', allowlist: ['10.0.0.0/24'], nodes: [{ name: 'shop-1', status: 'active', certificate: {} }] };
const own = (port, address = '10.0.0.1', protocol = 'tcp') => ({ protocol, address, port, isOwn: true });
const foreign = (...args) => ({ ...own(...args), isOwn: false });
const told = (findings) => findings.map(({ check, verdict, found }) => `${check} ${verdict} ${found.split(': ')[1] ?? ''}`.trim());
const judged = (exposure, cluster = {}, known = KNOWN) =>
  told(judgeExposure({ ...CLUSTER, ...cluster }, known, [{ name: 'shop-1', exposure: { listeners: [], ...exposure } }]));

describe('the exposure of a cluster', () => {
  it('has no finding if all ports are known and filtered', () => {
    const listeners = [own(5432), own(4747, '0.0.0.0', 'udp'), foreign(22, '::'), foreign(25, '::1'), foreign(53, '127.0.0.53', 'udp')];
    const accounts = { passwordless: [], superusers: [], plaintext: [] };
    expect(judged({ listeners, filteredPorts: [5432], isDiskEncrypted: true, accounts })).toEqual([]);
  });

  it.each([
    [{ allowlist: undefined }, ['allowlist note']],
    [{ allowlist: ['0.0.0.0/0'], provider: 'aws' }, ['allowlist bad']],
    [{ allowlist: [], provider: 'local' }, []],
    [{ hasOpenCheck: true }, ['health-check bad']],
    [{ nextAuthority: {} }, ['former-ca note']],
    [{ nodes: [{ status: 'active' }, { status: 'joining' }] }, ['no-tls bad']],
    [{ nodes: [{ status: 'active' }], provider: 'local' }, ['no-tls note']],
  ])('judges %j', (cluster, expected) => {
    expect(judged({}, cluster)).toEqual(expected);
  });

  it('names a port that the loaded rules leave out, if there is a list and a firewall', () => {
    expect(judged({ listeners: [own(5432)], filteredPorts: [] })).toEqual(['unfiltered-port bad 5432']);
    expect(judged({ listeners: [own(5432)] })).toEqual([]);
    expect(judged({ listeners: [own(5432)], filteredPorts: [] }, {}, [{ ports: [5432], filtersItself: true }])).toEqual([]);
    expect(judged({ listeners: [own(5432)], filteredPorts: [] }, { allowlist: [] })).toEqual(['allowlist note']);
  });

  it('names a port of a local node that is not on loopback', () => {
    expect(judged({ listeners: [own(5432, '127.1.0.1'), own(5432, '::')] }, { provider: 'local' })).toEqual(['unfiltered-port note [::]:5432']);
  });

  it('tells its own unknown ports from those of other programs', () => {
    const listeners = [own(9000, '::1'), own(5432, '10.0.0.1', 'udp'), foreign(111), foreign(111, '::'), foreign(111, '::', 'udp')];
    expect(judged({ listeners })).toEqual(['unknown-port bad 10.0.0.1:5432 (UDP), [::1]:9000', 'other-programs note 111, 111 (UDP)']);
  });

  it('accepts a free port only on 127.0.0.1', () => {
    const listeners = [own(40_000, '127.0.0.1'), own(40_001, '::ffff:127.0.0.1'), own(40_002, '0.0.0.0')];
    expect(judged({ listeners }, {}, [{ ports: 'free' }])).toEqual(['unknown-port bad 0.0.0.0:40002']);
  });

  it('names a port for other nodes that asks for no login', () => {
    expect([true, false].map((isOpenToPeers) => judged({ isOpenToPeers }))).toEqual([['peer-login bad'], []]);
  });

  it('names the ports that never ask for a login, which is bad without an allowlist', () => {
    const [exposure, known] = [{ listeners: [own(9281), foreign(9281, '::1')] }, [{ ports: [9281], login: 'none' }]];
    expect(judged(exposure, {}, known)).toEqual(['peer-login note 9281']);
    expect(judged(exposure, { allowlist: [] }, known)).toEqual(['allowlist note', 'peer-login bad 9281']);
  });

  it('names at most ten accounts', () => {
    const accounts = { passwordless: ['guest'], superusers: ['eve'], plaintext: [...'abcdefghijkl', 'holdfast_check'] };
    expect(judged({ accounts })).toEqual(['passwordless bad guest', 'superusers bad eve', 'plaintext note a, b, c, d, e, f, g, h, i, j and 2 more']);
  });

  it("accepts a further superuser of Holdfast's only during an upgrade or a migration", () => {
    const accounts = { passwordless: [], superusers: ['holdfast_reverse_1'], plaintext: [] };
    expect([{ upgrade: {} }, { migration: {} }, {}].map((cluster) => judged({ accounts }, cluster).length)).toEqual([0, 0, 1]);
  });

  it('says once what machines have in common, and what it could not check', () => {
    const exposure = { listeners: [], isDiskEncrypted: false };
    const machines = [
      { name: 'shop-1', exposure },
      { name: 'shop-2', exposure: { ...exposure, accountsProblem: 'refused' } },
      { name: 'shop-3', problem: 'silent' },
    ];
    expect(judgeExposure(CLUSTER, KNOWN, machines)).toMatchObject([
      { check: 'disk', machines: ['shop-1', 'shop-2'] },
      { found: 'not checked: refused', machines: ['shop-2'] },
      { found: 'not checked: silent', machines: ['shop-3'] },
    ]);
  });
});
