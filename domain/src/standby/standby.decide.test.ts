import type { ClusterEvent } from '../cluster/cluster.events.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { acceptedOperation, CLUSTER_ID, clusterFor, existing, given, node, servingCluster } from '../cluster/cluster.test-support.js';
import type { Decision } from '../kernel/decision.js';
import { sameAddresses } from '../ports/machine.js';
import { decideGivingUp, decideHold, decideLink, decideRelease, decideUnlink, linkOf, settingsToFollow, STANDBYS_MAX } from './standby.decide.js';
import { AT, event, GIVEN_UP, HELD, HOLD, LINKED, WEST } from './standby.test-support.js';

const after = (later: ClusterEvent[], decide: (source: ExistingCluster) => Decision<ClusterEvent>, before = servingCluster()) =>
  given(...before, ...later).when((source) => decide(source as ExistingCluster));

const STOPPED = event('ClusterStopped');

describe('a link', () => {
  const link = (source: ExistingCluster) => decideLink(source, WEST);
  const others = Array.from({ length: STANDBYS_MAX }, (_, at) => event('StandbyLinked', { standby: { ...WEST, id: `c-${at}` } }));

  it('is recorded once', () => {
    after([], link).thenAccepted(LINKED);
    after([LINKED], link).thenAccepted();
  });
  it.each([{ nodeNames: ['west-2'] }, { addresses: [] }])('is renewed for %j, even while the source could get no other', (changes) => {
    const standby = { ...WEST, ...changes };
    after([LINKED, STOPPED], (source) => decideLink(source, standby)).thenAccepted(event('StandbyLinked', { standby }));
  });
  it.each([
    ['cluster-is-standby', [GIVEN_UP]],
    ['cluster-not-running', [STOPPED]],
    ['source-is-changing', [acceptedOperation('op-2', 'delete-cluster')]],
    ['too-many-standbys', others],
  ])('is refused with %s', (code, later) => void after(later, link).thenRefused('conflict', code));
  it.each(['revert-restore', 'finish-upgrade', 'cancel-migration'])('is refused while the source waits for %s', (kind) => {
    after([], link, clusterFor(kind)).thenRefused('conflict', 'source-is-changing');
  });
  it('is removed once', () => {
    after([LINKED], (source) => decideUnlink(source, WEST.id)).thenAccepted(event('StandbyUnlinked', { standbyId: WEST.id }));
    after([], (source) => decideUnlink(source, WEST.id)).thenAccepted();
  });
  it('names every node, and the addresses that are known', () => {
    const standby = existing(...servingCluster({ nodes: 2 }), event('NodeProvisioned', { nodeId: node(2).nodeId, address: '10.1.0.2', port: 5432 }));
    expect(linkOf(standby)).toEqual({ id: CLUSTER_ID, name: 'orders', nodeNames: [node(1).name, node(2).name], addresses: ['10.1.0.2'] });
  });
});

describe('a hold', () => {
  const hold = (source: ExistingCluster) => decideHold(source, HOLD);

  it.each([[[]], [[HELD]]])('is taken, and renewed by its switch', (later) => after(later, hold).thenAccepted(HELD));
  it.each([
    ['site-taken-over', GIVEN_UP],
    ['source-busy', acceptedOperation('op-2', 'add-node')],
    ['source-busy', acceptedOperation('op-2', 'restore-rows')],
    ['source-busy', event('SiteHeld', { ...HOLD, operationId: 'op-other' })],
    ['source-not-serving', STOPPED],
    ['source-not-serving', event('NodeFenced', { nodeId: node(1).nodeId })],
  ])('is refused with %s', (code, later) => void after([later], hold).thenRefused('conflict', code));
  it('does not wait for a backup', () => after([acceptedOperation('op-2', 'back-up-cluster')], hold).thenAccepted(HELD));
  it('is released only by its switch', () => {
    after([HELD], (source) => decideRelease(source, HOLD.operationId, false)).thenAccepted(event('SiteReleased'));
    after([HELD], (source) => decideRelease(source, HOLD.operationId, true)).thenAccepted(event('SiteReleased', { isFenced: true }));
    for (const later of [[], [HELD]]) after(later, (source) => decideRelease(source, 'op-other', false)).thenAccepted();
  });
});

describe('a source gives up the writes', () => {
  const west = { ...existing(...servingCluster()), id: WEST.id, name: WEST.name };
  const to = (switchId: string, lostSince?: string) => (source: ExistingCluster) => decideGivingUp(source, west, switchId, lostSince);

  it('to the planned switch that holds it', () => after([HELD], to(HOLD.operationId)).thenAccepted(event('SiteGivenUp', GIVEN_UP.data)));
  it.each([AT, ''])('to a forced switch that loses the writes since "%s", whoever holds it', (lostSince) => {
    after([HELD], to('op-forced', lostSince)).thenAccepted(event('SiteGivenUp', { ...GIVEN_UP.data, switchId: 'op-forced', lostSince }));
  });
  it('once, to the first switch', () => {
    after([GIVEN_UP], to(HOLD.operationId)).thenAccepted();
    after([GIVEN_UP], to('op-forced', AT)).thenRefused('conflict', 'site-taken-over');
  });
  it('but not after a failover has begun', () => {
    after([HELD, acceptedOperation('op-2', 'fail-over-cluster')], to(HOLD.operationId)).thenRefused('conflict', 'switch-overtaken');
  });
});

describe('the settings to follow', () => {
  const source = existing(...servingCluster());
  const named = { sourceId: CLUSTER_ID, sourceName: 'orders', sourceAddresses: [] };

  it('are few of a plain source', () => expect(settingsToFollow(source, WEST)).toStrictEqual({ source: named, logins: {} }));
  it('have the addresses of its primary alone, and the private one only if it is private', () => {
    const nodes = source.nodes.map((each, at) => ({
      ...each,
      address: `192.0.2.${at}`,
      addresses: { ...sameAddresses(`192.0.2.${at}`), peers: `10.0.0.${at}` },
    }));
    const admitted = (privacy: object) => settingsToFollow({ ...source, nodes, ...privacy }, WEST).source.sourceAddresses;
    expect([admitted({}), admitted({ private: true })]).toEqual([['192.0.2.0'], ['192.0.2.0', '10.0.0.0']]);
  });
  it('have the names of both sites, and logins whose secrets are the standby’s own', () => {
    const settings = { parameters: { jit: 'off' }, extensions: ['vector'], userPasswords: [{ user: 'ann', setAt: AT }] };
    const login = { user: 'app', reference: `cluster/${CLUSTER_ID}/application` };
    const names = { alternativeNames: ['a.test', 'b.test'], endpointOnNodes: { dnsName: 'c.test' } };
    const rich = { ...source, ...settings, ...names, replication: 'sync', logins: { application: login, cdc: login } } as unknown as ExistingCluster;
    expect(settingsToFollow(rich, { id: WEST.id, alternativeNames: ['b.test'] })).toEqual({
      ...settings,
      source: { ...named, isSync: true },
      logins: { application: expect.objectContaining({ user: 'app', reference: expect.stringContaining(WEST.id) }) },
      alternativeNames: ['b.test', 'a.test', 'c.test'],
    });
  });
});
