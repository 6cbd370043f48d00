/** The result of one check. `note`: it works, or is not needed now, but is worth knowing. */
export interface Finding {
  readonly what: string;
  readonly verdict: 'good' | 'note' | 'bad';
  readonly found: string;
  /** What to do; absent when there is nothing to do. */
  readonly advice?: string;
}
