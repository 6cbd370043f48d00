import type { Pool } from 'pg';
import { AuditTrail } from './audit-trail.js';
import { LIVE_SCHEMA, type OperationStateWord } from './read-models-postgres.js';

/** An operation, or a change that needed none. */
export interface ClusterChange {
  readonly at: string;
  readonly actor: string;
  readonly operation?: { readonly id: string; readonly kind: string; readonly state: OperationStateWord; readonly endedAt?: string | undefined };
  /** A sentence for each setting or role that changed. */
  readonly details: string[];
}

export const CHANGES_MAX = 500;

/** The events that say what has changed, where the kind of an operation does not. */
const TELLING = [
  ...['SettingsChanged', 'ParametersChanged', 'ExtensionsChanged', 'ReplicationChanged', 'SyncPolicyChanged'],
  ...['NodePromoted', 'ClusterResized', 'ClusterVersionChanged', 'MaintenanceBegan', 'MaintenanceEnded'],
];

interface OperationRow {
  readonly id: string;
  readonly kind: string;
  readonly state: OperationStateWord;
  readonly actor: string;
  readonly accepted_at: Date;
  readonly ended_at: Date | null;
}

/** What Holdfast did to a cluster, for the marks on its charts. */
export class ClusterChanges {
  constructor(private readonly pool: Pool) {}

  /** The newest CHANGES_MAX of a range, newest first. Includes operations that began before it and had not ended. */
  async between(clusterId: string, from: Date, to: Date, hiddenStreams: readonly string[]): Promise<{ items: ClusterChange[]; hasMore: boolean }> {
    const { rows } = await this.pool.query<OperationRow>(
      `select id, kind, state, actor, accepted_at, ended_at from ${LIVE_SCHEMA}.operations
       where cluster_id = $1 and accepted_at < $3 and coalesce(ended_at, 'infinity') >= $2 order by accepted_position desc limit ${CHANGES_MAX + 1}`,
      [clusterId, from, to],
    );
    const changes = rows.map(({ id, kind, state, actor, accepted_at: at, ended_at: endedAt }): ClusterChange => {
      return { at: at.toISOString(), actor, operation: { id, kind, state, endedAt: endedAt?.toISOString() }, details: [] };
    });
    const byOperation = new Map(changes.map((change) => [change.operation?.id, change]));
    const events = await new AuditTrail(this.pool).list({ cluster: clusterId, types: TELLING, since: from, until: to, hiddenStreams, limit: CHANGES_MAX });
    for (const { at, meta, sentence } of events.items.toReversed()) {
      const operation = byOperation.get(meta.correlationId);
      if (operation === undefined) changes.push({ at, actor: meta.actor, details: [sentence] });
      else operation.details.push(sentence);
    }
    changes.sort((one, other) => Date.parse(other.at) - Date.parse(one.at));
    return { items: changes.slice(0, CHANGES_MAX), hasMore: changes.length > CHANGES_MAX || events.nextCursor !== undefined };
  }
}
