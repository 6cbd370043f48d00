import { primaryOf } from '../cluster/cluster.state.js';
import { acceptedOperation, CLUSTER_ID, existing, given, node, servingCluster, STANDBY } from '../cluster/cluster.test-support.js';
import { storedPasswordReference } from '../cluster/internal-passwords.js';
import { decideRecord } from '../cluster/record.decide.js';
import { hasManagedFailover } from '../cluster/topology.js';
import { isHeld, replayOf, otherSitesAddressesOf } from './standby.state.js';
import { AT, event, GIVEN_UP, HELD, HOLD, LINKED, servingStandby, WEST } from './standby.test-support.js';

const source = (...later: Parameters<typeof existing>) => existing(...servingCluster({ replication: 'sync' }), ...later);
const NAMED = event('EndpointChosen', { onNodes: { dnsName: 'orders.db.test' } });

describe('a source', () => {
  it('keeps the newest link to each standby, and admits its addresses', () => {
    const moved = event('StandbyLinked', { standby: { ...WEST, addresses: ['10.1.0.2'] } });
    expect([source(), source(LINKED), source(LINKED, moved)].map(otherSitesAddressesOf)).toEqual([[], ['10.1.0.1'], ['10.1.0.2']]);
  });
  it('admits the primary of the new source once it has given up its site', () => {
    const adopted = event('SourceSettingsAdopted', { source: { sourceId: WEST.id, sourceName: WEST.name, sourceAddresses: ['10.1.0.3'] } });
    expect([source(LINKED, GIVEN_UP), source(LINKED, GIVEN_UP, adopted)].map(otherSitesAddressesOf)).toEqual([['10.1.0.1'], ['10.1.0.3']]);
  });
  it('is as before once its last standby has left', () => {
    expect(source(LINKED, event('StandbyUnlinked', { standbyId: WEST.id }))).toEqual(source());
  });
  it('is held until the hold expires, is released, or an operation begins', () => {
    expect([AT, HOLD.until].map((time) => isHeld(source(HELD), new Date(time)))).toEqual([true, false]);
    expect(source(HELD, event('SiteReleased'))).toEqual(source());
    expect(isHeld(source(HELD, acceptedOperation('op-2', 'repair-cluster')), new Date(AT))).toBe(false);
  });
  it('has a fenced primary if that could not be started again', () => {
    expect(source(HELD, event('SiteReleased', { isFenced: true })).nodes.map(({ status }) => status)).toEqual(['fenced', 'active', 'active']);
  });
  it('ignores what only a standby records', () => {
    expect(source(event('SourceFollowed', { followed: 'a' }))).toEqual(source());
  });
  it('gives up its DNS name, and keeps its endpoint', () => {
    expect(source(NAMED, event('SiteNameGivenUp')).endpointOnNodes).toEqual({});
  });
});

describe('a site that has given up the writes', () => {
  const former = source(HELD, event('MaintenanceBegan', { subjectId: CLUSTER_ID, until: HOLD.until }), GIVEN_UP);
  const rejoined = (ordinal: number) => event('NodeRejoined', { nodeId: node(ordinal).nodeId, upstreamId: 'west', way: 'as-is' });

  it('is an asynchronous standby with a fenced primary, in a new era', () => {
    const standby = { sourceId: WEST.id, sourceName: 'west', switchId: 'op-switch', isSync: true, former: { primaryId: node(1).nodeId, until: AT } };
    expect(former).toMatchObject({ replication: 'async', standby, swaps: [{ at: AT }] });
    expect([primaryOf(former)?.status, former.heldBy, former.maintenance]).toEqual(['fenced', undefined, undefined]);
    expect([source(), former].map(hasManagedFailover)).toEqual([true, false]);
  });
  it('has no former primary if it had none', () => {
    const { standby } = existing(...servingCluster(), event('NodeReleased', { nodeId: node(1).nodeId }), GIVEN_UP);
    expect(standby).toEqual({ sourceId: WEST.id, sourceName: 'west', switchId: 'op-switch', unfollowedIds: [node(2).nodeId, node(3).nodeId] });
  });
  it('forgets its former primary only when that has rejoined, in its role', () => {
    expect(source(GIVEN_UP, rejoined(2)).standby).toHaveProperty('former');
    expect(source(GIVEN_UP, rejoined(1)).standby).not.toHaveProperty('former');
    expect(source(GIVEN_UP, rejoined(1)).nodes[0]).toMatchObject({ role: 'primary', status: 'active' });
  });
  it('knows which nodes have not followed yet', () => {
    expect(source(GIVEN_UP, rejoined(1), rejoined(3)).standby?.unfollowedIds).toEqual([node(2).nodeId]);
    expect(source(GIVEN_UP, ...[1, 2, 3, 3].map(rejoined)).standby).not.toHaveProperty('unfollowedIds');
  });
  it('drops its links when it takes the settings of its source', () => {
    const adopted = source(LINKED, GIVEN_UP, event('SourceSettingsAdopted', { source: STANDBY, parameters: { jit: 'off' } }));
    expect(adopted).toMatchObject({ standby: STANDBY, parameters: { jit: 'off' } });
    expect([adopted.standbys, adopted.standby?.isSync]).toEqual([undefined, undefined]);
  });
});

describe('a standby', () => {
  const promoted = (more: object = {}) => event('StandbyPromoted', { standbys: [], ...more });

  it('takes its source’s protection with the writes', () => {
    expect(existing(...servingStandby(), promoted({ terminationProtection: true })).terminationProtection).toBe(true);
  });
  it('remembers what it has followed', () => {
    expect(existing(...servingStandby(), event('SourceFollowed', { followed: 'a' })).standby).toEqual({ ...STANDBY, followed: 'a' });
  });
  it('replaces its delay and its stop together', () => {
    const stopped = servingStandby({ delayMs: 1_000, stopAt: AT, stoppedIds: ['n'] });
    expect(replayOf({ ...existing(...stopped).standby })).toStrictEqual({ delayMs: 1_000, stopAt: AT });
    expect(existing(...stopped, event('StandbyReplayChanged')).standby).toEqual(STANDBY);
    expect(replayOf({})).toStrictEqual({});
  });
  it.each([
    [{ isSync: true }, 3, 'sync'],
    [{ isSync: true }, 1, 'async'],
    [{}, 3, 'async'],
  ] as const)('with %j and %i nodes takes over as %s', (standby, nodes, replication) => {
    const cluster = existing(...servingStandby(standby, nodes), promoted());
    expect([cluster.standby, cluster.replication, cluster.hasSoleCopy === true]).toEqual([undefined, replication, replication === 'sync']);
  });
  it('gets the standbys and the DNS name of its source', () => {
    const cluster = existing(...servingStandby(), promoted({ standbys: [WEST], dnsName: 'a.test' }));
    expect(cluster).toMatchObject({ standbys: [WEST], endpointOnNodes: { dnsName: 'a.test' } });
  });
  it('records its promotion once', () => {
    const before = [...servingStandby(), acceptedOperation('op-2', 'switch-site')];
    given(...before)
      .when((cluster) => decideRecord(cluster, 'op-2', promoted()))
      .thenAccepted(promoted());
    given(...before, promoted())
      .when((cluster) => decideRecord(cluster, 'op-2', promoted()))
      .thenAccepted();
  });
  it('copies each internal password to a secret of its own', () => {
    const references = (['superuser', 'replication', 'pool', 'check'] as const).map((login) => storedPasswordReference(CLUSTER_ID, login));
    expect(new Set(references).size).toBe(4);
  });
});
