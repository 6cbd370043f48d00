// If-Match for changes of a cluster. A plan's hash covers only its steps, which can be the same after somebody else's change.
import { isDeepStrictEqual } from 'node:util';
import {
  DEFAULT_SCHEDULE,
  isDefaultPending,
  readBackups,
  scheduleOf,
  secondOf,
  type BackupSubject,
  type ClusterSettings,
  type EventStore,
  type ExistingCluster,
} from '@holdfast/domain';
import { digestOf } from '@holdfast/infra/digest';
import { OPERATIONS, ROUTINE_OPERATIONS } from '@holdfast/workflows/operations';
import { SETTINGS } from '../access/permissions.js';
import type { RequestContext } from '../http/requests.js';
import { Problem } from '../problems/problem.js';

type Subject = Pick<BackupSubject, 'cluster' | 'backups'>;

/** The routes that are documented to take the header. */
export const CONDITIONAL_ROUTES: ReadonlySet<string> = new Set([
  ...OPERATIONS.map(({ route }) => route),
  ...['settings', 'window', 'backup-repository', 'backup-schedule', 'backup-retention', 'second-repository'].map(
    (part) => `PUT /v1/clusters/{cluster}/${part}`,
  ),
  'DELETE /v1/clusters/{cluster}/window',
  'DELETE /v1/clusters/{cluster}/second-repository',
  'POST /v1/clusters/{cluster}/backup-repository/default',
  'POST /v1/proposals',
]);

export const IF_MATCH_PARAMETER = {
  name: 'If-Match',
  in: 'header',
  required: false,
  description: 'From a comparison: 412 if somebody has changed the cluster since.',
  schema: { type: 'string' },
} as const;

/** The tag of a name that no cluster has. */
const ABSENT = '"absent"';

const configurationOf = (cluster: ExistingCluster): object => {
  const { id, status, version, replication, plan, parameters, extensions, allowlist, pool } = cluster;
  return {
    ...{ id, status, version, replication, plan, parameters, extensions, allowlist },
    nodes: cluster.nodes.map((node) => node.id),
    pool: pool && (pool.mode ?? 'transaction'),
    acme: pool?.publicCertificate && true,
    settings: Object.fromEntries(Object.keys(SETTINGS).map((name) => [name, cluster[name as keyof ClusterSettings]])),
    ...(cluster.standby && { source: cluster.standby.sourceId }),
    window: scheduleOf(cluster).window,
    // Stands for what only the servers know, such as users and databases, and for a change that has just begun.
    lastOperation: Object.values(cluster.operations).findLast(({ kind }) => !ROUTINE_OPERATIONS.has(kind)),
  };
};

/** The default repository counts the same before and after the keeper has set it up, moments after a deployment. */
const repositoriesOf = ({ cluster, backups }: Subject): object => {
  const current = backups.repositories.filter(({ isRetired, isSecond }) => !isRetired && !isSecond);
  const chosen = current.filter(({ defaultOf, schedule }) => defaultOf === undefined || !isDeepStrictEqual(schedule, DEFAULT_SCHEDULE));
  return {
    policy: backups.policy,
    second: secondOf(backups)?.location,
    hasDefault: chosen.length < current.length || isDefaultPending(cluster, backups),
    chosen: Object.fromEntries(chosen.map(({ location, schedule, hasMachineRole }) => [location.kind, { location, schedule, hasMachineRole }])),
  };
};

const tagOf = (subject: Subject | undefined): string =>
  subject === undefined || subject.cluster.status === 'deleted' ? ABSENT : `"${digestOf([configurationOf(subject.cluster), repositoriesOf(subject)])}"`;

/** The header that makes a request fail unless the cluster is still configured like this. Without a cluster: unless its name is still free. */
export const preconditionOf = (subject: Subject | undefined): { 'If-Match': string } => ({ 'If-Match': tagOf(subject) });

/** Throws 412 if the request has an If-Match that does not hold. That is atomic if the caller appends at the version of the state that it passes. */
export const requireMatch = ({ ifMatch }: RequestContext, subject: Subject | undefined): void => {
  if (ifMatch === undefined) return;
  const tag = tagOf(subject);
  if (ifMatch.includes(tag) || (ifMatch.includes('*') && tag !== ABSENT)) return;
  const what = tag === ABSENT ? 'deleted' : ifMatch.includes(ABSENT) ? 'created' : 'changed';
  const found = subject === undefined ? 'The cluster does not exist' : `Cluster ${subject.cluster.name} was ${what} after the comparison`;
  throw new Problem(412, 'cluster-changed', `${found}, so nothing was done. Compare again, and review the new changes.`);
};

/** As `requireMatch`, for callers that have not read the backups. */
export const requireUnchanged = async (store: EventStore, context: RequestContext, cluster: ExistingCluster | undefined): Promise<void> => {
  if (context.ifMatch !== undefined) requireMatch(context, cluster && { cluster, backups: await readBackups(store, cluster.id) });
};
