import { randomUUID } from 'node:crypto';
import {
  CLUSTER_FOLD,
  clusterStream,
  EMPTY_JOURNAL,
  evolveJournal,
  operationStream,
  type ClusterEvent,
  type EventStore,
  type OperationEvent,
  type OperationJournal,
  type RecordedFact,
  type Runner,
} from '@holdfast/domain';
import type { OperationEnd, OperationWorkflowInput } from '@holdfast/workflows/contracts';

/** The facts that end an operation and free its lock. */
export const END_TYPES = ['OperationSucceeded', 'OperationFailed', 'OperationCancelled', 'OperationUndone'] as const;

type AcceptedEvent = Extract<ClusterEvent, { type: 'OperationAccepted' }>;

/** What a cluster's stream says of one operation. */
export interface OperationRecord {
  readonly input: OperationWorkflowInput;
  readonly acceptedAt: string;
  readonly ended: OperationEnd | undefined;
}

/** Undefined when nobody accepted the operation. */
export const readOperation = async (store: EventStore, clusterId: string, operationId: string): Promise<OperationRecord | undefined> => {
  const [accepted, end] = (await store.readOperationBounds(operationId)) as [RecordedFact<AcceptedEvent>?, RecordedFact?];
  const known = await store.readState(clusterStream(clusterId), CLUSTER_FOLD);
  if (accepted === undefined || known === undefined || known.state.status === 'absent') return undefined;
  const { kind, input, plan, cluster } = accepted.data;
  const { actor, reason } = accepted.meta;
  return {
    input: {
      ...{ operationId, clusterId, clusterName: known.state.name, kind, actor, ...(reason === undefined ? {} : { reason }), input, plan },
      // Operations of earlier versions have neither.
      ...(cluster === undefined ? {} : { cluster, acceptedVersion: accepted.version }),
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

/** Refuses whoever ran the operation so far, and returns the input of the run that goes on. Throws VersionConflict when the journal has grown since `before`. */
export const changeRunner = async (store: EventStore, input: OperationWorkflowInput, before: JournalRecord, runner: Runner, cause: string): Promise<OperationWorkflowInput> => {
  const { operationId, clusterId } = input;
  const event: OperationEvent = { type: 'RunnerChanged', data: { operationId, clusterId, runner, cause } };
  await store.append(operationStream(operationId), before.last?.version ?? 'no-stream', [{ id: randomUUID(), ...event, schemaVersion: 1, meta: { actor: 'system:watcher', reason: cause, correlationId: operationId } }]);
  return { ...input, resume: { direction: 'forward', journal: evolveJournal(before.journal, event), cause } };
};
