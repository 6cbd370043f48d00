// Compares a document with a cluster. See docs/reference/cluster-file.md.
import { DELETION, policyRefusal, supplyRefusal, violationsOfChange } from '@holdfast/domain';
import type { ExistingCluster, Fault, Offer, OperationPlan, Refusal } from '@holdfast/domain';
import { givenOf, readRunbook } from '../../lib/plan-operation.js';
import { allowlist, alternativeNames, pool, protectionOff, protectionOn, settings, supportLevel, window } from './settings.js';
import { acme } from './acme.js';
import { addressOn } from './address.js';
import { backups, secondRepository } from './backups.js';
import { capture } from './capture.js';
import { deploymentOf, fixedFieldRefusals, mode } from './deployment.js';
import type { ClusterDocument, Consent } from './document.js';
import { refusedAt, withPlannedSwitchovers, type Aspect, type ClusterState, type DocumentRefusal, type Finding } from './findings.js';
import type { OperationCall, Outcome, Step, Surroundings } from './findings.js';
import { addedNodes, removedNodes, removedSpareReplicas, replication } from './nodes.js';
import { extensions, parameters } from './parameters.js';
import { priorities } from './priorities.js';
import { retention } from './retention.js';
import { size } from './size.js';
import { createdObjects, droppedObjects, protectionOffForDrops } from './sql-objects.js';
import { asOfSite, delay, sites, standbyCreationOf, standbyRefusals, takeOverRefusals } from './standby.js';
import { version } from './version.js';

/**
 * In the order of their changes. Nodes are added first and removed last, so that a replica can take over during every restart between.
 * Replicas that no restart needs are removed before those, since a switchover may make one of them the primary.
 * An upgrade follows all other operations, since most are refused until a person has finished it.
 */
const ASPECTS: readonly Aspect[] = [
  ...[protectionOn, allowlist, supportLevel, retention, backups, secondRepository, window, sites, delay],
  ...[addedNodes, priorities, removedSpareReplicas, size, extensions, parameters, replication, pool, acme, addressOn, settings],
  ...[createdObjects, capture, protectionOffForDrops, droppedObjects, removedNodes],
  ...[version, alternativeNames, protectionOff, mode],
];

/** A cluster that does not exist yet has no clients and no data. The run that creates it sends these with its later comparisons. */
const NEW_CLUSTER_CONSENTS: readonly Consent[] = ['downtime', 'data-loss'];

export interface PlannedCall {
  /** The cluster that the plan is for; for a deployment, the new one without nodes. */
  readonly shape: Parameters<typeof givenOf>[1];
  /** The operation's input with everything filled in. */
  readonly input: object;
  readonly plan: OperationPlan;
  readonly planHash: string;
  readonly offer: Offer;
}

/** Plans an operation on a cluster that may be projected, or on none. It must change nothing. */
export type Planner = (call: OperationCall, cluster: ExistingCluster | undefined) => Promise<PlannedCall | { readonly refusal: Refusal }>;

export interface PlannedChange extends Omit<Step, 'after' | 'explain' | 'review'> {
  /** Absent for a route. */
  readonly planned?: PlannedCall;
}

export interface ClusterComparison {
  readonly result: 'unchanged' | 'create' | 'change' | 'refused';
  readonly changes: readonly PlannedChange[];
  readonly refusals: readonly DocumentRefusal[];
  readonly notes: readonly string[];
  /** The projected state, if there are changes. */
  readonly after?: ClusterState | undefined;
}

/**
 * Returns the changes that make a cluster match its document, or why that is refused. It takes the first change that can be planned, projects
 * the state after it, and compares again, just as a client does. So a refusal stands only if no other change lifts it.
 * @param present undefined if the name is free
 */
export const compareCluster = async (
  given: ClusterDocument,
  present: ClusterState | undefined,
  surroundings: Surroundings,
  planner: Planner,
): Promise<ClusterComparison> => {
  const { name, status, busyWith } = present?.cluster ?? {};
  const waiting = (result: 'create' | 'change', note: string): ClusterComparison => ({ result, changes: [], refusals: [], notes: [note] });
  if (busyWith?.kind === DELETION) return waiting('create', `Cluster ${name} is being deleted. Afterwards the document would create a new, empty one.`);
  const wanted = present === undefined ? given : asOfSite(given, present.cluster, surroundings);
  const fixed = [...standbyRefusals(given, present?.cluster, surroundings), ...(present ? fixedFieldRefusals(wanted, present.cluster, surroundings) : [])];
  if (fixed.length > 0) return { result: 'refused', changes: [], refusals: fixed, notes: [] };
  if (status === 'deploying') return waiting('change', `Cluster ${name} is being deployed, and can be compared when that has ended.`);

  const allow = present === undefined ? [...surroundings.allow, ...NEW_CLUSTER_CONSENTS] : surroundings.allow;
  const walk = new Walk(wanted, { ...surroundings, allow }, planner);
  const left = await walk.from(present);
  const refused = [...left, ...walk.missingConsents].flatMap((finding) => ('refusal' in finding ? [finding] : []));
  // The state is in flux while an operation runs, so what it forbids now may be possible afterwards.
  const postponed = busyWith === undefined ? [] : refused.filter(({ isFinal }) => !isFinal);
  const switched = present === undefined ? [] : takeOverRefusals(wanted, present.cluster, walk.changes);
  const refusals = switched.length > 0 ? switched : refused.filter((finding) => !postponed.includes(finding)).map(({ refusal }) => refusal);
  const notes = [
    ...(status === 'stopped' ? [`Cluster ${name} is stopped, and stays so.`] : []),
    ...postponed.map(({ refusal }) => `${refusal.field} is compared again after ${busyWith?.kind}. ${refusal.detail}`),
    ...left.flatMap((finding) => ('note' in finding ? [finding.note] : [])),
  ];
  if (refusals.length > 0) return { result: 'refused', changes: [], refusals, notes };
  const result = present === undefined ? 'create' : walk.changes.length + postponed.length > 0 ? 'change' : 'unchanged';
  return { result, changes: walk.changes, refusals, notes, after: walk.after };
};

interface Asked {
  readonly consent: Consent;
  readonly flag: string;
  /** Why it is needed, from the operation's own sentences. */
  readonly why: (detail: string) => string;
}

const firstSentence = (detail: string): string => detail.replace(/(?<=\.) .*/s, '');

/** By the code with which an operation asks for them. */
const ASKED_CONSENTS: Readonly<Record<string, Asked>> = {
  'no-other-node': { consent: 'downtime', flag: 'allowDowntime', why: firstSentence },
  'locks-you-out': { consent: 'lockout', flag: 'allowLockout', why: firstSentence },
  'preview-required': { consent: 'preview', flag: 'preview', why: (detail) => detail.replace(/ To \w+ it anyway.*/s, '') },
  'superuser-consent-required': { consent: 'superuser', flag: 'allowSuperuser', why: firstSentence },
  'unknown-extension': { consent: 'superuser', flag: 'allowSuperuser', why: firstSentence },
};

/** The operations' names of fields that the document calls otherwise. */
const DOCUMENT_FIELDS: Readonly<Record<string, string>> = { allow: 'allowlist', preview: 'version', noBackups: 'backups', delayMs: 'delay' };

const faultsIn = ({ code, detail, extra }: Refusal): readonly Partial<Fault>[] => (extra?.['errors'] as Fault[] | undefined) ?? [{ code, detail }];

type Attempt = { readonly state: ClusterState } | { readonly findings: readonly Finding[] };

class Walk {
  readonly changes: PlannedChange[] = [];
  readonly missingConsents: Finding[] = [];
  after: ClusterState | undefined;
  /** By key. Planning may ask machines, so a refused step is tried again only when the cluster has changed. */
  private readonly refusedOn = new Map<string, { readonly cluster: ExistingCluster; readonly attempt: Attempt }>();
  private machinesTaken = 0;

  constructor(
    private readonly wanted: ClusterDocument,
    private readonly surroundings: Surroundings,
    private readonly planner: Planner,
  ) {}

  /** Collects the changes, and returns the refusals and notes that are left after the last. */
  async from(present: ClusterState | undefined): Promise<readonly Finding[]> {
    let attempt: Attempt = present === undefined ? await this.deploy() : { state: present };
    while ('state' in attempt) {
      if (this.changes.length > 0) this.after = attempt.state;
      attempt = await this.next(attempt.state);
    }
    return attempt.findings;
  }

  private async deploy(): Promise<Attempt> {
    const finding = this.wanted.standbyOf === undefined ? deploymentOf(this.wanted) : standbyCreationOf(this.wanted, this.surroundings);
    return 'step' in finding ? this.attempt(finding.step, undefined) : { findings: [finding] };
  }

  private async next(state: ClusterState): Promise<Attempt> {
    const findings: Finding[] = [];
    for (const aspect of ASPECTS) {
      for (const finding of aspect(this.wanted, state, this.surroundings)) {
        const attempt = 'step' in finding ? await this.attemptOnce(finding.step, state) : { findings: [finding] };
        if ('state' in attempt) return attempt;
        findings.push(...attempt.findings);
      }
    }
    return { findings };
  }

  private async attemptOnce(step: Step, state: ClusterState): Promise<Attempt> {
    if (this.changes.some(({ key }) => key === step.key)) {
      const detail = `Another part of the document would undo this change, or it would have no effect: ${step.summary} Remove one of the fields.`;
      return { findings: [{ refusal: { field: step.field, code: 'contradicting-fields', detail }, isFinal: true }] };
    }
    const before = this.refusedOn.get(step.key);
    if (before?.cluster === state.cluster && !('route' in step.call)) return before.attempt;
    const attempt = await this.attempt(step, state);
    this.refusedOn.set(step.key, { cluster: state.cluster, attempt });
    return attempt;
  }

  /** @param reasons why the consents that `step` already uses are needed */
  private async attempt(step: Step, state: ClusterState | undefined, reasons: readonly (readonly [Consent, string, string])[] = []): Promise<Attempt> {
    const { after, explain, review, ...change } = step;
    if ('route' in step.call) {
      const changed = after(state as ClusterState, {});
      const refusal = policyRefusal(this.surroundings.policies ?? [], violationsOfChange(state as ClusterState, changed, step.field));
      if (refusal !== undefined) return { findings: [refusedAt(step.field, refusal)] };
      this.requireOwnConsents(step);
      this.changes.push(change);
      return { state: changed };
    }
    const mayLose = step.maySwitchOver === true && this.surroundings.allow.includes('data-loss');
    const call = { ...step.call, input: { ...step.call.input, ...(mayLose && { allowDataLoss: true }) } };
    const planned = await this.planner(call, state?.cluster);
    if ('refusal' in planned) {
      for (const { code = '', detail = '', field = step.field } of faultsIn(planned.refusal)) {
        const asked = ASKED_CONSENTS[code];
        if (asked === undefined || !(asked.flag in call.operation.input) || asked.flag in call.input) continue;
        const agreed = { ...step, call: { ...call, input: { ...call.input, [asked.flag]: true } } };
        return this.attempt(agreed, state, [...reasons, [asked.consent, asked.why(detail), state ? step.field : (DOCUMENT_FIELDS[field] ?? field)]]);
      }
      const explained = explain?.(planned.refusal);
      return { findings: explained === undefined ? findingsOf(planned.refusal, state && step.field) : [explained] };
    }
    const { summary } = readRunbook(call.operation, givenOf(call.operation, planned.shape, planned.input));
    const outcome = { ...summary, shape: planned.shape, input: planned.input };
    const reviewed = review?.(outcome);
    if (reviewed !== undefined && !('dataLoss' in reviewed)) return { findings: [reviewed] };
    const lacking = this.takeMachines(summary, planned.offer);
    if (lacking !== undefined) return { findings: [refusedAt(step.field, lacking)] };
    for (const [consent, why, field] of reasons) this.require(consent, why, field);
    this.requireOwnConsents({ ...step, ...reviewed });
    this.changes.push({ ...change, call, planned });
    const next = after(state as ClusterState, outcome);
    return { state: step.maySwitchOver === true ? withPlannedSwitchovers(next, planned.plan) : next };
  }

  /** Each plan counts on all free hosts, also on those that earlier changes will take. */
  private takeMachines({ makes = [] }: Outcome, { machines }: Offer): Refusal | undefined {
    if (makes.length === 0 || machines === undefined) return undefined;
    const refusal = supplyRefusal({ nodes: this.machinesTaken + makes.length, endpoint: false }, machines);
    if (refusal === undefined) this.machinesTaken += makes.length;
    return refusal;
  }

  private requireOwnConsents({ downtime, dataLoss, field }: Step): void {
    if (downtime !== undefined) this.require('downtime', downtime, field);
    if (dataLoss !== undefined) this.require('data-loss', dataLoss, field);
  }

  private require(consent: Consent, why: string, field: string): void {
    if (this.surroundings.allow.includes(consent)) return;
    const detail = `${why} To accept that, allow ${consent}.`;
    this.missingConsents.push({ refusal: { field, code: 'consent-required', detail, consent }, isFinal: consent !== 'downtime' });
  }
}

/** @param field undefined for a deployment, whose faults name their own fields */
const findingsOf = (refusal: Refusal, field: string | undefined): Finding[] =>
  faultsIn(refusal).map(({ field: own = 'name', ...fault }) => refusedAt(field ?? DOCUMENT_FIELDS[own] ?? own, { ...refusal, ...fault }));
