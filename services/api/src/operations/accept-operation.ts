import {
  acceptanceFacts, clusterStream, clusterToPlan, decideOperation, DEFAULT_PROJECT, DuplicateFact, inputReference, makesCluster, modeWithNodes,
  operationIdOf, portsOfNode, PROPOSALS_FOLD, proposalsStream, scopeOfAddition, scopeOfBorrowing, VersionConflict, withoutPriceDate, type Cluster,
  type ClusterEvent, type DeployClusterInput, type EventStore, type ExpectedVersion, type OperationContext, type OperationPlan, type OperationRequest,
  needsSecondPerson, type ClusterReadings, type OperatorVerb, type RecordedFact, type Secrets, type SupplyScope, type BackupSubject,
  type Redesign,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { digestOf } from '@holdfast/infra/digest';
import { HostTaken, withHostsReserved } from '@holdfast/infra/hosts';
import { operationNamed, planOperation, type NeededPermission, type Operation } from '@holdfast/workflows/operations';
import { Inject, Injectable } from '@nestjs/common';
import { v4, v5 } from 'uuid';
import { allows } from '../access/permissions.js';
import { READ_MODELS, TEMPORAL_GATEWAY, type ReadModels } from '../api-dependencies.js';
import type { ScheduledWork } from '../backups/give-way.js';
import { refuseStandbyAfterShell } from '../backups/shared-login.js';
import type { Offers } from '../catalogue/offers.js';
import { addressToReach, callerAt, clusterIdFor, type ClusterLocator, type ExistingHistory } from '../clusters/cluster-locator.js';
import { requireUnchanged } from '../clusters/precondition.js';
import type { CloudOrders } from '../costs/cloud-orders.js';
import { CostReservations } from '../costs/monthly-limits.js';
import type { InProject, RequestContext } from '../http/requests.js';
import { Problem, refused, unavailable } from '../problems/problem.js';
import { AnswerRefused, TemporalUnavailable, type OperationStarter, type TemporalGateway } from '../temporal/temporal-gateway.js';
import { answerOf, type AcceptedOperation } from './accepted-answer.js';
import { reserveDnsName } from './dns-reservation.js';
import { clearWayForFailover } from './failover-request.js';
import { withSubjects } from './plan-subjects.js';
import { scopeOfBackup } from './supply-scope.js';
import { OperationReader, stateOf, type OperationHistory } from './view-operation.js';

/** A request that has not been accepted or refused yet. */
export interface OperationOrder {
  readonly kind: string;
  readonly context: RequestContext;
  /** The name of a new cluster, or the id or name of the cluster to change. */
  readonly target: { readonly newName: string } | { readonly cluster: string };
  /** The request, once the cluster is known. */
  readonly request: (cluster: Cluster) => OperationRequest;
  /** As it was sent: the same Idempotency-Key with another body is refused. */
  readonly body: unknown;
  /** The input's fields of the type `secret`, which are not in `body`. */
  readonly secrets?: Readonly<Record<string, string>>;
  readonly reason?: string | undefined;
  /** Refused when the plan would differ now. */
  readonly planHash?: string | undefined;
  /** Present for an approved proposal. Called when all checks have passed and before anything is changed, possibly again after a conflict; it may refuse. */
  readonly recordApproval?: (operationId: string) => Promise<void>;
  /** Present when a scheduled operation starts. `check` may refuse its new plan. */
  readonly scheduled?: {
    readonly operationId: string;
    readonly isApproved: boolean;
    readonly windowEndsAt?: string;
    readonly check: (planned: PlannedOperation) => Promise<void>;
  };
}

/** Reports whether a project with four eyes needs a second person for this request: it asks for a typed name, may lose data or removes a node, and is neither a failover nor a way back. */
export const needsFourEyes = ({ confirm, takesOver, isWayBack, furtherPermission, mayLoseData }: Operation, fields: unknown): boolean =>
  takesOver !== true && isWayBack !== true && (confirm || mayLoseData?.(fields as never) === true || furtherPermission?.(fields as never) === 'node.remove');

export interface PlannedOperation {
  readonly cluster: Cluster;
  readonly clusterName: string;
  readonly expected: ExpectedVersion;
  readonly request: OperationRequest;
  readonly context: OperationContext;
  readonly plan: OperationPlan;
  readonly planHash: string;
  readonly needs: NeededPermission | undefined;
  readonly redesign?: Redesign | undefined;
}

/** The id or name of the cluster in a request's route, or a state that it is projected to have. */
type Target = string | BackupSubject;

interface Resolved extends Pick<OperationContext, 'nodesBefore'> {
  readonly request: OperationRequest;
  readonly history: ExistingHistory | undefined;
  readonly needs?: NeededPermission | undefined;
  readonly scope?: SupplyScope;
}

/** Plans a request against the current state, without accepting it. */
export class OperationPlanner {
  constructor(
    private readonly offers: Offers,
    private readonly locator: ClusterLocator,
    private readonly withDefaultBackups: (project: string, request: OperationRequest) => Promise<OperationRequest>,
    private readonly withMachineSizes: (cluster: Cluster, request: OperationRequest) => Promise<OperationRequest>,
    private readonly cloudOrders: Pick<CloudOrders, 'complete'>,
    private readonly readingsOf: (clusterId: string) => Promise<ClusterReadings>,
  ) {}

  /** Throws the refusal as a problem. @param named the cluster that `target` names, if any */
  async plan(makeRequest: (cluster: Cluster) => OperationRequest, named: ExistingHistory | undefined, { address, project }: Pick<RequestContext, 'address' | 'project'>, target: Target): Promise<PlannedOperation> {
    const { request: resolved, history, needs, scope, nodesBefore } =
      await this.resolve({ project }, makeRequest(named?.cluster ?? { status: 'absent' }), named, target);
    const cluster = history?.cluster ?? { status: 'absent' };
    const ordered = await this.cloudOrders.complete(project, cluster, resolved, scope);
    const request = await this.withMachineSizes(cluster, await this.withDefaultBackups(project, ordered));
    const place = makesCluster(request.kind)
      ? await this.newPlace(project, request.input as DeployClusterInput, history, scope, nodesBefore)
      : await this.placeOf(request, history, scope);
    const aboutAddresses = Object.values(operationNamed(request.kind).input).some(({ type }) => type === 'networks');
    const caller = aboutAddresses ? await callerAt(address, addressToReach(cluster, request)) : undefined;
    const planned = planOperation(cluster, request, { ...place.context, ...(caller === undefined ? {} : { caller }) });
    if (!planned.planned) throw refused(planned.refusal);
    const plan = withSubjects({ ...request, plan: { ...planned.plan, ...planned.review }, cluster: clusterToPlan(cluster, request, place.context) });
    return { cluster, request, ...place, plan, planHash: digestOf(withoutPriceDate(planned.plan)), needs, redesign: planned.redesign };
  }

  /** Completes a request from the backups of the cluster that it names. A restore then acts on another cluster: the one that it makes. */
  private async resolve(caller: InProject, { kind, input }: OperationRequest, named: ExistingHistory | undefined, target: Target):
    Promise<Resolved> {
    const { withBackups, withReadings } = operationNamed(kind);
    if (withReadings !== undefined && named !== undefined) {
      const { nodes, lostAt } = await this.readingsOf(named.clusterId);
      const seen = withReadings(input, named.cluster, lostAt === undefined ? nodes : []);
      if (seen.refusal !== undefined) throw refused(seen.refusal);
      const { input: completed, needs } = seen as { input: object; needs?: NeededPermission };
      if (withBackups === undefined) return { request: await this.withSource(caller, { kind, input: completed }, named), needs, history: named };
    }
    if (withBackups === undefined) return { request: { kind, input }, history: named };
    const subject = typeof target === 'string' ? await this.locator.findBackups(caller, target) : target;
    const resolved = withBackups(input, subject);
    if (resolved.refusal !== undefined) throw refused(resolved.refusal);
    const { input: completed, needs } = resolved as { input: object; needs?: NeededPermission };
    const request = { kind, input: completed };
    const scope = scopeOfBackup(subject, completed);
    const history = makesCluster(kind) ? await this.locator.findByName(caller, (request.input as DeployClusterInput).name) : named;
    if (!makesCluster(kind) || history?.cluster.name !== subject.cluster.name) return { request, needs, scope, history };
    // A deleted cluster comes back under its name. The newest cluster of that name may be an earlier attempt that was undone.
    return { request, needs, scope, history, nodesBefore: Math.max(subject.cluster.nodesEverReserved, history.cluster.nodesEverReserved) };
  }

  private async withSource(caller: InProject, request: OperationRequest, { cluster }: ExistingHistory): Promise<OperationRequest> {
    const { withSource } = operationNamed(request.kind);
    const source = withSource && cluster.standby && (await this.locator.load(caller, cluster.standby.sourceId));
    if (withSource === undefined || source === undefined) return request;
    const [theirs, ours] = await Promise.all([this.locator.withBackups(source.cluster), this.locator.withBackups(cluster)]);
    return { ...request, input: withSource(request.input, theirs, ours.backups) };
  }

  private async newPlace(project: string, input: DeployClusterInput, history: ExistingHistory | undefined, scope?: SupplyScope, nodesBefore?: number):
    Promise<Pick<PlannedOperation, 'clusterName' | 'context' | 'expected'>> {
    const { generation = 1, status = 'absent' } = history?.cluster ?? {};
    // A name that is free again gets a new stream; a name in use is refused by the rules.
    const next = status === 'deleted' ? generation + 1 : generation;
    const offer = await this.offers.offerFor(input, { ...scope, address: input.address, isNewCluster: true });
    const context = { clusterId: clusterIdFor(input.name, next, project), generation: next, project, offer, ...(nodesBefore !== undefined && { nodesBefore }) };
    return { clusterName: input.name, context, expected: 'no-stream' };
  }

  private async placeOf({ kind, input }: OperationRequest, history: ExistingHistory | undefined, scope?: SupplyScope):
    Promise<Pick<PlannedOperation, 'clusterName' | 'context' | 'expected'>> {
    const cluster = history?.cluster;
    // Only a deployment needs the available versions; added nodes use the cluster's version.
    const machines =
      operationNamed(kind).makesNodes === true && cluster?.status === 'running'
        ? await this.offers.machinesFor(cluster.provider, portsOfNode(specOf(cluster.engine), modeWithNodes(cluster, 2)), {
            ...(scope?.restores ? { ...scope, address: cluster.endpointOnNodes?.address } : scopeOfAddition(specOf(cluster.engine), cluster, input)),
            ...scopeOfBorrowing(cluster, input),
          })
        : {};
    return {
      clusterName: cluster?.name ?? '',
      context: { clusterId: history?.clusterId ?? '', generation: cluster?.generation ?? 1, offer: { engineVersions: [], ...machines } },
      expected: history?.version ?? 'no-stream',
    };
  }
}

/** Others may change the cluster between reading and appending; more conflicts than this in a row are reported to the caller. */
const ATTEMPTS_MAX = 5;
/** Concurrent deployments plan the same hosts, and one of them gets them in each round. */
const HOST_ATTEMPTS_MAX = 25;

/**
 * Accepts operations: one read of the cluster's stream, the domain's decision, one append. The fact is the queue and the lock;
 * nothing else is written.
 */
export class OperationAcceptance {
  private readonly costs = new CostReservations();

  constructor(
    private readonly store: EventStore,
    private readonly locator: ClusterLocator,
    private readonly planner: OperationPlanner,
    private readonly starter: OperationStarter,
    private readonly answers: Pick<OperationAnswers, 'makeWay'>,
    private readonly secrets: Pick<Secrets, 'put'>,
    private readonly scheduledWork: ScheduledWork,
  ) {}

  /** Throws a Problem when it is refused, VersionConflict when the cluster keeps changing. */
  async accept(order: OperationOrder): Promise<AcceptedOperation> {
    await this.requireApproval(order);
    const unique = uniqueIn(order);
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await this.attempt(order, unique);
      } catch (error) {
        // DuplicateFact: the same request was accepted meanwhile.
        const attemptsMax = error instanceof HostTaken ? HOST_ATTEMPTS_MAX : ATTEMPTS_MAX;
        if (!(error instanceof VersionConflict || error instanceof DuplicateFact) || attempt >= attemptsMax) throw error;
      }
    }
  }

  /** Throws 403 if the project requires four eyes for the request, and nobody has approved it. */
  async requireApproval({ kind, body, context: { project }, recordApproval, scheduled }: Omit<OperationOrder, 'target' | 'request'>): Promise<void> {
    if (recordApproval !== undefined || scheduled?.isApproved === true) return;
    const operation = operationNamed(kind);
    const isDangerous = needsFourEyes(operation, body);
    if (!isDangerous && operation.sets === undefined) return;
    const known = await this.store.readState(proposalsStream(project), PROPOSALS_FOLD);
    if (known === undefined || !needsSecondPerson(known.state, operation.sets, isDangerous, await this.store.now())) return;
    throw new Problem(403, 'approval-required', `Project ${project} requires four eyes for ${kind}. Propose it, and ask a second person to approve: on the command line, add --propose.`);
  }

  private async attempt(order: OperationOrder, unique: string): Promise<AcceptedOperation> {
    const { target } = order;
    const history = await ('newName' in target ? this.locator.findByName(order.context, target.newName) : this.locator.find(order.context, target.cluster));
    const name = 'newName' in target ? target.newName : (history?.cluster.name ?? '');
    const { method, path } = order.context;
    const operationId = order.scheduled?.operationId ?? operationIdOf(order.kind, name, unique);
    const identity = { operationId, requestHash: digestOf({ method, path, body: order.body }) };
    // Check for a retry after reading the cluster, so that a request is never refused because of its own first attempt.
    const before = order.context.idempotencyKey === undefined ? undefined : await this.findRepeat(order.context, identity);
    if (before !== undefined) return before;
    await requireUnchanged(this.store, order.context, history?.cluster);
    return this.append(order, identity, unique, await this.planner.plan(order.request, history, order.context, 'newName' in target ? name : target.cluster));
  }

  private async append(order: OperationOrder, identity: OperationIdentity, unique: string, planned: PlannedOperation): Promise<AcceptedOperation> {
    const { cluster, clusterName, expected, request, context, plan, planHash } = planned;
    requireNeeds(order, planned);
    await refuseStandbyAfterShell(this.store, order.context, request.input);
    await order.scheduled?.check(planned);
    if ((order.planHash ?? planHash) === planHash && (await this.scheduledWork.giveWay(order.context, planned))) return this.attempt(order, unique);
    const window = order.scheduled?.windowEndsAt === undefined ? {} : { windowEndsAt: order.scheduled.windowEndsAt };
    const decision = decideOperation(cluster, request, context, plan, { ...identity, planHash, ...window });
    const mayTakeOver = !decision.accepted && decision.refusal.code === 'cluster-busy' && operationNamed(request.kind).takesOver === true;
    if (!decision.accepted && !mayTakeOver) throw refused(decision.refusal);
    requireAgreedPlan(order, planned);
    await this.costs.reserve(this.store, order.context, planned, identity.operationId);
    await reserveDnsName(this.store, order.context, request.input, context.clusterId, identity.operationId);
    await order.recordApproval?.(identity.operationId);
    if (!decision.accepted) {
      const by = { actor: order.context.actor, reason: order.reason };
      if (!(await this.answers.makeWay(this.store, order.context, cluster, by, request.input))) throw refused(decision.refusal);
      return this.attempt(order, unique);
    }
    const reason = order.reason === undefined ? {} : { reason: order.reason };
    const facts = acceptanceFacts(decision.events, { operationId: identity.operationId, actor: order.context.actor, ...reason }, (namespace, text) => v5(text, namespace));
    for (const [field, value] of Object.entries(order.secrets ?? {})) await this.secrets.put(inputReference(context.clusterId, identity.operationId, field), value);
    const { position, deduplicated } = await withHostsReserved(this.store, facts, () => this.store.append(clusterStream(context.clusterId), expected, facts));
    // A concurrent request with the same key won. Its body may differ, so handle this request as a retry.
    if (deduplicated) return this.attempt(order, unique);
    const { operationId } = identity;
    const { clusterId } = context;
    const accepted = decision.events.at(-1) as AcceptedEvent;
    this.starter.offer({
      ...{ operationId, clusterId, clusterName, kind: request.kind, input: request.input, plan, actor: order.context.actor },
      ...reason,
      ...window,
      ...(accepted.data.cluster === undefined ? {} : { cluster: accepted.data.cluster }),
      acceptedVersion: (expected === 'no-stream' ? -1 : Number(expected)) + decision.events.length,
    });
    return answerOf(accepted.data, clusterName, position);
  }

  /**
   * Returns the original response to a repeated request, even if the cluster has been deleted and its name reused. Throws if the original request had
   * a different body.
   */
  private async findRepeat(caller: InProject, { operationId, requestHash }: OperationIdentity): Promise<AcceptedOperation | undefined> {
    const [accepted] = (await this.store.readOperationBounds(operationId)) as readonly RecordedFact<AcceptedEvent>[];
    if (accepted === undefined) return undefined;
    if (requestHash !== accepted.data.requestHash) throw new Problem(409, 'idempotency-key-reused', 'This Idempotency-Key was used for another request.', { operationId });
    const cluster = await this.locator.load(caller, accepted.data.clusterId);
    if (cluster === undefined) throw new Error(`Cluster ${accepted.data.clusterId} has operation ${operationId}, and no other event.`);
    return answerOf(accepted.data, cluster.cluster.name, accepted.position);
  }
}

export const requireNeeds = ({ context }: OperationOrder, { needs }: PlannedOperation): void => {
  if (needs === undefined || allows(context.token, needs.permission)) return;
  throw new Problem(403, 'forbidden', `The token does not have the permission ${needs.permission}. ${needs.why}`);
};

export const requireAgreedPlan = (order: OperationOrder, { plan, planHash }: PlannedOperation): void => {
  if (order.planHash === undefined || order.planHash === planHash) return;
  throw new Problem(412, 'plan-changed', 'The plan has changed since it was confirmed. Review the new plan and send its hash.', { plan, planHash });
};

type AcceptedEvent = Extract<ClusterEvent, { type: 'OperationAccepted' }>;

interface OperationIdentity {
  readonly operationId: string;
  readonly requestHash: string;
}

/** Namespace of UUIDs (RFC 9562 §5.5), drawn once at random and never changed: stored ids are made from it. */
const OPERATION_NAMESPACE = 'b5f0c3de-2f3c-4c55-9b0e-6f2b8f8e7a11';

/**
 * Returns the unique part of an operation id. With an Idempotency-Key it is derived from the kind, actor, route, project and key, so that a retry finds
 * the original operation; otherwise it is random. The parts are JSON-encoded, so different values cannot produce the same string.
 */
export const uniqueIn = ({ kind, context }: OperationOrder): string => {
  const { actor, method, path, project, idempotencyKey } = context;
  return idempotencyKey === undefined ? v4() : v5(JSON.stringify([kind, actor, method, path, idempotencyKey, ...(project === DEFAULT_PROJECT ? [] : [project])]), OPERATION_NAMESPACE);
};

/** A delayed answer expires, because it may no longer reflect the operator's intent. */
const ANSWER_VALID_MS = 15_000;

/** An operator's answer. `step` defaults to the current step for `cancel`, and is required otherwise. */
export interface GivenAnswer {
  readonly verb: OperatorVerb;
  readonly actor: string;
  readonly step?: string | undefined;
  readonly reason?: string | undefined;
}

/** Sends operators' answers to running operations. */
@Injectable()
export class OperationAnswers {
  constructor(
    @Inject(OperationReader) private readonly reader: OperationReader,
    @Inject(READ_MODELS) private readonly readModels: ReadModels,
    @Inject(TEMPORAL_GATEWAY) private readonly temporal: TemporalGateway,
  ) {}

  /** Returns the step that the answer applied to. Throws a Problem if the answer is refused. */
  async give(caller: InProject, operationId: string, { verb, actor, step: meant, reason }: GivenAnswer): Promise<string> {
    const operation = await this.reader.read(caller, operationId);
    requireNotEnded(operationId, operation);
    if (meant === undefined && verb !== 'cancel') {
      const at = currentStep(operation);
      throw new Problem(422, 'step-required', `Specify the step: the operation is at ${at}.`, { errors: [{ field: 'step', code: 'step-required', detail: `It is at ${at}.` }] });
    }
    const step = meant ?? currentStep(operation);
    const expiresAt = new Date(Date.now() + ANSWER_VALID_MS).toISOString();
    try {
      await this.temporal.answer({ operationId, step, verb, actor, ...(reason === undefined ? {} : { reason }), expiresAt, nonce: v4() });
    } catch (error) {
      if (error instanceof AnswerRefused) {
        // Temporal reports a workflow that has just ended like one that has not started.
        requireNotEnded(operationId, await this.reader.read(caller, operationId));
        throw new Problem(409, error.code, error.message, { operationId });
      }
      if (error instanceof TemporalUnavailable) throw unavailable('temporal-unavailable', error.message);
      throw error;
    }
    return step;
  }

  /** See `clearWayForFailover`. */
  async makeWay(store: EventStore, caller: InProject, cluster: Cluster, by: Pick<GivenAnswer, 'actor' | 'reason'>, input: { primaryIsOff?: true }): Promise<boolean> {
    if (cluster.status === 'absent') return false;
    return clearWayForFailover(store, cluster, await this.readModels.readingsOf(cluster.id), {
      ...by,
      primaryIsOff: input.primaryIsOff,
      read: (operationId) => this.reader.read(caller, operationId),
      cancel: (operationId) => this.give(caller, operationId, { ...by, verb: 'cancel' }),
    });
  }
}

const requireNotEnded = (operationId: string, operation: OperationHistory): void => {
  if (operation.end !== undefined) throw new Problem(409, 'operation-ended', `Operation ${operationId} has ended: ${stateOf(operation)}.`, { operationId });
};

/** Returns the stuck step, otherwise the last step started, otherwise the first step of the plan. */
const currentStep = ({ journal, accepted }: OperationHistory): string => journal.stuck?.step ?? journal.steps.at(-1)?.name ?? accepted.data.plan.steps[0]?.name ?? '';
