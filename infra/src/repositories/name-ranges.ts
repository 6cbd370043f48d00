import type { NameRange, PageRequest } from '@holdfast/domain';

/** Sorts before every character of a name, so no name lies between `name` and `name` followed by it. */
export const LOWEST = '!';
/** Few names lie between two skipped ranges. */
export const KEYS_BEFORE_RANGE = 50;
/** An argument of a command has at most 128 KiB. */
const PATTERN_LENGTH_MAX = 30_000;

/** The ranges that a page leaves out: sorted, and without two that touch. */
export const skippedBy = ({ after, skip }: Omit<PageRequest, 'limit'>): NameRange[] => {
  const all = after === undefined ? [...skip] : [{ from: '', to: after + LOWEST }, ...skip];
  const merged: NameRange[] = [];
  for (const range of all.filter(({ from, to }) => from < to).sort((one, other) => (one.from < other.from ? -1 : 1))) {
    const before = merged.at(-1);
    if (before === undefined || before.to < range.from) merged.push(range);
    else if (before.to < range.to) merged[merged.length - 1] = { from: before.from, to: range.to };
  }
  return merged;
};

export const rangeOf = (name: string, ranges: readonly NameRange[]): NameRange | undefined => ranges.find(({ from, to }) => from <= name && name < to);

/** Patterns for the beginnings of names that all lie in the range. Its bounds may come from a repository, so only the characters of names are used. */
const beginningsIn = ({ from, to }: NameRange): string[] => {
  const between = (start: string, low = '', high = '~'): string[] => {
    const groups = ['0123456789', 'ABCDEFGHIJKLMNOPQRSTUVWXYZ', 'abcdefghijklmnopqrstuvwxyz'].map((group) =>
      group.split('').filter((each) => low < each && each < high),
    );
    const spans = groups.flatMap((group) => (group.length === 0 ? [] : [`${group[0]}-${group.at(-1)}`]));
    return spans.length > 0 && /^[\w./-]{0,200}$/.test(start) ? [`${start.replaceAll('.', '[.]')}[${spans.join('')}]`] : [];
  };
  let shared = 0;
  while (shared < from.length && from[shared] === to[shared]) shared += 1;
  const patterns = between(to.slice(0, shared), from[shared], to[shared]);
  for (let at = shared + 1; at < Math.min(200, from.length); at += 1) patterns.push(...between(from.slice(0, at), from[at]));
  for (let at = shared + 1; at < Math.min(200, to.length); at += 1) patterns.push(...between(to.slice(0, at), '', to[at]));
  return patterns;
};

/** For `grep -E`: matches nearly all names in the ranges, and no other. A folder's server need not send those. */
export const patternOf = (ranges: readonly NameRange[]): string => {
  let length = 0;
  // The shortest stand for the most names.
  const patterns = ranges.flatMap(beginningsIn).sort((one, other) => one.length - other.length);
  return `^(${['/', ...patterns.filter((pattern) => (length += pattern.length + 1) <= PATTERN_LENGTH_MAX)].join('|')})`;
};

/** The request for scripts/page.pl, after a line with `patternOf`. */
export const pageInput = (request: PageRequest): string => {
  const skipped = skippedBy(request);
  return [patternOf(skipped), request.limit, ...skipped.flatMap(({ from, to }) => [from, to]), ''].join('\n');
};
