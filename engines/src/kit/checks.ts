import { messageOf, type FindingKind, type FindingRemedy, type Observation, type Observed, type SkippedCheck } from '@holdfast/domain';

/** Time limits of one statement, and of its wait for a lock. */
export const CHECK_MS = { server: 5_000, database: 30_000, lock: 1_000 } as const;
/** The most rows that one statement reads of each. */
export const CHECKED_MAX = { sessions: 20, waits: 200, largest: 200, indexes: 50_000 } as const;

/** `skip` reports a part that the check has left out. */
export type Check = readonly [kinds: readonly FindingKind[], read: (skip: (reason: string) => void) => Promise<readonly Observation[]>];

/** Runs the checks in turn. One that fails is reported as skipped, and the others still run. */
export const runChecks = async (checks: readonly Check[]): Promise<Observed> => {
  const [observations, skipped] = [[] as (readonly Observation[])[], [] as SkippedCheck[]];
  for (const [kinds, read] of checks) {
    const skip = (reason: string): void => {
      if (!skipped.some((known) => known.kinds === kinds)) skipped.push({ kinds, reason });
    };
    try {
      observations.push(await read(skip));
    } catch (error) {
      skip(`The server says: ${messageOf(error)}`);
    }
  }
  return { observations: observations.flat(), skipped };
};

export const INDEX_KINDS: readonly FindingKind[] = ['invalid-index', 'duplicate-index', 'unused-index'];
export const TRANSACTION_KINDS: readonly FindingKind[] = ['long-transaction', 'idle-transaction'];

export const END_SESSION = 'Have its client commit or roll back. If it cannot, end the session, which rolls its transaction back.';
export const OWN_SESSION: FindingRemedy = {
  advice: 'The session is Holdfast’s own or the server’s, such as that of a backup. Wait for it, or cancel its operation.',
};
export const CHECK_RARE_USES = 'Make sure that no rare job, such as a monthly report, and no standby cluster needs it.';
