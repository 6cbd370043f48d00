// Fits an allowlist into a cloud's firewall, which takes few entries. The result never admits less than the list: the machines enforce that exactly.

/** Where a migration's relay may listen. No allowlist covers its port, since the source connects to it. */
export const RELAY_PORTS = { first: 30_000, count: 2_000 } as const;

interface Range {
  readonly first: number;
  readonly bits: number;
}

/** Enough for clients in each of the three private blocks, which are therefore never merged into a range with public addresses. */
const CLIENT_RANGES_MIN = 3;

/**
 * Returns at most `max` IPv4 ranges that hold all these addresses. Cloud machines have no IPv6 address.
 * Holdfast's addresses are not merged with the clients', which could span the internet between them.
 */
export const firewallSources = (clients: readonly string[], holdfast: readonly string[], max: number): { sources: string[]; isWider: boolean } => {
  const listed = disjoint(rangesIn(clients));
  const others = disjoint(rangesIn(holdfast)).filter((range) => !listed.some((outer) => holds(outer, range)));
  const own = covering(others, max - Math.min(listed.length, CLIENT_RANGES_MIN));
  const sources = disjoint([...own, ...covering(listed, max - own.length)]).map(textOf);
  return { sources, isWider: listed.length + others.length > max };
};

/** Reports whether an entry in canonical form lies within one of these IPv4 ranges. */
export const isWithin = (ranges: readonly string[], entry: string): boolean =>
  rangesIn([entry]).some((inner) => rangesIn(ranges).some((outer) => holds(outer, inner)));

/** Merges the nearest ranges first, and stops as soon as they fit. */
const covering = (ranges: readonly Range[], max: number): readonly Range[] => {
  let merged = ranges;
  for (let bits = 31; bits >= 0 && merged.length > max; bits -= 1) {
    let surplus = merged.length - max;
    const next: Range[] = [];
    for (const range of merged) {
      const [last, outer] = [next.at(-1), { first: range.first - (range.first % sizeOf(bits)), bits }];
      if (surplus === 0 || last === undefined || !holds(outer, last)) next.push(range);
      else [next[next.length - 1], surplus] = [outer, surplus - 1];
    }
    merged = next;
  }
  return merged;
};

/** In ascending order. Two ranges are disjoint or nested, and the enclosing one sorts first. */
const disjoint = (ranges: readonly Range[]): Range[] => {
  const kept: Range[] = [];
  for (const range of ranges.toSorted((one, other) => one.first - other.first || one.bits - other.bits)) {
    const last = kept.at(-1);
    if (last === undefined || !holds(last, range)) kept.push(range);
  }
  return kept;
};

const sizeOf = (bits: number): number => 2 ** (32 - bits);
const holds = (outer: Range, inner: Range): boolean => outer.bits <= inner.bits && inner.first >= outer.first && inner.first < outer.first + sizeOf(outer.bits);

const rangesIn = (entries: readonly string[]): Range[] =>
  entries
    .filter((entry) => !entry.includes(':'))
    .map((entry) => {
      const [address, bits = '32'] = entry.split('/') as [string, string?];
      return { first: address.split('.').reduce((sum, byte) => sum * 256 + Number(byte), 0), bits: Number(bits) };
    });

const textOf = ({ first, bits }: Range): string => `${[24, 16, 8, 0].map((shift) => (first >>> shift) & 255).join('.')}/${bits}`;
