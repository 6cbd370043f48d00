import { CLUSTER_ID, existing, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { planOperation } from '../index.js';
import { restrictAccess, type AllowlistOrder, type AllowlistWish } from './restrict-access.js';

const addresses = (count: number): string[] => Array.from({ length: count }, (_, at) => `10.0.${at >> 8}.${at & 255}`);
const orderOf = (wish: AllowlistWish, entries: readonly string[]): AllowlistOrder =>
  (restrictAccess.withAllowlist?.(wish as never, { entries, canonical: (list) => [...new Set(list)] }) as { input: AllowlistOrder }).input;

const refusalOf = (input: AllowlistOrder): string | undefined => {
  const caller = { address: '192.0.2.1', isIn: (list: readonly string[]) => list.includes('192.0.2.1') };
  const context = { clusterId: CLUSTER_ID, generation: 1, offer: { engineVersions: [] }, caller };
  const result = planOperation(existing(...servingCluster()), { kind: 'restrict-access', input }, context);
  return result.planned ? undefined : result.refusal.code;
};

describe('a change of an allowlist', () => {
  it('names the first hundred entries that go, and counts the rest', () => {
    expect(restrictAccess.removes?.({ cluster: existing(...servingCluster()), input: orderOf({ allow: [] }, addresses(250)) })).toMatch(
      /^Removed from the allowlist: 10\.0\.0\.0, .*, 10\.0\.0\.99 and 150 more\.$/,
    );
  });

  it('cannot make the list longer than a whole list may be', () => expect(refusalOf(orderOf({ add: ['192.0.2.1'] }, addresses(10_000)))).toBe('too-big'));

  it('locks out only a caller who could connect before', () => {
    expect([refusalOf(orderOf({ add: ['10.0.0.2'] }, ['10.0.0.1'])), refusalOf(orderOf({ add: ['10.0.0.2'] }, []))]).toEqual([undefined, 'locks-you-out']);
  });

  it('can remove an entry that is no longer accepted, and is not refused for one that stays', () => {
    const entries = ['0.0.0.0', '10.0.0.1'];
    expect([{ remove: ['0.0.0.0'] }, { add: ['10.0.0.2'] }].map((wish) => refusalOf(orderOf(wish, entries)))).toEqual([undefined, undefined]);
  });
});
