import type { Precheck } from '@holdfast/domain';
import type { OpenCluster } from '../cluster/cluster-access.js';
import { presentable, Refused } from '../calls/failures.js';

const LISTED_MAX = 10;
const TEXT_MAX = 3_000;

export const expectPassed = (open: OpenCluster, checks: readonly Precheck[], accepted: readonly string[], how: 'live' | 'in place' = 'live'): void => {
  const found = describeFailed(open, checks, accepted);
  if (found !== undefined) throw new Refused({ code: 'upgrade-checks-failed', detail: `${open.cluster.name} cannot be upgraded ${how}. ${found}` });
};

/** Undefined if every check is green or accepted. */
export const describeFailed = ({ cluster }: OpenCluster, checks: readonly Precheck[], accepted: readonly string[]): string | undefined => {
  const failed = checks.filter(({ id, level }) => level === 'red' || (level === 'amber' && !accepted.includes(id)));
  if (failed.length === 0) return undefined;
  const named = (fix: string): string => fix.replaceAll(/(?<=holdfast [a-z -]+ )CLUSTER\b/g, cluster.name);
  const describe = ({ id, level, found, objects = [], fix = '' }: Precheck): string =>
    `${id} (${level}): ${found}${objects.length > 0 ? ` (${objects.slice(0, LISTED_MAX).join(', ')})` : ''} ${named(fix)}`;
  const advice = failed.some(({ level }) => level === 'red')
    ? 'Red checks cannot be accepted.'
    : `To continue anyway:${failed.map(({ id }) => ` --accept ${id}`).join('')}`;
  return `${listed(failed.map(describe))} ${advice}`;
};

/** Facts stay small, and can hold neither control characters nor half of a surrogate pair. */
export const listed = (texts: readonly string[]): string =>
  presentable(texts.slice(0, LISTED_MAX).join(' '))
    .slice(0, TEXT_MAX)
    .replaceAll(/[\p{Cc}\p{Cs}]/gu, ' ');
