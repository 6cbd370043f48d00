import {
  clusterToPlan,
  commitmentOf,
  costOfCluster,
  COSTS_FOLD,
  costsStream,
  limitRefusal,
  projectOfCluster,
  raisesCost,
  reservationsAt,
  VersionConflict,
  type CloudChoice,
  type Cluster,
  type Commitment,
  type EventStore,
  type ExistingCluster,
  type OperationAcceptedData,
  type OperationContext,
  type OperationPlan,
  type OperationRequest,
} from '@holdfast/domain';
import { factOf, type RequestContext } from '../http/requests.js';
import { clustersIn } from '../operations/endpoint-checks.js';
import { refused } from '../problems/problem.js';

/** Each conflict means that another process has reserved, so only a flood of requests gets this far. */
const ATTEMPTS_MAX = 25;

interface PlannedOperation {
  readonly cluster: Cluster;
  readonly request: OperationRequest;
  readonly context: OperationContext;
  readonly plan: OperationPlan;
}

/** Undefined if no limit applies to the plan. */
const wantedBy = ({ cluster, request, context, plan: { cost } }: PlannedOperation): Commitment | undefined => {
  if (cost === undefined || !raisesCost(cost) || (request.input as CloudChoice).cloudOrder?.isLikeForLike === true) return undefined;
  const shape = clusterToPlan(cluster, request, context);
  const before = costOfCluster(shape);
  return before && commitmentOf(shape, before, cost);
};

export const cloudClustersOf = async (store: EventStore, project: string): Promise<ExistingCluster[]> => {
  const found: ExistingCluster[] = [];
  for await (const cluster of clustersIn(store)) if (cluster.cloud !== undefined && projectOfCluster(cluster) === project) found.push(cluster);
  return found;
};

/** A running operation counts in full, whether or not it has reserved its nodes yet. */
const committedBy = async (store: EventStore, cluster: ExistingCluster): Promise<Commitment[]> => {
  const [accepted] = cluster.busyWith === undefined ? [] : await store.readOperationBounds(cluster.busyWith.operationId);
  const running = accepted?.data as OperationAcceptedData | undefined;
  const before = costOfCluster(running?.cluster ?? cluster);
  return before === undefined ? [] : [commitmentOf(cluster, before, running?.plan.cost)];
};

/** Throws a Problem if the plan would exceed its project's limit. Returns the version of the limits' stream, if a limit applies. */
export const checkMonthlyLimit = async (store: EventStore, project: string, planned: PlannedOperation): Promise<number | undefined> => {
  const wanted = wantedBy(planned);
  const known = wanted && (await store.readState(costsStream(project), COSTS_FOLD));
  if (wanted === undefined || known === undefined || Object.keys(known.state.limits).length === 0) return undefined;
  const existing: Commitment[] = [];
  // Before the clusters, so that an operation which is accepted meanwhile is found in one of the two.
  for (const reservation of reservationsAt(known.state, await store.now())) {
    if ((await store.readOperationBounds(reservation.operationId)).length === 0) existing.push(reservation);
  }
  for (const cluster of await cloudClustersOf(store, project)) existing.push(...(await committedBy(store, cluster)));
  const refusal = limitRefusal(project, known.state, existing, wanted);
  if (refusal !== undefined) throw refused(refusal);
  return known.last.version;
};

/** Sets money aside for operations that are about to be accepted. */
export class CostReservations {
  /** By project. One at a time in a process, since all but one of them would have to check again. */
  private readonly turns = new Map<string, Promise<void>>();

  /** Throws as `checkMonthlyLimit` does. */
  async reserve(store: EventStore, context: RequestContext, planned: PlannedOperation, operationId: string): Promise<void> {
    const { project } = context;
    const wanted = wantedBy(planned);
    if (wanted === undefined) return;
    const work = async (): Promise<void> => {
      for (let attempt = 1; ; attempt += 1) {
        const version = await checkMonthlyLimit(store, project, planned);
        if (version === undefined) return;
        try {
          await store.append(costsStream(project), version, [factOf({ type: 'CostReserved', data: { project, operationId, ...wanted } }, context)]);
          return;
        } catch (error) {
          if (!(error instanceof VersionConflict) || attempt >= ATTEMPTS_MAX) throw error;
        }
      }
    };
    const turn = this.turns.get(project)?.then(work, work) ?? work();
    this.turns.set(project, turn);
    await turn;
  }
}
