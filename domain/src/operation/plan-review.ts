/**
 * A sentence for a plan's `warnings`. A plain one is shown as a note.
 * `danger`: data or a way back can be lost, clients stay shut out until somebody acts, or strangers get access.
 * `omitted`: it does not apply to this cluster, or another part of the plan says it. It stays in `warnings`, which agreed hashes cover.
 * `basis`: where a figure comes from. It is shown as a note, and is not in `warnings`: it adds no risk to an operation that is already scheduled.
 */
export type Warning = string | { readonly danger: string } | { readonly omitted: string } | { readonly basis: string };

export interface ValueChange {
  readonly name: string;
  readonly from: string;
  readonly to: string;
}

/** What people are shown in place of a plan's `warnings`. The API adds it to a plan after hashing that. */
export interface PlanReview {
  readonly changes: readonly ValueChange[];
  readonly dangers: readonly string[];
  readonly notes: readonly string[];
}
