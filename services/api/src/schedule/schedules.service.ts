import {
  accept,
  clusterStream,
  decideScheduling,
  eraOf,
  findScheduled,
  operationIdOf,
  riskOf,
  VersionConflict,
  type Decision,
  type EventStore,
  type ExistingCluster,
  type OperationPlan,
  type ScheduledOperation,
  type ScheduleEvent,
  type StoredRequest,
} from '@holdfast/domain';
import { digestOf } from '@holdfast/infra/digest';
import { operationNamed } from '@holdfast/workflows/operations';
import { Inject, Injectable } from '@nestjs/common';
import { EVENT_STORE } from '../api-dependencies.js';
import { ClusterLocator, type ExistingHistory } from '../clusters/cluster-locator.js';
import { requireUnchanged } from '../clusters/precondition.js';
import { factOf, type RequestContext } from '../http/requests.js';
import {
  OperationAcceptance,
  OperationPlanner,
  requireAgreedPlan,
  requireNeeds,
  uniqueIn,
  type OperationOrder,
  type PlannedOperation,
} from '../operations/accept-operation.js';
import type { AcceptedOperation } from '../operations/accepted-answer.js';
import { withExactTimes } from '../operations/clean-input.js';
import { Problem, refused } from '../problems/problem.js';
import { viewScheduled } from '../views/schedule.view.js';

const ATTEMPTS_MAX = 10;

type Decide = (history: ExistingHistory) => Decision<ScheduleEvent> | Promise<Decision<ScheduleEvent>>;

/** Changes what is scheduled for a cluster. */
@Injectable()
export class Schedules {
  constructor(
    @Inject(EVENT_STORE) private readonly store: EventStore,
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(OperationPlanner) private readonly planner: OperationPlanner,
    @Inject(OperationAcceptance) private readonly acceptance: OperationAcceptance,
  ) {}

  /** Appends a decision at the version that it was made on, and returns the cluster afterwards. Throws the refusal. */
  async change(context: RequestContext, cluster: string, reason: string | undefined, decide: Decide): Promise<ExistingHistory> {
    for (let attempt = 1; ; attempt += 1) {
      const history = await this.locator.findOr404(context, cluster);
      const decision = await decide(history);
      if (!decision.accepted) throw refused(decision.refusal);
      if (decision.events.length === 0) return history;
      const facts = decision.events.map((event) => factOf(event, context, reason));
      try {
        await this.store.append(clusterStream(history.clusterId), history.version, facts);
        return await this.locator.findOr404(context, history.clusterId);
      } catch (error) {
        if (!(error instanceof VersionConflict) || attempt >= ATTEMPTS_MAX) throw error;
      }
    }
  }

  /** As `OperationAcceptance.accept`, but the operation waits for the cluster's window. The cluster may be busy now. */
  async accept(order: OperationOrder): Promise<AcceptedOperation> {
    const { kind, context, target } = order;
    if ('newName' in target) throw new Error(`${kind} has no cluster whose window it could wait for.`);
    const [secret] = Object.keys(order.secrets ?? {});
    if (secret !== undefined) {
      throw new Problem(422, 'secret-in-schedule', `The field ${secret} is a secret, and a scheduled request is stored as an event. Request ${kind} directly.`);
    }
    await this.acceptance.requireApproval(order);
    const unique = uniqueIn(order);
    let plan: OperationPlan | undefined;
    const idIn = ({ name }: ExistingCluster): string => operationIdOf(kind, name, unique);
    const { cluster, position } = await this.change(context, target.cluster, order.reason, async (history) => {
      const id = idIn(history.cluster);
      if (await this.isRepeat(order, history.cluster, id)) return accept();
      await requireUnchanged(this.store, context, history.cluster);
      const planned = await this.planner.plan(order.request, history, context, history.clusterId);
      requireNeeds(order, planned);
      requireAgreedPlan(order, planned);
      ({ plan } = planned);
      const decision = decideScheduling(history.cluster, { id, kind, origin: 'request', request: storedRequest(order, history.cluster, planned) });
      if (decision.accepted) await order.recordApproval?.(id);
      return decision;
    });
    const entry = findScheduled(cluster, idIn(cluster)) as ScheduledOperation & { origin: 'request' };
    return {
      operation: { id: entry.id, kind, state: 'accepted', cluster: { id: cluster.id, name: cluster.name }, planHash: entry.request.planHash },
      position,
      scheduledFor: viewScheduled(cluster, entry).startsAt ?? entry.changedAt,
      ...(plan && plan.warnings.length > 0 && { warnings: [...plan.warnings] }),
      ...(plan?.cost && { cost: plan.cost }),
    };
  }

  private async isRepeat({ body }: OperationOrder, cluster: ExistingCluster, operationId: string): Promise<boolean> {
    const first = findScheduled(cluster, operationId);
    if (first?.origin === 'request' && first.request.requestHash === digestOf(body)) return true;
    if (first === undefined && (await this.store.readOperationBounds(operationId)).length === 0) return false;
    throw new Problem(409, 'idempotency-key-reused', 'This Idempotency-Key was used for another request.', { operationId });
  }
}

/** Names become ids, and relative times exact ones. Defaults are filled in when it starts. */
const storedRequest = (
  { kind, context, body, recordApproval }: OperationOrder,
  cluster: ExistingCluster,
  { request, plan, planHash }: PlannedOperation,
): StoredRequest => {
  const operation = operationNamed(kind);
  const { token, address } = context;
  const { nodeId, confirm } = request.input as Pick<StoredRequest, 'nodeId' | 'confirm'>;
  return {
    requester: token.session?.person === undefined ? { tokenId: token.id } : { memberId: token.id },
    input: {
      ...withExactTimes(operation, Object.fromEntries(Object.entries(body as object).filter(([name]) => name in operation.input))),
      ...(operation.pins && { [operation.pins.field]: operation.pins.to(request.input) }),
    },
    nodeId,
    confirm,
    ...(operation.withAllowlist && { address }),
    isApproved: recordApproval !== undefined,
    requestHash: digestOf(body),
    planHash,
    risk: riskOf(plan, cluster),
    era: eraOf(cluster),
  };
};
