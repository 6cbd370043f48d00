/** `point` makes the address the name's only one; `remove` deletes the name, which had this address last. */
export interface DnsChange {
  readonly action: 'point' | 'remove';
  readonly name: string;
  readonly address: string;
}

/** `set-txt` makes the value the name's only TXT record, and returns once every name server of the zone has it. `remove-txt` deletes that record. */
export interface TxtChange {
  readonly action: 'set-txt' | 'remove-txt';
  readonly name: string;
  readonly value: string;
}

/** Changes the operator's DNS zone. A change may be repeated, also by two workers at once. */
export interface DnsHook {
  /** Returns within a time limit: undefined on success, or else a sentence without secrets that says how the hook has failed. */
  apply(change: DnsChange): Promise<string | undefined>;
}
