// The plans of a cluster's most expensive queries on its copy, before and after a rehearsed change. The context's cluster is the copy.
import {
  CLUSTER_FOLD,
  clusterStream,
  comparePlans,
  primaryOf,
  secretPrefix,
  type EngineNode,
  type EventStore,
  type ExistingCluster,
  type ExpensiveStatement,
  type RehearsalFindings,
  type StatementPlan,
  type Told,
} from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { problemOf } from '../calls/failures.js';
import { cancellationSignal } from '../calls/poll.js';
import { engineNode, findAuthority, type ClusterAccess } from '../cluster/cluster-access.js';
import { partOf } from '../cluster/engine-drivers.js';

const STATEMENTS_MAX = 50;

/** Destroyed with the copy. */
const workReference = ({ clusterId }: StepContext, what: 'statements' | 'plans'): string => `${secretPrefix(clusterId)}rehearsed-${what}`;

/** Undefined once it is deleted. */
export const findSource = async (store: EventStore, id: string): Promise<ExistingCluster | undefined> => {
  const cluster = (await store.readState(clusterStream(id), CLUSTER_FOLD))?.state;
  return cluster === undefined || cluster.status === 'absent' || cluster.status === 'deleted' ? undefined : cluster;
};

/** If they cannot be read from the source, that is a notice. */
export const keepExpensiveQueries = async (
  clusters: ClusterAccess,
  context: StepContext,
  cluster: ExistingCluster | undefined,
  scope?: 'without-catalog',
): Promise<Told> => {
  const { secrets } = clusters;
  const { engine, provider } = await clusters.open(context);
  const { planner } = engine;
  await secrets.put(workReference(context, 'statements'), '[]');
  if (cluster === undefined || planner === undefined) return undefined;
  let statements: readonly ExpensiveStatement[] | undefined;
  const problem = await problemOf(async () => {
    // Without this operation's fencing token, which would shut out the source's own operations.
    const node = await writerOf({ cluster, provider, fencing: {}, authority: (await findAuthority(secrets, cluster))?.certificate });
    statements = await planner.expensive(node, await clusters.credentialsOf(cluster), STATEMENTS_MAX, scope);
  });
  if (statements === undefined) return { notice: `No statements are compared. ${problem ?? `${cluster.name} keeps no statistics of them.`}` };
  await secrets.put(workReference(context, 'statements'), JSON.stringify(statements));
  return undefined;
};

export const keepPlans = async (clusters: ClusterAccess, context: StepContext): Promise<void> => {
  const plans = (await explainAll(clusters, context)).map(({ plan }) => plan);
  await clusters.secrets.put(workReference(context, 'plans'), JSON.stringify(plans));
};

/** `former` has the lines of the kept plan, whatever the verdict is. */
type ComparedQuery = RehearsalFindings['statements'][number] & { readonly former: readonly string[] };

export const comparedQueries = async (clusters: ClusterAccess, context: StepContext): Promise<ComparedQuery[]> => {
  const explained = await explainAll(clusters, context);
  const kept = JSON.parse(await clusters.secrets.get(workReference(context, 'plans'))) as StatementPlan[];
  return explained.map(({ sample: _, plan, ...statement }, at) => {
    const before = kept[at] as StatementPlan;
    return { ...statement, ...comparePlans(before, plan), former: 'lines' in before ? before.lines : [] };
  });
};

const writerOf = (open: Parameters<typeof engineNode>[0]): Promise<EngineNode> =>
  engineNode(open, (primaryOf(open.cluster) ?? open.cluster.nodes.find(({ status }) => status === 'active'))?.id ?? '');

const explainAll = async (clusters: ClusterAccess, context: StepContext): Promise<(ExpensiveStatement & { plan: StatementPlan })[]> => {
  const open = await clusters.open(context);
  const [node, credentials] = [await writerOf(open), await clusters.credentials(context)];
  const explained = [];
  for (const statement of JSON.parse(await clusters.secrets.get(workReference(context, 'statements'))) as ExpensiveStatement[]) {
    cancellationSignal().throwIfAborted();
    explained.push({ ...statement, plan: await partOf(open, 'planner').explain(node, credentials, statement) });
  }
  return explained;
};
