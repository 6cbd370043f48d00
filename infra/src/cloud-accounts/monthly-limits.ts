import { randomUUID } from 'node:crypto';
import {
  CLUSTER_FOLD,
  CLUSTER_STREAM_PREFIX,
  clusterToPlan,
  commitmentOf,
  costOf,
  costOfCluster,
  COSTS_FOLD,
  costsStream,
  limitRefusal,
  projectOfCluster,
  raisesCost,
  reservationsAt,
  VersionConflict,
  type Charge,
  type CloudChoice,
  type Cluster,
  type Commitment,
  type EventStore,
  type ExistingCluster,
  type FactMetadata,
  type OperationAcceptedData,
  type OperationContext,
  type OperationPlan,
  type OperationRequest,
  type Refusal,
} from '@holdfast/domain';
import { chargesInQuarantine } from './quarantine-costs.js';

/** Each conflict means that another process has reserved, so only a flood of requests gets this far. */
const ATTEMPTS_MAX = 25;

export interface PlannedOperation {
  readonly cluster: Cluster;
  readonly request: OperationRequest;
  readonly context: OperationContext;
  readonly plan: OperationPlan;
}

/** Undefined if no limit applies to the plan. */
export const wantedBy = ({ cluster, request, context, plan: { cost } }: PlannedOperation): Commitment | undefined => {
  if (cost === undefined || !raisesCost(cost) || (request.input as CloudChoice).cloudOrder?.isLikeForLike === true) return undefined;
  const shape = clusterToPlan(cluster, request, context);
  const before = costOfCluster(shape);
  return before && commitmentOf(shape, before, cost);
};

type BilledCluster = ExistingCluster & { readonly inQuarantine: readonly Charge[] };

/** Includes deleted ones that have machines in quarantine. */
export const cloudClustersOf = async (store: EventStore, project: string): Promise<BilledCluster[]> => {
  const found: BilledCluster[] = [];
  for (const stream of await store.listStreams(CLUSTER_STREAM_PREFIX)) {
    const cluster = (await store.readState(stream, CLUSTER_FOLD))?.state;
    if (cluster === undefined || cluster.status === 'absent' || cluster.cloud === undefined || projectOfCluster(cluster) !== project) continue;
    const inQuarantine = await chargesInQuarantine(store, cluster);
    if (cluster.status !== 'deleted' || inQuarantine.length > 0) found.push({ ...cluster, inQuarantine });
  }
  return found;
};

/** A running operation counts in full, whether or not it has reserved its nodes yet. */
const committedBy = async (store: EventStore, cluster: ExistingCluster): Promise<Commitment[]> => {
  const [accepted] = cluster.busyWith === undefined ? [] : await store.readOperationBounds(cluster.busyWith.operationId);
  const running = accepted?.data as OperationAcceptedData | undefined;
  const before = costOfCluster(running?.cluster ?? cluster);
  return before === undefined ? [] : [commitmentOf(cluster, before, running?.plan.cost)];
};

/** Under another id, since a plan replaces its own cluster's commitment. A missing price must not block all orders for days. */
const keptBy = ({ id, name, inQuarantine }: BilledCluster): Commitment[] => {
  const priced = inQuarantine.filter(({ price }) => price !== undefined);
  return priced.slice(0, 1).map((basis) => commitmentOf({ id: `${id} in quarantine`, name }, costOf(basis, priced)));
};

/** Returns why the plan would exceed its project's limit, and the version of the limits' stream, if a limit applies. */
export const judgeCost = async (store: EventStore, project: string, planned: PlannedOperation): Promise<{ refusal?: Refusal; version?: number }> => {
  const wanted = wantedBy(planned);
  const known = wanted && (await store.readState(costsStream(project), COSTS_FOLD));
  if (wanted === undefined || known === undefined || Object.keys(known.state.limits).length === 0) return {};
  const existing: Commitment[] = [];
  // Before the clusters, so that an operation which is accepted meanwhile is found in one of the two.
  for (const reservation of reservationsAt(known.state, await store.now())) {
    if ((await store.readOperationBounds(reservation.operationId)).length === 0) existing.push(reservation);
  }
  for (const cluster of await cloudClustersOf(store, project)) existing.push(...(await committedBy(store, cluster)), ...keptBy(cluster));
  return { refusal: limitRefusal(project, known.state, existing, wanted), version: known.last.version };
};

/** Sets money aside for an operation that is about to be accepted, or returns why there is none. */
export const reserveCost = async (
  store: EventStore,
  project: string,
  planned: PlannedOperation,
  operationId: string,
  meta: FactMetadata,
): Promise<Refusal | undefined> => {
  for (let attempt = 1; ; attempt += 1) {
    const { refusal, version } = await judgeCost(store, project, planned);
    if (refusal !== undefined || version === undefined) return refusal;
    try {
      const data = { project, operationId, ...wantedBy(planned) };
      await store.append(costsStream(project), version, [{ id: randomUUID(), type: 'CostReserved', schemaVersion: 1, data, meta }]);
      return undefined;
    } catch (error) {
      if (!(error instanceof VersionConflict) || attempt >= ATTEMPTS_MAX) throw error;
    }
  }
};
