import {
  clusterToPlan,
  dueOf,
  eraOf,
  findScheduled,
  makesCluster,
  PLAN_WORDING,
  projectOfCluster,
  repositoryRefusal,
  riskOf,
  scheduleOf,
  SCHEDULER,
  transferWarnings,
  whyHeld,
  whyBackupComesFirst,
  whyNotRebooted,
  whyRiskier,
  type BackupSubject,
  type Cluster,
  type ExistingCluster,
  type OperationPlan,
  type PlanRisk,
  type ScheduledOperation,
  type StoredRequest,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { AuthenticatedToken } from '@holdfast/infra/access';
import { givenOf, planOperation, readRunbook, type Operation } from '@holdfast/workflows/operations';
import { Inject, Injectable } from '@nestjs/common';
import { allows, requirePermission } from '../access/permissions.js';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { ClusterLocator } from '../clusters/cluster-locator.js';
import type { RequestContext } from '../http/requests.js';
import { OperationAcceptance, type PlannedOperation } from '../operations/accept-operation.js';
import { requestOf } from '../operations/operation-request.js';
import { Problem } from '../problems/problem.js';
import { operationOf } from '../proposals/proposals.service.js';

/** The code of a problem that may pass while the window is open. */
export const NOT_NOW = 'not-now';

/** The context in which Holdfast itself acts on a cluster. */
export const schedulerContext = (cluster: ExistingCluster, correlationId: string): RequestContext => {
  const who = { actor: SCHEDULER, project: projectOfCluster(cluster) };
  return { ...who, token: { ...who, id: SCHEDULER }, address: '127.0.0.1', method: 'POST', path: '', correlationId };
};

/** A clone is deleted like any cluster, with a last backup where one can be taken. */
export const expiryInput = (subject: BackupSubject): { readonly skipLastBackup?: true } =>
  subject.cluster.status === 'stopped' || repositoryRefusal(subject) !== undefined ? { skipLastBackup: true } : {};

type Agreed = StoredRequest & { readonly at: string };

/** Sends a scheduled operation through the checks of a user's request. */
@Injectable()
export class ScheduledStarts {
  constructor(
    @Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies,
    @Inject(ClusterLocator) private readonly locator: ClusterLocator,
    @Inject(OperationAcceptance) private readonly acceptance: OperationAcceptance,
  ) {}

  /** Throws a Problem unless the operation is accepted. Its id is fixed, so it is accepted at most once. */
  async start(cluster: ExistingCluster, entry: ScheduledOperation, now: Date): Promise<void> {
    const operation = operationOf(entry.kind);
    const request = entry.origin === 'request' ? entry.request : undefined;
    const input = await this.inputOf(cluster, entry);
    const own = schedulerContext(cluster, entry.id);
    const token = request === undefined ? own.token : await this.rightsOf(request, own.project, entry.scheduled.by);
    for (const permission of [operation.permission, operation.furtherPermission?.(input as never)]) {
      if (permission !== undefined) requirePermission(token, permission);
    }
    const { by, at, reason } = entry.scheduled;
    const { endMs } = dueOf(cluster, entry);
    await this.acceptance.accept({
      kind: entry.kind,
      context: { ...own, token, actor: token.actor, address: request?.address ?? own.address, idempotencyKey: entry.id },
      target: { cluster: cluster.id },
      request: (current) => {
        requireDue(current, entry, now);
        return requestOf(operation, current, input, { node: request?.nodeId, confirm: request?.confirm });
      },
      body: input,
      reason: `Scheduled by ${by} at ${at}${reason === undefined ? '.' : `: ${reason}`}`,
      scheduled: {
        operationId: entry.id,
        ...(endMs < Infinity && { windowEndsAt: new Date(endMs).toISOString() }),
        // Under four eyes, a clone's period can only be given when it is made, or extended.
        isApproved: request?.isApproved ?? entry.origin === 'expiry',
        check: async (planned) => {
          await this.check(operation, cluster, planned, entry);
          // A copy is appended to a stream of its own, so no version conflict shows a cancellation.
          if (makesCluster(entry.kind)) requireDue((await this.locator.load(own, cluster.id))?.cluster ?? { status: 'absent' }, entry, now);
        },
      },
    });
  }

  private async inputOf(cluster: ExistingCluster, entry: ScheduledOperation): Promise<StoredRequest['input']> {
    switch (entry.origin) {
      case 'request':
        return entry.request.input;
      case 'auto-update':
        return scheduleOf(cluster).window?.autoUpdate === 'with-downtime' ? { allowDowntime: true } : {};
      case 'auto-reboot':
        return scheduleOf(cluster).window?.autoReboot === 'with-downtime' ? { allowDowntime: true } : {};
      case 'auto-drill':
        return {};
      case 'expiry':
        return expiryInput(await this.locator.withBackups(cluster));
    }
  }

  /** What the requester may do today. */
  private async rightsOf({ requester }: StoredRequest, project: string, actor: string): Promise<AuthenticatedToken> {
    if ('tokenId' in requester) {
      const token = await this.ports.tokens.rightsOf(requester.tokenId);
      if (token !== undefined && (token.project === project || allows(token, 'project.manage'))) return { ...token, project };
      throw new Problem(403, 'forbidden', `${actor}, which scheduled it, has expired or was revoked.`);
    }
    const member = (await this.ports.members.list(project)).find(({ id }) => id === requester.memberId);
    if (member === undefined) throw new Problem(403, 'forbidden', `${actor}, who scheduled it, is no longer a member of the project.`);
    return { id: member.id, actor, project, role: member.role };
  }

  private async check(operation: Operation, cluster: ExistingCluster, planned: PlannedOperation, entry: ScheduledOperation): Promise<void> {
    const { nodes, lostAt } = await this.ports.readModels.readingsOf(cluster.id);
    // Once accepted, it could not wait for the next window.
    if (lostAt !== undefined && cluster.status === 'running') throw new Problem(409, NOT_NOW, `No worker is watching ${cluster.name}.`);
    const whyNotNow =
      whyBackupComesFirst(cluster, entry.origin) ??
      (entry.origin === 'auto-reboot' ? whyNotRebooted(cluster, nodes) : operation.whyNotNow?.({ cluster, input: planned.request.input }, nodes));
    if (whyNotNow !== undefined) throw new Problem(409, NOT_NOW, whyNotNow);
    if (entry.origin !== 'request') return;
    const agreed = { ...entry.request, at: entry.scheduled.at };
    if (operation.confirm && agreed.era !== eraOf(cluster)) {
      throw new Problem(412, 'plan-changed', `The data of ${cluster.name} was replaced or moved to other nodes after the operation was confirmed.`);
    }
    const why = whyRiskier(await this.inPresentWording(agreed, cluster, planned), withoutNotesOnCopy(planned, cluster), cluster);
    if (why !== undefined) throw new Problem(412, 'plan-changed', `Its plan is riskier than the agreed one. ${why}`);
  }

  /** After an upgrade of Holdfast, what its runbook would have said of the cluster at that time counts as agreed too. */
  private async inPresentWording({ risk, at }: Agreed, cluster: ExistingCluster, planned: PlannedOperation): Promise<PlanRisk> {
    if (risk.wording === PLAN_WORDING) return risk;
    const { plan, request, context } = planned;
    const history = await this.locator.load({ project: projectOfCluster(cluster) }, cluster.id, new Date(at));
    const then = makesCluster(request.kind) ? planned.cluster : history?.cluster;
    if (then === undefined || !planOperation(then, request, context).planned) return risk;
    // A whole plan would also have warnings about today's hosts and prices.
    const [operation, shape] = [operationOf(request.kind), clusterToPlan(then, request, context)];
    const { dataAtRisk, warnings = [] } = readRunbook(operation, givenOf(operation, shape, request.input)).summary;
    return { ...risk, sentences: [...risk.sentences, ...riskOf({ ...plan, dataAtRisk, warnings }, shape).sentences] };
  }
}

/** What a copy gets of its source follows the source's state, this very schedule included, and puts nothing at risk. */
const withoutNotesOnCopy = ({ plan, request, clusterName }: PlannedOperation, source: ExistingCluster): OperationPlan => {
  if (!makesCluster(request.kind)) return plan;
  const notes = (['clone', 'restore'] as const).flatMap((transfer) => transferWarnings(specOf(source.engine), transfer, source, { target: clusterName }));
  return { ...plan, warnings: plan.warnings.filter((warning) => !notes.includes(warning)) };
};

/** Called with the version of the cluster at which the operation is appended, so a cancellation or a moved window cannot be overlooked. */
const requireDue = (cluster: Cluster, { id, origin }: ScheduledOperation, now: Date): void => {
  const entry = cluster.status === 'absent' ? undefined : findScheduled(cluster, id);
  const isDue = cluster.status !== 'absent' && entry?.state === 'waiting' && dueOf(cluster, entry).startMs <= now.getTime();
  const why = isDue ? whyHeld(cluster, now, origin) : 'Its schedule has changed.';
  if (why !== undefined) throw new Problem(409, NOT_NOW, why);
};
