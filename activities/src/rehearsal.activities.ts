import {
  CLUSTER_FOLD,
  clusterStream,
  comparePlans,
  DuplicateFact,
  primaryOf,
  rehearsalReference,
  secretPrefix,
  STATEMENT_VERDICTS,
  type DeployClusterInput,
  type EngineNode,
  type EventStore,
  type ExistingCluster,
  type ExpensiveStatement,
  type OperationEvent,
  type RecordedFact,
  type RehearsalFindings,
  type StatementPlan,
  type Told,
} from '@holdfast/domain';
import type { RehearsalActivities, StepContext } from '@holdfast/workflows/contracts';
import { engineNode, ensureCredentials, findAuthority, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { factId } from './lib/cluster/cluster-ledger.js';
import { partOf } from './lib/cluster/engine-drivers.js';
import { problemOf } from './lib/calls/failures.js';
import { cancellationSignal } from './lib/calls/poll.js';
import { openUpgrade, upgradeJobOf, upgradeNodesOf } from './lib/copies/upgrade-job.js';
import { expectPassed, listed } from './lib/copies/upgrade-findings.js';

const STATEMENTS_MAX = 50;

/** Destroyed with the copy. */
const workReference = ({ clusterId }: StepContext, what: 'statements' | 'plans'): string => `${secretPrefix(clusterId)}rehearsed-${what}`;

export class RehearsalActivitiesOnDriver implements RehearsalActivities {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly store: EventStore,
  ) {}

  async beginRehearsal(context: StepContext, sourceId: string): Promise<Told> {
    const { secrets } = this.clusters;
    const { engine, provider } = await this.clusters.open(context);
    const cluster = await findSource(this.store, sourceId);
    await secrets.put(workReference(context, 'statements'), '[]');
    if (cluster === undefined) return undefined;
    await secrets.put(rehearsalReference(sourceId), JSON.stringify({ operationId: context.operationId, statements: [] } satisfies RehearsalFindings));
    const { planner } = engine;
    if (planner === undefined) return undefined;
    let statements: readonly ExpensiveStatement[] | undefined;
    const problem = await problemOf(async () => {
      // Without this operation's fencing token, which would shut out the source's own operations.
      const node = await writerOf({ cluster, provider, fencing: {}, authority: (await findAuthority(secrets, cluster))?.certificate });
      const credentials = await ensureCredentials(secrets, sourceId, () => Promise.resolve(cluster), cluster);
      statements = await planner.expensive(node, credentials, STATEMENTS_MAX);
    });
    if (statements === undefined) return { notice: `No statements are compared. ${problem ?? `${cluster.name} keeps no statistics of them.`}` };
    await secrets.put(workReference(context, 'statements'), JSON.stringify(statements));
    return undefined;
  }

  async checkRehearsal(context: StepContext, version?: string): Promise<Told> {
    const warnings = new Set<string>();
    const opened = await openUpgrade(this.clusters, context, warnings);
    const { upgrader, call, serving } = opened;
    const checks =
      version === undefined
        ? await upgrader.checkNewNodes(await upgradeJobOf(opened))
        : (await upgrader.check(call, await upgradeNodesOf(serving), version)).checks;
    const { source } = (await this.clusters.ledger.accepted(context))?.input as DeployClusterInput;
    const risks = checks.filter(({ level }) => level === 'amber');
    expectPassed(
      { ...serving, cluster: { ...serving.cluster, name: source?.rehearsal?.name ?? serving.cluster.name } },
      checks,
      risks.map(({ id }) => id),
    );
    for (const { id, found, objects } of risks) warnings.add(`${found} The upgrade needs --accept ${id}${objects ? ` (${objects.join(', ')})` : ''}.`);
    return warnings.size === 0 ? undefined : { notice: listed([...warnings]) };
  }

  async planStatements(context: StepContext): Promise<void> {
    const plans = (await explainAll(this.clusters, context)).map(({ plan }) => plan);
    await this.clusters.secrets.put(workReference(context, 'plans'), JSON.stringify(plans));
  }

  async compareStatements(context: StepContext, sourceId: string): Promise<Told> {
    const { secrets } = this.clusters;
    const explained = await explainAll(this.clusters, context);
    const before = JSON.parse(await secrets.get(workReference(context, 'plans'))) as StatementPlan[];
    const statements = explained.map(({ sample: _, plan, ...statement }, at) => ({ ...statement, ...comparePlans(before[at] as StatementPlan, plan) }));
    if (statements.length === 0 || (await findSource(this.store, sourceId)) === undefined) return undefined;
    await secrets.put(rehearsalReference(sourceId), JSON.stringify({ operationId: context.operationId, statements } satisfies RehearsalFindings));
    const counts = STATEMENT_VERDICTS.map((verdict) => `${statements.filter((each) => each.verdict === verdict).length} ${verdict}`);
    return { notice: `Plans of the most expensive statements: ${counts.join(', ')}.` };
  }

  async publishRehearsedPause(context: StepContext, clusterId: string, version: string, steps: readonly string[]): Promise<void> {
    const { operationId, actor, step } = context;
    await this.clusters.ledger.held(context);
    if ((await findSource(this.store, clusterId)) === undefined) return;
    const journal = (await this.clusters.ledger.journalOf(context)) as readonly (RecordedFact & OperationEvent)[];
    const durationMs = journal.reduce((sum, fact) => sum + (fact.type === 'StepCompleted' && steps.includes(fact.data.step) ? fact.data.durationMs : 0), 0);
    const fact = { id: factId(operationId, step), type: 'UpgradePauseMeasured', schemaVersion: 1, data: { clusterId, version, durationMs } } as const;
    try {
      await this.store.append(clusterStream(clusterId), 'any', [{ ...fact, meta: { actor, correlationId: operationId, step } }]);
    } catch (error) {
      if (!(error instanceof DuplicateFact)) throw error;
    }
  }
}

/** Undefined once it is deleted. */
const findSource = async (store: EventStore, id: string): Promise<ExistingCluster | undefined> => {
  const cluster = (await store.readState(clusterStream(id), CLUSTER_FOLD))?.state;
  return cluster === undefined || cluster.status === 'absent' || cluster.status === 'deleted' ? undefined : cluster;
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
