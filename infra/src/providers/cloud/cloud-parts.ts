import type { CloudAccounts, PackageRecipe, Secrets } from '@holdfast/domain';
import type { CloudTime } from './cloud-access.js';
import type { HoldingsLedger } from './holdings-ledger.js';

/** What the parts of a cloud provider share. */
export interface CloudParts {
  readonly provider: string;
  readonly accounts: CloudAccounts;
  readonly ledger: HoldingsLedger;
  readonly secrets: Secrets;
  readonly time: CloudTime;
  /** For new clusters. */
  readonly debianRelease: number;
  readonly recipes: readonly PackageRecipe[];
  /** For failures that no caller waits for. */
  readonly warn: (error: unknown, message: string) => void;
}

export const timestamp = (time: CloudTime): string => new Date(time.now()).toISOString();

/** Waits until `ms` have passed since a recorded time, and no longer than `ms` if that was by a clock that is ahead. */
export const waitSince = (time: CloudTime, since: string, ms: number): Promise<void> =>
  time.sleep(Math.max(0, Math.min(ms, Date.parse(since) + ms - time.now())));
