import type { ClusterMode } from '../catalogue/capabilities.js';

/** A publication of all tables of a database. */
export interface CapturePublication {
  readonly database: string;
  readonly name: string;
}

/** A logical replication slot. Its name is unique in the cluster. */
export interface CaptureSlot {
  readonly database: string;
  readonly name: string;
  /** The output plugin, such as `pgoutput`. */
  readonly plugin: string;
}

/** Publications and slots. Both lists are empty where the engine has a binary log instead. */
export interface CaptureObjects {
  readonly publications: readonly CapturePublication[];
  readonly slots: readonly CaptureSlot[];
}

export const NO_CAPTURE_OBJECTS: CaptureObjects = { publications: [], slots: [] };

/** What holds for change data capture in one version and mode of an engine. */
export interface CaptureSupport {
  /** `slots`: the server keeps each consumer's position, and the log after it. `binary-log`: consumers keep their positions, and the log expires by age. */
  readonly source: 'slots' | 'binary-log';
  /** Whether a consumer resumes on the new primary without a gap after a switchover or failover. */
  readonly survivesFailover: boolean;
  /** Sentences for the plan: what consumers and applications must expect. */
  readonly caveats: readonly string[];
}

/** An engine's answer for a version and mode. `whyNot` is a sentence. */
export type CaptureTrait = (cluster: { readonly version: string; readonly mode: ClusterMode }) => CaptureSupport | { readonly whyNot: string };

const isSamePublication = (one: CapturePublication, other: CapturePublication): boolean => one.database === other.database && one.name === other.name;

/** Returns those of `wanted` that `present` lacks. */
export const missingCaptureObjects = (
  wanted: CaptureObjects,
  present: { readonly publications: readonly CapturePublication[]; readonly slots: readonly { readonly name: string }[] },
): CaptureObjects => ({
  publications: wanted.publications.filter((one) => !present.publications.some((other) => isSamePublication(one, other))),
  slots: wanted.slots.filter((one) => !present.slots.some(({ name }) => name === one.name)),
});

/** A slot of `added` replaces an earlier one of its name. */
export const joinCaptureObjects = (before: CaptureObjects, added: CaptureObjects): CaptureObjects => {
  const kept = missingCaptureObjects(before, added);
  return { publications: [...kept.publications, ...added.publications], slots: [...kept.slots, ...added.slots] };
};

/** The cluster with change data capture off, and without its login. */
export const withoutChangeCapture = <C extends { readonly changeCapture?: CaptureObjects; readonly logins?: { readonly cdc?: unknown } }>(cluster: C): C => {
  if (cluster.changeCapture === undefined) return cluster;
  const { changeCapture: _, logins: all, ...rest } = cluster;
  const { cdc: __, ...logins } = { ...all };
  return { ...rest, ...(Object.keys(logins).length > 0 && { logins }) } as C;
};
