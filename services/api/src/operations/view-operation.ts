import {
  bytesInWords,
  CLUSTER_FOLD, confirmsCommits, EMPTY_JOURNAL, evolveJournal, never, OPERATION_OUTCOMES, operationStream, projectOfCluster, type ClusterEvent, type ClusterNode, type EventStore,
  type FailoverCandidate, type FailoverFindings, type FailoverTrigger, type FencingMethod, type NodeReading, type OperationEvent, type OperationJournal,
  type OperatorVerb, type PlannedStep, type RecordedFact,
} from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { Inject, Injectable } from '@nestjs/common';
import { EVENT_STORE } from '../api-dependencies.js';
import type { InProject } from '../http/requests.js';
import { notFound } from '../problems/problem.js';
import type { FailoverReport } from '../views/cluster.view.js';
import type { OperationView, StepView } from '../views/operation.view.js';
import { withSubjects } from './plan-subjects.js';

type BoundaryFact<T extends ClusterEvent['type']> = RecordedFact<Extract<ClusterEvent, { type: T }>>;
type EndFact = BoundaryFact<'OperationSucceeded' | 'OperationFailed' | 'OperationCancelled' | 'OperationUndone'>;

/** Everything the facts say about one operation. */
export interface OperationHistory {
  readonly clusterName: string;
  readonly accepted: BoundaryFact<'OperationAccepted'>;
  readonly journal: OperationJournal;
  readonly journalFacts: readonly RecordedFact<OperationEvent>[];
  readonly end?: EndFact;
}

export const JOURNAL_TYPES = new Set<string>([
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

/** Returns undefined if no such operation was accepted in the project. */
const readOperation = async (store: EventStore, project: string, operationId: string): Promise<OperationHistory | undefined> => {
  const [accepted, end] = (await store.readOperationBounds(operationId)) as [BoundaryFact<'OperationAccepted'>?, EndFact?];
  if (accepted === undefined) return undefined;
  const [cluster, journal] = await Promise.all([store.readState(accepted.stream, CLUSTER_FOLD), store.readStream(operationStream(operationId))]);
  if (cluster === undefined || cluster.state.status === 'absent' || projectOfCluster(cluster.state) !== project) return undefined;
  // Ignore fact types that newer versions have added.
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
  async read({ project }: InProject, operationId: string): Promise<OperationHistory> {
    const operation = await readOperation(this.store, project, operationId);
    if (operation === undefined) throw notFound('unknown-operation', `There is no operation ${operationId}.`);
    return operation;
  }
}

/** Builds the view of an operation's plan and progress from its facts. */
export const viewOperation = (history: OperationHistory): OperationView => {
  const { accepted, journal, end } = history;
  const { operationId, clusterId, kind, input, plan, planHash } = accepted.data;
  return {
    id: operationId,
    kind,
    state: stateOf(history),
    cluster: { id: clusterId, name: history.clusterName },
    actor: accepted.meta.actor,
    ...(accepted.meta.reason === undefined ? {} : { reason: accepted.meta.reason }),
    acceptedAt: accepted.at,
    ...(end === undefined ? {} : { endedAt: end.at, ...endOf(end) }),
    input: { ...input },
    plan: structuredClone(withSubjects(accepted.data)) as OperationView['plan'],
    planHash,
    steps: plan.steps.map((step) => viewStep(step, history)),
    pointOfNoReturnPassed: journal.pointOfNoReturnPassed,
    ...stuckOf(history),
    allowedAnswers: [...allowedAnswers(history)],
    answers: answersOf(history),
    interruptions: interruptionsOf(history),
    position: lastPosition(history),
  };
};

export const stateOf = ({ end, journal }: OperationHistory): OperationView['state'] => {
  if (end !== undefined) return OPERATION_OUTCOMES[end.type];
  if (journal.stuck !== undefined) return 'stuck';
  return journal.steps.length === 0 ? 'accepted' : 'running';
};

/** Returns the answers that are currently allowed. The workflow makes the final decision. */
export const allowedAnswers = ({ end, journal }: OperationHistory): readonly OperatorVerb[] => {
  // Answers reach an operation through Temporal.
  if (end !== undefined || journal.runner?.name === 'watcher') return [];
  if (journal.stuck !== undefined) return journal.stuck.answers;
  return journal.pointOfNoReturnPassed || journal.interrupted ? [] : ['cancel'];
};

const endOf = (end: EndFact): Partial<OperationView> => {
  const { durationMs } = end.data;
  switch (end.type) {
    case 'OperationSucceeded':
      return { durationMs };
    case 'OperationFailed': {
      const { step, problem, undone } = end.data as Extract<EndFact['data'], { problem: unknown }>;
      return { durationMs, failedStep: step, problem, undone: [...undone] };
    }
    case 'OperationCancelled': {
      const { undone } = end.data as Extract<EndFact['data'], { undone: unknown }>;
      return { durationMs, undone: [...undone] };
    }
    case 'OperationUndone': {
      const { cause, undone } = end.data as Extract<EndFact['data'], { cause: unknown }>;
      return { durationMs, cause, undone: [...undone] };
    }
    default:
      return never(end.type);
  }
};

const viewStep = (step: PlannedStep, { journal, journalFacts }: OperationHistory): StepView => {
  const state = journal.steps.find((known) => known.name === step.name);
  const ofStep = journalFacts.filter((fact) => 'step' in fact.data && fact.data.step === step.name);
  const started = ofStep.find((fact) => fact.type === 'StepStarted');
  const ended = ofStep.findLast((fact) => ENDS_STEP.has(fact.type));
  return {
    name: step.name,
    title: step.title,
    nodes: [...step.nodes],
    deadlineMs: step.deadlineMs,
    afterPointOfNoReturn: step.afterPointOfNoReturn,
    status: state?.status ?? 'pending',
    attempt: state?.attempt ?? 0,
    ...(started === undefined ? {} : { startedAt: started.at }),
    ...(ended === undefined || state?.status === 'running' ? {} : { endedAt: ended.at, ...durationOf(started?.at, ended.at) }),
    ...(state?.problem === undefined ? {} : { problem: { ...state.problem } }),
    ...noticeOf(ended?.data),
  };
};

/** From the result of a completed step. */
const noticeOf = (data: object | undefined): Pick<StepView, 'notice'> => {
  const result: unknown = data !== undefined && 'result' in data ? data.result : undefined;
  return typeof result === 'object' && result !== null && 'notice' in result && typeof result.notice === 'string' ? { notice: result.notice } : {};
};

const ENDS_STEP = new Set(['StepCompleted', 'StepFailed', 'StepSkipped', 'StepUndone']);

const durationOf = (from: string | undefined, to: string): { durationMs?: number } => (from === undefined ? {} : { durationMs: Date.parse(to) - Date.parse(from) });

const stuckOf = ({ journal, journalFacts, end }: OperationHistory): Pick<OperationView, 'stuck'> => {
  const since = journalFacts.findLast((fact) => fact.type === 'OperationStuck')?.at;
  if (end !== undefined || journal.stuck === undefined || since === undefined) return {};
  const { step, undoing, problem } = journal.stuck;
  const message =
    journal.runner?.name === 'watcher'
      ? `${problem.message} The operation is running without Temporal and retries automatically; to answer it, start Temporal.`
      : problem.message;
  return { stuck: { step, undoing, problem: { ...problem, message }, since } };
};

const answersOf = ({ journalFacts }: OperationHistory): OperationView['answers'] =>
  journalFacts.flatMap((fact) => {
    if (fact.type !== 'OperatorAnswered' || !('verb' in fact.data)) return [];
    const { verb, step, actor, reason } = fact.data;
    return [{ verb, step, actor, ...(reason === undefined ? {} : { reason }), at: fact.at }];
  });

const interruptionsOf = ({ journalFacts }: OperationHistory): OperationView['interruptions'] =>
  journalFacts.flatMap((fact) => (fact.type === 'OperationInterrupted' && 'by' in fact.data ? [{ by: fact.data.by, detail: fact.data.detail, at: fact.at }] : []));

const lastPosition = ({ accepted, journalFacts, end }: OperationHistory): string =>
  [accepted.position, journalFacts.at(-1)?.position ?? '', end?.position ?? ''].reduce((one, other) => (one > other ? one : other));

const RULES: Readonly<Record<FailoverTrigger['rule'], (afterMs: number) => string>> = {
  'server-down': (ms) => (ms === 0 ? 'The primary’s machine had crashed.' : `The primary’s server was down for ${ms} ms.`),
  'machine-silent': () => 'The primary stopped responding to probes and requesting leases.',
  'no-answer': (ms) => `The primary did not respond to probes for ${ms} ms.`,
  'disk-full': () => 'The primary’s server had stopped with a full disk, and a replica had room.',
  'shard-primary-demoted': () => 'The servers had demoted the shard’s primary to a replica.',
  'shard-primary-lost': (ms) => `The shard’s primary did not respond to probes for ${ms} ms.`,
};

const VERDICTS: Readonly<Record<FailoverCandidate['verdict'] | 'not-active' | 'not-recorded', string>> = {
  'most-advanced': 'No eligible replica had received more.',
  'already-primary': 'It was already accepting writes.',
  'not-ahead': 'It had received no more than the chosen replica.',
  answers: 'It was reachable; the replicas were not compared.',
  'stopped-following': 'It had stopped replicating before the primary was lost.',
  differs: 'A resync had found that it differs from the primary.',
  'server-silent': 'Its server was unreachable.',
  'machine-silent': 'Its machine was unreachable.',
  'not-active': 'It was not an active replica.',
  'not-recorded': 'No check of it was recorded.',
};

const FENCING: Readonly<Record<FencingMethod, string>> = {
  'server-stopped': 'The old primary was stopped, and stays stopped after a reboot.',
  'lease-expired': 'The old primary’s last lease expired and will not be renewed.',
  'machine-gone': 'The machine of the old primary no longer exists.',
  'powered-off': 'The cloud has powered the old primary’s machine off.',
  'declared-off': 'A user confirmed that the old primary’s machine was off. Holdfast could not verify that.',
};

type ClusterFact = ClusterEvent & Pick<RecordedFact, 'at' | 'meta'>;

/** The report of a failover, in any state. @param since facts of the cluster from the acceptance of the failover on */
export const reportFailover = (history: OperationHistory, since: readonly RecordedFact[]): FailoverReport => {
  const operation = viewOperation(history);
  const { cluster, trigger } = history.accepted.data;
  const facts = since as unknown as readonly ClusterFact[];
  const own = facts.filter(({ meta }) => meta.correlationId === operation.id);
  const findings = findingsOf(history, own);
  const readings = trigger?.readings ?? findings.find((found) => found.readings)?.readings ?? [];
  const examined = findings.findLast((found) => found.candidates)?.candidates ?? [];
  const nameOf = (nodeId: string): string => cluster?.nodes.find(({ id }) => id === nodeId)?.name ?? 'endpoint';
  const nodes = cluster?.nodes.filter(({ shard }) => shard === operation.input['shard']) ?? [];
  const old = nodes.find(({ role }) => role === 'primary' || role === 'shard-primary');
  const lastSeen = readings.find(({ nodeId }) => nodeId === old?.id);
  const promotion = own.find((fact) => fact.type === 'NodePromoted');
  const successor = nodes.find(({ id }) => id === promotion?.data.nodeId);
  const fencing = fencingOf(operation, findings);
  // Each commit was confirmed by one replica, so none is lost when all were compared. Valkey and Redis acknowledge before a replica confirms.
  const needed = examined.filter(({ nodeId }) => nodes.find(({ id }) => id === nodeId)?.quorum !== 'excluded');
  const wereCompared = needed.length > 0 && needed.every(({ verdict }) => verdict === 'most-advanced' || verdict === 'not-ahead');
  const isSafe =
    cluster !== undefined && confirmsCommits(cluster) && cluster.hasSoleCopy !== true && wereCompared && traitsOf(cluster.engine).syncCommitSurvivesFailover;
  return {
    operation: operation.id,
    cluster: operation.cluster,
    state: operation.state,
    problem: operation.stuck?.problem ?? operation.problem,
    actor: operation.actor,
    acceptedAt: operation.acceptedAt,
    oldPrimary: old?.name,
    newPrimary: successor?.name,
    rule: ruleOf(operation, trigger),
    readings: readings.map(({ nodeId, condition, evidence, since, logBytes }) => ({ node: nameOf(nodeId), condition, evidence, since, logBytes })),
    candidates: nodes.filter((node) => node !== old).map((node) => candidateOf(node, examined, node === successor)),
    fencing,
    loss: promotion && (isSafe ? noLoss(cluster.engine) : possibleLoss(cluster?.engine, lastSeen, examined.find(({ nodeId }) => nodeId === successor?.id), fencing?.at)),
    kept: promotion && facts.filter((fact) => fact.type === 'NodeRejoined').find(({ data }) => data.nodeId === old?.id)?.data.kept,
    phases: phasesOf(operation, lastSeen),
  };
};

type DatedFindings = FailoverFindings & { readonly at: string; readonly step?: string };

/** Oldest first. */
const findingsOf = ({ journalFacts }: OperationHistory, own: readonly ClusterFact[]): DatedFindings[] => [
  ...journalFacts.flatMap(({ data, at }) => ('result' in data ? [{ ...(data.result as { findings?: FailoverFindings } | null)?.findings, at, step: data.step }] : [])),
  ...own.flatMap((fact) => (fact.type === 'FailoverRefused' ? [{ ...fact.data.findings, at: fact.at }] : [])),
].sort((one, other) => Date.parse(one.at) - Date.parse(other.at));

const ruleOf = ({ actor, reason, input }: OperationView, trigger: FailoverTrigger | undefined): FailoverReport['rule'] => {
  if (trigger !== undefined) return { code: trigger.rule, text: RULES[trigger.rule](trigger.afterMs) };
  const given = reason === undefined ? '' : ` Reason: ${reason}`;
  if (actor.startsWith('system:')) return { code: 'not-recorded', text: `The version that started it recorded no rule.${given}` };
  return { code: 'requested', text: `${actor} requested it${input['allowDataLoss'] === true ? ' and accepted data loss' : ''}.${given}` };
};

const candidateOf = ({ id, name, status }: ClusterNode, examined: readonly FailoverCandidate[], isPromoted: boolean): FailoverReport['candidates'][number] => {
  const found = examined.find(({ nodeId }) => nodeId === id);
  const code = found?.verdict ?? (status === 'active' ? 'not-recorded' : 'not-active');
  return { node: name, chosen: isPromoted || code === 'most-advanced', code, text: VERDICTS[code], position: found?.position, logBytes: found?.logBytes };
};

const fencingOf = ({ steps }: OperationView, findings: readonly DatedFindings[]): FailoverReport['fencing'] => {
  const found = findings.findLast(({ fencing }) => fencing);
  return found?.fencing && { code: found.fencing, text: FENCING[found.fencing], at: found.at, undone: steps.some(({ name, status }) => name === found.step && status === 'undone') };
};

const noLoss = (engine: string): FailoverReport['loss'] => {
  const { failoverCaveat } = traitsOf(engine);
  const caveat = failoverCaveat === undefined ? '' : ` ${failoverCaveat}`;
  return { possible: false, text: `No acknowledged write: a replica acknowledged each commit, and the most advanced replica took over.${caveat}${emptiedTables(engine)}` };
};

const emptiedTables = (engine: string | undefined): string => {
  const tables = engine === undefined ? undefined : traitsOf(engine).localTables;
  return tables === undefined ? '' : ` Apart from that, all rows of ${tables} are lost.`;
};

const possibleLoss = (engine: string | undefined, lastSeen: NodeReading | undefined, candidate: FailoverCandidate | undefined, until: string | undefined): FailoverReport['loss'] => {
  // The position of a node that was promoted earlier includes its own writes.
  const { position: afterPosition, logBytes } = candidate?.verdict === 'most-advanced' ? candidate : {};
  const bytesMin = lastSeen?.logBytes === undefined || logBytes === undefined ? undefined : Math.max(0, lastSeen.logBytes - logBytes);
  const range = `${afterPosition === undefined ? 'and had not replicated' : `after position ${afterPosition}`}${until === undefined ? '' : `, until ${until} at the latest`}`;
  const amount =
    bytesMin === undefined
      ? 'The amount is unknown.'
      : bytesMin === 0 ? 'The new primary has everything that the last probe saw.' : `The new primary lacks at least ${bytesInWords(bytesMin)} of log.`;
  return { possible: true, text: `Writes that the old primary acknowledged ${range}. ${amount}${emptiedTables(engine)}`, afterPosition, until, bytesMin };
};

const phasesOf = ({ acceptedAt, steps }: OperationView, lastSeen: NodeReading | undefined): FailoverReport['phases'] => {
  // Readings carry the time of the worker, facts that of the event store.
  const between = (name: string, from?: string, to?: string): FailoverReport['phases'] =>
    from === undefined || to === undefined ? [] : [{ name, status: 'completed', durationMs: Math.max(0, Date.parse(to) - Date.parse(from)) }];
  return [
    ...between('detect', lastSeen?.condition === 'unreachable' ? lastSeen.since : undefined, acceptedAt),
    ...between('dispatch', acceptedAt, steps[0]?.startedAt),
    ...steps.filter(({ status }) => status !== 'pending').map(({ name, status, durationMs }) => ({ name, status, durationMs })),
  ];
};
