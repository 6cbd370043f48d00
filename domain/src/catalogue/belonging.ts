// The terms in which Holdfast describes what a cluster has besides its rows. The description itself is in cluster/belongings.ts.

/** The ways in which a cluster's contents reach other servers, or a file. */
export type Transfer = 'restore' | 'clone' | 'undelete' | 'restoreInPlace' | 'upgrade' | 'export';

/** Sentences for the plan, or for the notes of an export. @param target the name of the cluster that results */
type Saying<C> = string | ((source: C, target: string) => string);

/** What a transfer does with one belonging. Whatever it does not keep, it must name. */
export type Fate<C> =
  | { readonly is: 'kept'; readonly says?: Saying<C> }
  | { readonly is: 'left'; readonly says: Saying<C> }
  | { readonly is: 'refused'; readonly says: Saying<C>; readonly code: string };

export type Belonging<C, T extends Transfer = Transfer> = Readonly<Record<T, Fate<C>>> & {
  /** If absent, every cluster may have it. */
  readonly isIn?: (cluster: C) => boolean;
  /** Backups whose `details` lack this key are from before they held all of it. `says` tells what they lack. */
  readonly savedSince?: { readonly detail: string; readonly says: string };
};

export const KEPT = { is: 'kept' } as const;
export const ALWAYS_KEPT = { restore: KEPT, clone: KEPT, undelete: KEPT, restoreInPlace: KEPT, upgrade: KEPT, export: KEPT } as const;

/** For a cluster beside its source. */
export const inCopies = <const F>(fate: F): Record<'restore' | 'clone', F> => ({ restore: fate, clone: fate });
export const inNewClusters = <const F>(fate: F): Record<'restore' | 'clone' | 'undelete', F> => ({ ...inCopies(fate), undelete: fate });
export const inRestores = <const F>(fate: F): Record<Exclude<Transfer, 'upgrade' | 'export'>, F> => ({ ...inNewClusters(fate), restoreInPlace: fate });

/** Something that users make inside the servers. No export holds it. */
export type ServerContent = Belonging<{ readonly engine: string; readonly extensions?: readonly string[] }, Exclude<Transfer, 'export'>>;

/** An engine's part of the description. */
export interface ServerContents {
  /** Users other than Holdfast's, with their passwords, and the rights of all. */
  readonly accounts: ServerContent;
  /** Of databases, tables, topics and indexes, and those of the servers that were not set through Holdfast. */
  readonly settings: ServerContent | 'none';
  /** What runs on a schedule. Where it is not kept, the driver restores `withoutJobs`. */
  readonly jobs: ServerContent | 'none';
  /** Connections with other systems, such as subscriptions, slots and queues. */
  readonly links: ServerContent | 'none';
  /** Data that the engine itself does not make durable. */
  readonly volatileData: ServerContent | 'none';
  /** Rows or messages. Only for an engine whose backups have not always held them. */
  readonly records?: ServerContent;
}

/** For engines whose backups hold the hashes of passwords. */
export const ACCOUNTS_WITH_PASSWORDS: ServerContent = {
  ...ALWAYS_KEPT,
  ...inCopies({
    is: 'kept',
    says: 'Users that you created with the engine’s own client keep their passwords, which then open both clusters. Change them in the copy.',
  }),
  restoreInPlace: {
    is: 'kept',
    says: 'Users and their rights return with the data. One that was dropped since, or whose password was changed without Holdfast, can log in as before.',
  },
};
