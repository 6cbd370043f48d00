// What the routes that record facts about backups share.
import { evolveBackups, recordBackups, violationsOfChange } from '@holdfast/domain';
import type { BackupEvent, ClusterBackups, ClusterWithBackups, Decision } from '@holdfast/domain';
import { v4 } from 'uuid';
import type { ApiDependencies } from '../api-dependencies.js';
import type { RequestContext } from '../http/requests.js';
import { refused } from '../problems/problem.js';
import { requirePolicies } from '../proposals/policy-checks.js';

type Ports = Pick<ApiDependencies, 'store'>;

export const record = (
  { store }: Ports,
  { actor, correlationId }: RequestContext,
  clusterId: string,
  why: string | undefined,
  decide: Parameters<typeof recordBackups>[2],
): Promise<ClusterBackups> => recordBackups(store, { clusterId, newId: v4, meta: { actor, correlationId, ...(why !== undefined && { reason: why }) } }, decide);

export const eventsOf = (decision: Decision<BackupEvent>): readonly BackupEvent[] => {
  if (!decision.accepted) throw refused(decision.refusal);
  return decision.events;
};

/** Throws 422 if the events would break a policy, such as by ending the last schedule. */
export const requireBackups = (
  { store }: Ports,
  context: RequestContext,
  { cluster, backups }: ClusterWithBackups,
  events: readonly BackupEvent[],
  field: string,
): Promise<void> => {
  const after = events.reduce((state, event) => evolveBackups(state, event, ''), backups);
  return requirePolicies(store, context.project, violationsOfChange({ cluster, backups }, { cluster, backups: after }, field));
};
