// A commit whose wait for a standby is interrupted, by a restart for example, becomes visible although a failover can still lose it.
import { EventStoreUnavailable } from '@holdfast/domain';
import type { Pool } from 'pg';
import { query } from './pool.js';

const REMEMBERED_MAX = 20_000;

/**
 * The row lock writes to the log, so this statement's commit waits for a standby, which then has all earlier commits too. Without synchronous
 * standbys it writes nothing. It looks for the fact again, since it may reach the successor of the server that showed it.
 */
const COMMIT_AFTER = {
  name: 'commit-after',
  text: `
    select (select id from event_store.identity where current_setting('synchronous_standby_names') <> '' for key share)
    from event_store.events where event_id = $1`,
};

/** The facts that this process knows to be as safe as an acknowledged append. */
export class ReplicatedFacts {
  private readonly ids = new Set<string>();

  constructor(private readonly pool: Pool) {}

  /** Call after an acknowledged append. */
  note(id: string): void {
    if (this.ids.size >= REMEMBERED_MAX) this.ids.clear();
    this.ids.add(id);
  }

  /** Returns when a standby has the fact, and with it all earlier ones of its stream. */
  async waitFor(fact: { readonly id: string } | undefined): Promise<void> {
    if (fact === undefined || this.ids.has(fact.id)) return;
    const found = await query(this.pool, { ...COMMIT_AFTER, values: [fact.id] });
    if (found.length === 0) throw new EventStoreUnavailable('The event store has failed over, and lost an event that it had not acknowledged.');
    this.note(fact.id);
  }
}
