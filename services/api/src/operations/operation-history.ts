import { CLUSTER_FOLD, EMPTY_JOURNAL, evolveJournal, operationStream, type ClusterEvent, type EventStore, type OperationEvent, type OperationJournal, type RecordedFact } from '@holdfast/domain';
import { Inject, Injectable } from '@nestjs/common';
import { EVENT_STORE } from '../api-dependencies.js';
import { notFound } from '../problems/problem.js';

type BoundaryFact<T extends ClusterEvent['type']> = RecordedFact<Extract<ClusterEvent, { type: T }>>;
export type EndFact = BoundaryFact<'OperationSucceeded' | 'OperationFailed' | 'OperationCancelled' | 'OperationUndone'>;

/** Everything the facts say about one operation. */
export interface OperationHistory {
  readonly clusterName: string;
  readonly accepted: BoundaryFact<'OperationAccepted'>;
  readonly journal: OperationJournal;
  readonly journalFacts: readonly RecordedFact<OperationEvent>[];
  readonly end?: EndFact;
}

const JOURNAL_TYPES = new Set<string>([
  'StepStarted',
  'StepCompleted',
  'StepFailed',
  'StepSkipped',
  'UndoStarted',
  'StepUndone',
  'PointOfNoReturnPassed',
  'OperationStuck',
  'OperatorAnswered',
  'OperationInterrupted',
  'FencingTokenRaised',
  'RunnerChanged',
  'OperationResumed',
] satisfies OperationEvent['type'][]);

/** Undefined for an operation that nobody accepted. */
const readOperation = async (store: EventStore, operationId: string): Promise<OperationHistory | undefined> => {
  const [accepted, end] = (await store.readOperationBounds(operationId)) as [BoundaryFact<'OperationAccepted'>?, EndFact?];
  if (accepted === undefined) return undefined;
  const [cluster, journal] = await Promise.all([store.readState(accepted.stream, CLUSTER_FOLD), store.readStream(operationStream(operationId))]);
  if (cluster === undefined || cluster.state.status === 'absent') return undefined;
  // Unknown types of newer versions say nothing that could be shown here.
  const journalFacts = journal.filter((fact): fact is RecordedFact<OperationEvent> => JOURNAL_TYPES.has(fact.type));
  return {
    clusterName: cluster.state.name,
    accepted,
    journal: journalFacts.reduce((state, fact) => evolveJournal(state, fact as OperationEvent), EMPTY_JOURNAL),
    journalFacts,
    ...(end === undefined ? {} : { end }),
  };
};

/** Reads an operation from the facts, by its id alone. */
@Injectable()
export class OperationReader {
  constructor(@Inject(EVENT_STORE) private readonly store: EventStore) {}

  /** Throws 404. */
  async read(operationId: string): Promise<OperationHistory> {
    const operation = await readOperation(this.store, operationId);
    if (operation === undefined) throw notFound('unknown-operation', `There is no operation ${operationId}.`);
    return operation;
  }
}
