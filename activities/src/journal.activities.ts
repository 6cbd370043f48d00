import {
  CLUSTER_FOLD, clusterStream, EMPTY_JOURNAL, evolveJournal, operationStream, secretPrefix, VersionConflict, type Clock, type ClusterEvent, type EventStore,
  type NewFact, type OperationEvent, type OperationJournal, type RecordedFact, type Secrets,
} from '@holdfast/domain';
import {
  answerKey, resumedKey, type ChainJournalActivities, type ClusterActivities, type JournalActivities, type OperatorAnswer, type SignedAnswer,
  type StepContext,
} from '@holdfast/workflows/contracts';
import { ApplicationFailure } from '@temporalio/common';
import { ClusterLedger, factId } from './lib/cluster/cluster-ledger.js';
import { dataBucketReference } from './lib/peers/data-buckets.js';
import { Refused } from './lib/calls/failures.js';
import type { Drivers } from './lib/cluster/cluster-access.js';
import type { WatchRecord } from './lib/cluster/watch-record.js';

/** Verifies the API's signatures. */
export interface SignatureCheck {
  /** Reports whether the API signed exactly this answer. Throws if the signature cannot be checked. */
  isSigned(signed: SignedAnswer): boolean;
}

type JournalEntries = Parameters<JournalActivities['appendJournal']>[1];
type EndEvent = Parameters<JournalActivities['endOperation']>[1];

/** Writes an operation's journal and verifies operator answers. */
export class JournalActivitiesOnStore implements JournalActivities, ChainJournalActivities {
  private readonly ledger: ClusterLedger;

  constructor(
    private readonly store: EventStore,
    private readonly signatures: SignatureCheck,
    private readonly clock: Clock,
    private readonly drivers: Drivers,
    private readonly watches: WatchRecord,
  ) {
    this.ledger = new ClusterLedger(store);
  }

  async appendJournal(context: StepContext, entries: JournalEntries): Promise<void> {
    if (entries.length === 0) return;
    const stored = await this.ledger.journalOf(context);
    refuseLateUndo(stored, entries);
    // An interrupted run may already have stored some entries.
    const missing = entries.map(({ key, event }) => journalFact(context, key, event)).filter((fact) => !stored.some(({ id }) => id === fact.id));
    try {
      // Append at the version that was read, so that no run can write after the runner has changed.
      if (missing.length > 0) await this.store.append(operationStream(context.operationId), stored.at(-1)?.version ?? 'no-stream', missing);
    } catch (error) {
      if (!(error instanceof VersionConflict)) throw error;
      await this.appendJournal(context, entries);
    }
  }

  async continueJournal(context: StepContext, afterKey: string, entries: JournalEntries): Promise<boolean> {
    const stored = await this.ledger.journalOf(context);
    const facts = entries.map(({ key, event }) => journalFact(context, key, event));
    const afterId = factId(context.operationId, 'journal', afterKey);
    const at = stored.findIndex(({ id }) => id === afterId);
    const [after, next] = [stored[at], stored[at + 1]];
    if (after === undefined) return false;
    if (next !== undefined) return facts.every(({ id }, index) => stored[at + 1 + index]?.id === id);
    try {
      await this.store.append(operationStream(context.operationId), after.version, facts);
      return true;
    } catch (error) {
      if (!(error instanceof VersionConflict)) throw error;
      return this.continueJournal(context, afterKey, entries);
    }
  }

  async readJournal(context: StepContext): Promise<OperationJournal> {
    return ((await this.ledger.journalOf(context)) as unknown as OperationEvent[]).reduce(evolveJournal, EMPTY_JOURNAL);
  }

  async placeCluster(context: StepContext): Promise<{ workerHost?: string }> {
    const cluster = (await this.store.readState(clusterStream(context.clusterId), CLUSTER_FOLD))?.state;
    if (cluster === undefined || cluster.status === 'absent') return {};
    const workerHost = cluster.workerHost ?? this.drivers.providers[cluster.provider]?.workerHost;
    return workerHost === undefined ? {} : { workerHost };
  }

  async raiseFencingToken(context: StepContext, above: number, runId: string): Promise<void> {
    const { operationId, clusterId, step } = context;
    await this.ledger.held(context);
    const resumed = (await this.store.readStream(operationStream(operationId))).findLast(({ type }) => type === 'OperationResumed');
    if (resumed !== undefined && resumed.id !== factId(operationId, 'journal', resumedKey(runId))) throw new Refused({ code: 'lock-not-held', detail: `A newer run of operation ${operationId} has taken over.` });
    await this.appendJournal(context, [{ key: `fencing/${above}`, event: { type: 'FencingTokenRaised', data: { operationId, clusterId, step, above } } }]);
  }

  async lastWatched({ clusterId }: StepContext): Promise<{ msAgo?: number }> {
    const msAgo = await this.watches.watchedMsAgo(clusterId);
    return msAgo === undefined ? {} : { msAgo };
  }

  async endOperation(context: StepContext, event: EndEvent): Promise<void> {
    await this.ledger.record(context, [event]);
  }

  async verifyAnswer(context: StepContext, signed: SignedAnswer): Promise<void> {
    const isKnown = signed.signature === '' ? await isRecorded(this.store, signed.answer) : this.signatures.isSigned(signed);
    if (!isKnown) throw notSigned('The answer is not signed by the API.');
    const { operationId, expiresAt } = signed.answer;
    if (operationId !== context.operationId) throw notSigned(`The answer is for operation ${operationId}.`);
    if (!(Date.parse(expiresAt) > this.clock.now().getTime())) throw notSigned(`The answer was valid until ${expiresAt}.`);
  }
}

/** Reports whether a system actor has journalled this answer. A user's answer cannot be replayed this way. */
const isRecorded = async (store: EventStore, { operationId, nonce, verb, step, actor }: OperatorAnswer): Promise<boolean> => {
  const id = factId(operationId, 'journal', answerKey(nonce));
  const recorded = (await store.readStream(operationStream(operationId))).find((fact) => fact.id === id)?.data as Partial<OperatorAnswer> | undefined;
  return recorded !== undefined && actor.startsWith('system:') && recorded.actor === actor && recorded.verb === verb && recorded.step === step;
};

const notSigned = (sentence: string): ApplicationFailure => ApplicationFailure.nonRetryable(sentence, 'answer-not-signed');

const journalFact = ({ operationId, actor, reason, step }: StepContext, key: string, event: OperationEvent): NewFact<OperationEvent> => ({
  id: factId(operationId, 'journal', key),
  type: event.type,
  schemaVersion: 1,
  data: event.data,
  meta: {
    actor: event.type === 'OperatorAnswered' ? event.data.actor : actor,
    ...(reason === undefined ? {} : { reason }),
    correlationId: operationId,
    step: 'step' in event.data ? event.data.step : step,
  },
});

/** A workflow that Temporal restored from an earlier state may not know that it passed the point of no return. */
const refuseLateUndo = (stored: readonly RecordedFact[], entries: JournalEntries): void => {
  if (!entries.some(({ event }) => event.type === 'UndoStarted')) return;
  if (![...(stored as unknown as OperationEvent[]), ...entries.map(({ event }) => event)].reduce(evolveJournal, EMPTY_JOURNAL).pointOfNoReturnPassed) return;
  throw new Refused({
    code: 'past-point-of-no-return',
    detail: 'The operation has passed its point of no return. Terminate this workflow in Temporal: it is then restarted and rolls forward.',
  });
};

export class ClusterActivitiesOnLedger implements ClusterActivities {
  constructor(
    private readonly ledger: ClusterLedger,
    private readonly secrets: Secrets,
  ) {}

  async recordFacts(context: StepContext, events: readonly ClusterEvent[]): Promise<void> {
    await this.ledger.record(context, events);
    // A paused worker may have created one since the step that destroyed them.
    if (events.some(({ type }) => type === 'ClusterDeleted')) await this.secrets.destroy(secretPrefix(context.clusterId));
    // The certificate authority is created before the step whose undo destroys the secrets, so it may still exist.
    if (!events.some(({ type }) => type === 'ClusterDiscarded')) return;
    for (const prefixOf of [secretPrefix, dataBucketReference]) await this.secrets.destroy(prefixOf(context.clusterId));
  }

  async destroySecrets(context: StepContext): Promise<void> {
    await this.ledger.held(context);
    await this.secrets.destroy(secretPrefix(context.clusterId));
  }
}
