import {
  DEFAULT_PROVIDER,
  findDefaultRepository,
  isDefaultPending,
  NO_BACKUPS,
  readBackups,
  clusterToPlan,
  type Cluster,
  type DefaultRepository,
  type ExistingCluster,
  type NamePage,
  type OperationRequest,
  type Policy,
} from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { compareCluster, exportCluster, listsSqlObjects } from '@holdfast/workflows/operations';
import type { ClusterComparison, ClusterDocument, ClusterState, Consent, DocumentRefusal, PlannedChange, Planner } from '@holdfast/workflows/operations';
import { Inject, Injectable } from '@nestjs/common';
import { allows, permissionOf, requirePermission, SETTINGS } from '../access/permissions.js';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { ClusterLocator, type ExistingHistory } from '../clusters/cluster-locator.js';
import { NodeHosts } from '../clusters/node-hosts.js';
import { preconditionOf } from '../clusters/precondition.js';
import { LIMIT_MAX, type RequestContext } from '../http/requests.js';
import { OperationPlanner } from '../operations/accept-operation.js';
import { requestOf } from '../operations/operation-request.js';
import { Problem, toProblem } from '../problems/problem.js';
import { readPolicies } from '../proposals/policy-checks.js';
import { SqlNodes } from '../sql/sql-nodes.js';
import type { ComparisonBody } from './cluster-file.js';
import { viewComparison, type ClusterExport, type Compared, type Comparison } from './comparison.view.js';
import type { PlanBudget } from './plan-budget.js';

/** Clusters that one request compares at a time. It bounds the reads of the event store, and the questions to servers. */
const CONCURRENCY = 8;

/** The permission that other routes need to show a field, besides `cluster.read`. */
const READ_PERMISSIONS = {
  users: 'database.read',
  databases: 'database.read',
  backups: 'backup.read',
  backupRetention: 'backup.read',
  secondRepository: 'backup.read',
  window: 'operation.read',
} as const;

/** What all documents of a request share. */
interface Terms {
  readonly allow: readonly Consent[];
  readonly budget: PlanBudget;
  readonly policies: readonly Policy[];
  /** By name, the documents whose comparison has begun. Each gives the state after its changes, if it has any. */
  readonly projected: Map<string, Promise<ClusterState | undefined>>;
}

/** Gathers what the pure comparison needs. It changes nothing, and reads no secret of a cluster. */
@Injectable()
export class ComparisonsService {
  constructor(
    @Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies,
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(NodeHosts) private readonly hosts: NodeHosts,
    @Inject(OperationPlanner) private readonly planner: OperationPlanner,
    @Inject(SqlNodes) private readonly sqlNodes: SqlNodes,
  ) {}

  async compare(context: RequestContext, { clusters, allow = [] }: ComparisonBody, budget: PlanBudget): Promise<Comparison[]> {
    requirePermission(context.token, 'cluster.read');
    const terms: Terms = { allow, budget, policies: await readPolicies(this.ports.store, context.project), projected: new Map() };
    const sources = new Set(clusters.map(({ standbyOf }) => standbyOf));
    const items: Comparison[] = [];
    const waiting = [...clusters.entries()].reverse();
    const work = async (): Promise<void> => {
      try {
        for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) {
          const [at, wanted] = next;
          const comparing = this.compareOne(context, wanted, terms);
          // A failure ends the request where it is awaited below.
          if (sources.has(wanted.name))
            terms.projected.set(
              wanted.name,
              comparing.then(({ after }) => after).catch(() => undefined),
            );
          items[at] = viewComparison(await comparing);
        }
      } finally {
        // After a failure the others stop, too.
        waiting.length = 0;
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, work));
    return items;
  }

  /** Throws 404, and 409 for a cluster that is deleted or not deployed yet. */
  async export(context: RequestContext, idOrName: string): Promise<ClusterExport> {
    const { cluster } = await this.locator.findOr404(context, idOrName);
    const { id, name, status, engine } = cluster;
    if (status === 'deleted') throw new Problem(409, 'cluster-deleted', `Cluster ${name} is deleted.`);
    if (status === 'deploying') throw new Problem(409, 'cluster-not-running', `Cluster ${name} is not deployed yet.`);
    const hasSql = traitsOf(engine).administeredBy === 'holdfast';
    const hidden = Object.entries(READ_PERMISSIONS).filter(([, needed]) => !allows(context.token, needed) && (hasSql || needed !== 'database.read'));
    const backups = allows(context.token, READ_PERMISSIONS.backups) ? await readBackups(this.ports.store, id) : NO_BACKUPS;
    const sql = hasSql && allows(context.token, READ_PERMISSIONS.users) ? await this.sqlObjectsOf(cluster) : undefined;
    const { document, notes } = exportCluster(
      { cluster, backups, sql },
      {
        accountName: allows(context.token, 'account.read') ? await this.accountNameOf(cluster) : undefined,
        defaultRepository: isDefaultPending(cluster, backups) ? await findDefaultRepository(this.ports, cluster) : undefined,
      },
    );
    return {
      id,
      document: Object.fromEntries(Object.entries(document).filter(([field]) => !hidden.some(([other]) => other === field))),
      notes: [...notes, ...hidden.map(([field, needed]) => `The field ${field} is left out: the token does not have the permission ${needed}.`)],
    };
  }

  private async compareOne(context: RequestContext, wanted: ClusterDocument, terms: Terms): Promise<Compared> {
    terms.budget.requireClient();
    // Read before the first wait, so that only an earlier document is found, and two never wait for each other.
    const projection = terms.projected.get(wanted.standbyOf ?? '');
    const history = await this.locator.findByName(context, wanted.name);
    const cluster = history?.cluster.status === 'deleted' ? undefined : history?.cluster;
    const present = cluster && { cluster, backups: await readBackups(this.ports.store, cluster.id) };
    const projected = cluster === undefined ? await projection : undefined;
    const source = cluster === undefined ? (projected ?? (await this.sourceOf(context, wanted))) : undefined;
    const refusals = cluster
      ? unreadableFields(context, wanted)
      : [...releaseRefusals(history), ...(await this.formerSourceRefusals(context, wanted, history))];
    const compared: ClusterComparison =
      refusals.length > 0
        ? { result: 'refused', changes: [], refusals, notes: [] }
        : await this.compareWith(context, wanted, { ...terms, source }, history, present);
    const notes = [...(await this.undeletionNotes(context, history)), ...compared.notes, ...permissionNotes(context, compared.changes)];
    // A source that is still being deployed can have a standby afterwards.
    const busyWith = (cluster ?? (compared.result === 'refused' ? source?.cluster : undefined))?.busyWith?.operationId;
    return { ...compared, notes, name: wanted.name, id: cluster?.id, busyWith, precondition: preconditionOf(present), awaitsSource: projected !== undefined };
  }

  private async sourceOf(context: RequestContext, { standbyOf }: ClusterDocument): Promise<ClusterState | undefined> {
    const cluster = standbyOf === undefined ? undefined : (await this.locator.find(context, standbyOf))?.cluster;
    return cluster === undefined || cluster.status === 'deleted' ? undefined : { cluster, backups: await readBackups(this.ports.store, cluster.id) };
  }

  /** The file of a site that was lost and deleted must not create an empty cluster beside the one that has its data. */
  private async formerSourceRefusals(context: RequestContext, { name, standbyOf }: ClusterDocument, history?: ExistingHistory): Promise<DocumentRefusal[]> {
    const { switchId, sourceId = '' } = history?.cluster.standby ?? {};
    const heir = switchId === undefined || standbyOf !== undefined ? undefined : (await this.locator.load(context, sourceId))?.cluster;
    if (heir === undefined || heir.status === 'deleted') return [];
    const detail = `${name} was deleted after ${heir.name} took its writes over, and would be empty. Give it standbyOf: ${heir.name}, or remove it.`;
    return [{ field: 'name', code: 'sites-switched', detail }];
  }

  private async compareWith(
    context: RequestContext,
    wanted: ClusterDocument,
    { allow, budget, policies, source }: Terms & { readonly source: ClusterState | undefined },
    history: ExistingHistory | undefined,
    present: ClusterState | undefined,
  ): Promise<ClusterComparison> {
    const cluster = present?.cluster;
    const surroundings = {
      allow,
      policies,
      now: new Date(),
      defaultFolder: this.ports.backups.defaultFolder,
      source,
      sites: cluster && (cluster.standby ?? cluster.standbys) && (await this.locator.sitesOf(cluster)),
      defaultRepository: await this.defaultRepositoryFor(context, { provider: source?.cluster.provider, ...wanted }, present),
      accountName: wanted.account === undefined ? undefined : cluster && (await this.accountNameOf(cluster)),
      unhealthyIds: cluster && mayLoseNodes(wanted, cluster) ? await this.unhealthyIdsOf(cluster) : [],
      zones: cluster && mayLoseNodes(wanted, cluster) ? await this.hosts.zonesOf(cluster) : {},
      pendingRestart: cluster && wanted.parameters && (await this.pendingRestartOf(cluster)),
    };
    const state = present && { ...present, sql: listsSqlObjects(wanted) ? await this.sqlObjectsOf(present.cluster) : undefined };
    return compareCluster(wanted, state, surroundings, this.plannerFor(context, history, budget));
  }

  /** Plans as the operations' own routes do, so that those accept the first change with its hash. */
  private plannerFor(context: RequestContext, history: ExistingHistory | undefined, budget: PlanBudget): Planner {
    return async ({ operation, input, nodeId, on }, own) => {
      await budget.takeOne();
      const cluster = on?.cluster ?? own;
      const named = cluster && { version: 0, position: '', requestedAt: '', changedAt: '', clusterId: cluster.id, cluster };
      try {
        const ask = (state: Cluster): OperationRequest => requestOf(operation, state, input, { node: nodeId });
        const target = on === undefined ? (cluster?.id ?? '') : { ...on, now: new Date(), reading: {} };
        const planned = await this.planner.plan(ask, named ?? history, context, target);
        const { request, plan, planHash } = planned;
        return { shape: clusterToPlan(planned.cluster, request, planned.context), input: request.input, plan, planHash, offer: planned.context.offer };
      } catch (error) {
        const { status, code, detail, extra } = problemOfCluster(error);
        return { refusal: { kind: status === 422 ? 'invalid' : 'conflict', code, detail, extra } };
      }
    };
  }

  private async sqlObjectsOf(cluster: ExistingCluster): Promise<ClusterState['sql']> {
    try {
      this.sqlNodes.requireAskable(cluster);
      const [users, databases] = await Promise.all([
        allPages(async (page) => (await this.sqlNodes.askWriter(cluster, 'listUsers', { page }))[0]),
        allPages(async (page) => (await this.sqlNodes.askWriter(cluster, 'listDatabases', { page }))[0]),
      ]);
      return { users, databases };
    } catch (error) {
      const { code, detail } = problemOfCluster(error);
      return { problem: { code, detail: `The servers could not be asked for their users and databases. ${detail}` } };
    }
  }

  private async defaultRepositoryFor({ project }: RequestContext, wanted: ClusterDocument, present?: ClusterState): Promise<DefaultRepository | undefined> {
    if (wanted.backups === undefined) return undefined;
    const kinds = wanted.backups.repositories.map(({ kind }) => kind);
    if (present !== undefined && !isDefaultPending(present.cluster, present.backups)) {
      const hasDefault = present.backups.repositories.some(({ defaultOf, isRetired }) => defaultOf !== undefined && isRetired !== true);
      // The usual cases need no further read.
      if (!kinds.includes('default') || (hasDefault && kinds.length === 1)) return undefined;
    }
    return findDefaultRepository(this.ports, { project, provider: present?.cluster.provider ?? wanted.provider ?? DEFAULT_PROVIDER });
  }

  private async accountNameOf({ cloudAccountId }: ExistingCluster): Promise<string | undefined> {
    return cloudAccountId === undefined ? undefined : (await this.ports.clouds.accounts.list()).find(({ id }) => id === cloudAccountId)?.name;
  }

  private async unhealthyIdsOf({ id }: ExistingCluster): Promise<string[]> {
    const { nodes, lostAt } = await this.ports.readModels.readingsOf(id);
    return lostAt === undefined ? nodes.filter(({ condition }) => !['healthy', 'unknown'].includes(condition)).map(({ nodeId }) => nodeId) : [];
  }

  private async pendingRestartOf({ id, nodes }: ExistingCluster): Promise<string[] | undefined> {
    const readings = await this.ports.readModels.readingsOf(id);
    const seen = nodes.map((node) => readings.nodes.find(({ nodeId }) => nodeId === node.id));
    const pending = [...new Set(seen.flatMap((reading) => reading?.pendingRestart ?? []))].sort();
    const isKnown = pending.length > 0 || seen.every((reading) => reading?.condition === 'healthy');
    return readings.lostAt === undefined && isKnown ? pending : undefined;
  }

  private async undeletionNotes(context: RequestContext, history: ExistingHistory | undefined): Promise<string[]> {
    if (history?.cluster.status !== 'deleted' || !allows(context.token, READ_PERMISSIONS.backups)) return [];
    const { name } = history.cluster;
    const { backups } = await this.locator.findBackups(context, name);
    if (backups.backups.length === 0 || backups.isDestroyed === true) return [];
    return [`A deleted cluster ${name} still has backups, and the new one would be empty. To get its data back instead: ./holdfast clusters undelete ${name}`];
  }
}

/** A file that is still applied must not create an empty twin, which would take over the released cluster's DNS name. */
const releaseRefusals = (history: ExistingHistory | undefined): ClusterComparison['refusals'] => {
  if (history?.cluster.released === undefined) return [];
  const detail = `Cluster ${history.cluster.name} was released. Remove it from your files, or create a new one of that name with ./holdfast clusters deploy.`;
  return [{ field: 'name', code: 'cluster-released', detail }];
};

/** Returns a problem that concerns only one cluster. Throws any other error, which ends the whole request. */
const problemOfCluster = (error: unknown): Problem => {
  const problem = toProblem(error);
  if (problem === undefined || problem.code === 'event-store-unavailable') throw error;
  return problem;
};

const allPages = async <Row extends { readonly name: string }>(read: (page: NamePage) => Promise<readonly Row[]>): Promise<Row[]> => {
  const rows: Row[] = [];
  for (;;) {
    const page = await read({ after: rows.at(-1)?.name ?? '', limit: LIMIT_MAX });
    rows.push(...page);
    if (page.length < LIMIT_MAX) return rows;
  }
};

const mayLoseNodes = ({ nodes, shards, replicasPerShard }: ClusterDocument, cluster: ExistingCluster): boolean =>
  (nodes ?? Infinity) < cluster.nodes.length || (shards ?? replicasPerShard) !== undefined;

/** Whether a field differs says what its value is. */
const unreadableFields = ({ token }: RequestContext, wanted: ClusterDocument): DocumentRefusal[] =>
  Object.entries(READ_PERMISSIONS)
    .filter(([field, needed]) => field in wanted && !allows(token, needed))
    .map(([field, needed]) => ({ field, code: 'forbidden', detail: `Comparing ${field} needs the permission ${needed}, which the token does not have.` }));

/** No refusal: a caller who may only plan can still propose, or pass the file on. */
const permissionNotes = ({ token }: RequestContext, changes: readonly PlannedChange[]): string[] => {
  const needed = changes.flatMap(({ call, field }) =>
    'route' in call
      ? (SETTINGS[field as keyof typeof SETTINGS] ?? permissionOf(call.route))
      : [call.operation.permission, call.operation.furtherPermission?.(call.input as never) ?? []].flat(),
  );
  const lacking = [...new Set(needed)].filter((permission) => !allows(token, permission));
  return lacking.length === 0 ? [] : [`The token cannot carry out all of these changes: it lacks ${lacking.join(', ')}.`];
};
