import {
  clusterStream,
  DuplicateFact,
  rehearsalReference,
  STATEMENT_VERDICTS,
  type DeployClusterInput,
  type EventStore,
  type OperationEvent,
  type RecordedFact,
  type RehearsalFindings,
  type Told,
} from '@holdfast/domain';
import type { RehearsalActivities, StepContext } from '@holdfast/workflows/contracts';
import type { ClusterAccess } from './lib/cluster/cluster-access.js';
import { factId } from './lib/cluster/cluster-ledger.js';
import { comparedQueries, findSource, keepExpensiveQueries, keepPlans } from './lib/copies/expensive-queries.js';
import { openUpgrade, upgradeJobOf, upgradeNodesOf } from './lib/copies/upgrade-job.js';
import { expectPassed, listed } from './lib/copies/upgrade-findings.js';

export class RehearsalActivitiesOnDriver implements RehearsalActivities {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly store: EventStore,
  ) {}

  async beginRehearsal(context: StepContext, sourceId: string): Promise<Told> {
    await this.clusters.ledger.held(context);
    const source = await findSource(this.store, sourceId);
    const findings: RehearsalFindings = { operationId: context.operationId, statements: [] };
    if (source !== undefined) await this.clusters.secrets.put(rehearsalReference(sourceId), JSON.stringify(findings));
    return keepExpensiveQueries(this.clusters, context, source);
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

  planStatements(context: StepContext): Promise<void> {
    return keepPlans(this.clusters, context);
  }

  async compareStatements(context: StepContext, sourceId: string): Promise<Told> {
    const { secrets } = this.clusters;
    const statements = (await comparedQueries(this.clusters, context)).map(({ former: _, ...statement }) => statement);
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
