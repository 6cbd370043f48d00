import { randomUUID } from 'node:crypto';
import {
  CLUSTER_FOLD, clusterStream, EMPTY_JOURNAL, evolveJournal, operationStream, POSITION_START, type ClusterEvent, type EventStore, type OperationEvent,
  type OperationJournal, type Position, type RecordedFact, type Runner,
} from '@holdfast/domain';
import type { OperationEnd, OperationWorkflowInput } from '@holdfast/workflows/contracts';
import type { Pool, PoolClient } from 'pg';

/** An operation that has not ended; `started` once Temporal has taken its workflow. */
export interface OpenOperation {
  readonly operationId: string;
  readonly clusterId: string;
}

/** Tracks open operations in Holdfast's database. The rows and the checkpoint are updated in one transaction. */
export class DispatchTable {
  constructor(private readonly pool: Pool) {}

  async checkpoint(): Promise<Position> {
    const { rows } = await this.pool.query<{ position: string }>('select position from dispatcher.checkpoint');
    return rows[0]?.position ?? POSITION_START;
  }

  /** Applies accepted and ended operations, and advances the checkpoint. */
  async follow(facts: readonly RecordedFact[], next: Position): Promise<void> {
    await this.inTransaction(async (client) => {
      for (const fact of facts) await takeOver(client, fact);
      await client.query('insert into dispatcher.checkpoint (id, position) values (1, $1) on conflict (id) do update set position = $1', [next]);
    });
  }

  async clear(): Promise<void> {
    await this.pool.query('delete from dispatcher.dispatched_operations; delete from dispatcher.checkpoint');
  }

  /** In the order of their acceptance. */
  async waiting(): Promise<OpenOperation[]> {
    return this.inState('accepted');
  }

  async started(): Promise<OpenOperation[]> {
    return this.inState('started');
  }

  async markStarted(operationId: string): Promise<void> {
    await this.pool.query(`update dispatcher.dispatched_operations set state = 'started' where operation_id = $1`, [operationId]);
  }

  async forget(operationId: string): Promise<void> {
    await this.pool.query('delete from dispatcher.dispatched_operations where operation_id = $1', [operationId]);
  }

  private async inState(state: 'accepted' | 'started'): Promise<OpenOperation[]> {
    const { rows } = await this.pool.query<{ operation_id: string; cluster_id: string }>(
      'select operation_id, cluster_id from dispatcher.dispatched_operations where state = $1 order by accepted_at collate "C"',
      [state],
    );
    return rows.map((row) => ({ operationId: row.operation_id, clusterId: row.cluster_id }));
  }

  private async inTransaction(work: (client: PoolClient) => Promise<void>): Promise<void> {
    const client = await this.pool.connect();
    try {
      await client.query('begin');
      await work(client);
      await client.query('commit');
    } catch (error) {
      // Discard the connection, which may be in a failed transaction.
      client.release(true);
      throw error;
    }
    client.release();
  }
}

const takeOver = async (client: PoolClient, fact: RecordedFact): Promise<void> => {
  const { operationId, clusterId } = fact.data as OpenOperation;
  // Keep the row until the reconciler has reported the outcome to Temporal.
  if (isEnd(fact) && 'withoutTemporal' in fact.data) return;
  if (isEnd(fact)) {
    await client.query('delete from dispatcher.dispatched_operations where operation_id = $1', [operationId]);
    return;
  }
  await client.query(
    `insert into dispatcher.dispatched_operations (operation_id, cluster_id, accepted_at, state) values ($1, $2, $3, 'accepted')
     on conflict (operation_id) do nothing`,
    [operationId, clusterId, fact.position],
  );
};

/** The facts that end an operation and free its lock. */
export const END_TYPES = ['OperationSucceeded', 'OperationFailed', 'OperationCancelled', 'OperationUndone'] as const;

type AcceptedEvent = Extract<ClusterEvent, { type: 'OperationAccepted' }>;

/** What a cluster's stream says of one operation. */
export interface OperationRecord {
  readonly input: OperationWorkflowInput;
  readonly acceptedAt: string;
  readonly ended: OperationEnd | undefined;
}

/** Returns undefined if the operation was never accepted. */
export const readOperation = async (store: EventStore, clusterId: string, operationId: string): Promise<OperationRecord | undefined> => {
  const [accepted, end] = (await store.readOperationBounds(operationId)) as [RecordedFact<AcceptedEvent>?, RecordedFact?];
  const known = await store.readState(clusterStream(clusterId), CLUSTER_FOLD);
  if (accepted === undefined || known === undefined || known.state.status === 'absent') return undefined;
  const { kind, input, plan, cluster, windowEndsAt } = accepted.data;
  const { actor, reason } = accepted.meta;
  return {
    input: {
      ...{ operationId, clusterId, clusterName: known.state.name, kind, actor, ...(reason === undefined ? {} : { reason }), input, plan },
      // Operations of earlier versions have neither.
      ...(cluster === undefined ? {} : { cluster, acceptedVersion: accepted.version }),
      ...(windowEndsAt !== undefined && { windowEndsAt }),
    },
    acceptedAt: accepted.at,
    ended: end && ({ type: end.type, data: end.data } as OperationEnd),
  };
};

export const isEnd = (fact: Pick<RecordedFact, 'type'>): boolean => END_TYPES.some((type) => type === fact.type);

type JournalFact = RecordedFact<OperationEvent>;

/** How far an operation has come, and when and how often it was interrupted. */
export interface JournalRecord {
  readonly journal: OperationJournal;
  readonly last: JournalFact | undefined;
  readonly interruptions: readonly JournalFact[];
}

export const readJournal = async (store: EventStore, operationId: string): Promise<JournalRecord> => {
  const facts = (await store.readStream(operationStream(operationId))) as JournalFact[];
  const journal = facts.reduce((state, { type, data }) => evolveJournal(state, { type, data } as OperationEvent), EMPTY_JOURNAL);
  return { journal, last: facts.at(-1), interruptions: facts.filter((fact) => fact.type === 'OperationInterrupted') };
};

/** Fences the previous runner, and returns the input for the next run. Throws VersionConflict if the journal has grown since `before`. */
export const changeRunner = async (store: EventStore, input: OperationWorkflowInput, before: JournalRecord, runner: Runner, cause: string, actor = 'system:watcher'): Promise<OperationWorkflowInput> => {
  const { operationId, clusterId } = input;
  const event: OperationEvent = { type: 'RunnerChanged', data: { operationId, clusterId, runner, cause } };
  await store.append(operationStream(operationId), before.last?.version ?? 'no-stream', [{ id: randomUUID(), ...event, schemaVersion: 1, meta: { actor, reason: cause, correlationId: operationId } }]);
  return { ...input, resume: { direction: 'forward', journal: evolveJournal(before.journal, event), cause } };
};
