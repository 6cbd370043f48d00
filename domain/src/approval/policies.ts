// What a project can require of its clusters, and whether a cluster or a change meets it.
import { isDefaultPending } from '../backup/backups.rules.js';
import type { ClusterBackups, Repository } from '../backup/backups.state.js';
import { nodeAccessOf } from '../backup/confinement.js';
import { keepsNothing } from '../backup/retention.js';
import type { CatalogueEngine } from '../catalogue/engine-traits.js';
import type { Cluster, ExistingCluster } from '../cluster/cluster.state.js';
import { sharesBucketKey } from '../cluster/data-bucket.js';
import type { DeployClusterInput } from '../cluster/deployment.rules.js';
import { isWideOpen } from '../cluster/needed-allowlist.js';
import { makesCluster, SITE_SWITCH, type OperationRequest } from '../cluster/operation.decide.js';
import { isRehearsal } from '../grammar/terms.js';
import { isSingleNode, topologyOf } from '../cluster/topology.js';
import { POLICIES } from '../grammar/terms.js';
import { refuse, type Refusal } from '../kernel/decision.js';

export { POLICIES };
export type Policy = (typeof POLICIES)[number];

/** What an operation sets, if it changes a setting of its cluster. */
export type Setting = 'allowlist' | 'replication' | 'parameters';

/** How a cluster or a request breaks a policy. */
export interface Violation {
  readonly policy: Policy;
  /** The field of the request that causes it. */
  readonly field: string;
  /** What is wrong, and what to do. */
  readonly detail: string;
}

export interface ClusterWithBackups {
  readonly cluster: ExistingCluster;
  readonly backups: ClusterBackups;
}

/** Returns the refusal for those violations whose policy is in force. */
export const policyRefusal = (inForce: readonly Policy[], violations: readonly Violation[]): Refusal | undefined => {
  const errors = violations
    .filter(({ policy }) => inForce.includes(policy))
    .map(({ policy, field, detail }) => ({ field, code: 'policy-violated', detail: `The project has the policy ${policy}. ${detail}` }));
  return errors.length === 0 ? undefined : refuse('invalid', 'policy-violated', errors.map(({ detail }) => detail).join(' '), { errors }).refusal;
};

/** Returns the policies that a cluster breaks as it is. */
export const violationsOfCluster = (state: ClusterWithBackups): Violation[] => {
  const { name, allowlist } = state.cluster;
  const replica = isSingleNode(state.cluster) ? `Add a node with ./holdfast nodes add ${name}, then run` : 'Run';
  return [
    ...when(isWideOpen(allowlist), 'require-allowlist', 'allow', `${name} admits ${whom(allowlist)}. Run ./holdfast access allow ${name} ADDRESS.`),
    ...when(!isBackedUp(state), 'require-backups', 'backups', `${name} has no scheduled backups. See ./holdfast backups show ${name}.`),
    ...when(
      lacksSync(state.cluster),
      'require-sync',
      'replication',
      `${name} has no synchronous replica. ${replica} ./holdfast clusters set-replication ${name} --to sync.`,
    ),
    ...inUse(state.backups).flatMap(({ location, hasConfinedNodes }) => violationsOfRepository(location, hasConfinedNodes, 'backups')),
  ];
};

/** Returns the policies that an operation would break. What a cluster breaks already does not count, unless the operation makes it worse. */
export const violationsOfOperation = (cluster: Cluster, { kind, input }: OperationRequest, setting?: Setting): Violation[] => {
  if (makesCluster(kind)) return violationsOfNew(input as DeployClusterInput, isRehearsal(kind));
  if (cluster.status === 'absent') return [];
  if (kind === SITE_SWITCH) return (input as { readonly force?: true }).force ? [] : violationsOfSite(cluster);
  const { name, allowlist = [] } = cluster;
  if (setting === 'allowlist') {
    const { allow } = input as { readonly allow: readonly string[] };
    const listed = new Set(allowlist);
    const isNoWider = allow.length === 0 ? listed.size === 0 : allow.every((entry) => listed.has(entry));
    return when(isWideOpen(allow) && !isNoWider, 'require-allowlist', 'allow', `${name} would admit ${whom(allow)}. List only its clients' addresses.`);
  }
  const endsSync = setting === 'replication' && (input as { readonly to: string }).to === 'async' && cluster.replication === 'sync';
  const advice = `If writes wait for a lost replica, repair or replace it, or ask an owner to run ./holdfast projects policy require-sync off.`;
  return when(endsSync, 'require-sync', 'to', `${name} would be asynchronous. ${advice}`);
};

/** Returns the policies that a change of a cluster's settings, repositories or schedules would break. */
export const violationsOfChange = (before: ClusterWithBackups, after: ClusterWithBackups, field: string): Violation[] => {
  const detail = `${after.cluster.name} would have no scheduled backups. Schedule them in another repository first.`;
  const isAsBefore = ({ id, hasConfinedNodes }: Repository): boolean =>
    inUse(before.backups).some((other) => other.id === id && other.hasConfinedNodes === hasConfinedNodes);
  const changed = inUse(after.backups).filter((each) => !isAsBefore(each));
  return [
    ...when(isBackedUp(before) && !isBackedUp(after), 'require-backups', field, detail),
    ...changed.flatMap(({ location, hasConfinedNodes }) => violationsOfRepository(location, hasConfinedNodes, field)),
  ];
};

/** Returns the policies that a cluster's repository, or a default one, breaks. */
export const violationsOfRepository = (place: Pick<Repository['location'], 'kind' | 'url'>, hasConfinedNodes: true | undefined, field: string): Violation[] => {
  const detail = `Nodes could destroy the backups in ${place.url}. Use a bucket or a folder over SSH, with --confine-nodes.`;
  return when(nodeAccessOf(place, hasConfinedNodes) !== 'append-only', 'require-confined-nodes', field, detail);
};

/** Returns the policy that a copy breaks with its source's key to a data bucket. No client reaches the copy of a rehearsal. */
export const violationsOfBucketKey = (findEngine: (id: string) => CatalogueEngine | undefined, { kind, input }: OperationRequest): Violation[] => {
  const copy = input as DeployClusterInput;
  const detail = `${copy.name} would get its source's key to the data bucket. Give it another with --bucket, --bucket-key-id and --bucket-secret-file.`;
  return when(makesCluster(kind) && !isRehearsal(kind) && sharesBucketKey(findEngine(copy.engine), copy), 'require-confined-nodes', 'bucketKeyId', detail);
};

/** Of a standby that is to take the writes. */
const violationsOfSite = (cluster: ExistingCluster): Violation[] => {
  const { name, allowlist, standby } = cluster;
  return [
    ...when(isWideOpen(allowlist), 'require-allowlist', 'cluster', `${name} admits ${whom(allowlist)}. First run ./holdfast access allow ${name} ADDRESS.`),
    ...when(standby?.isSync === true && isSingleNode(cluster), 'require-sync', 'cluster', `${name} has no replica. First run ./holdfast nodes add ${name}.`),
  ];
};

const inUse = ({ repositories }: ClusterBackups): Repository[] => repositories.filter(({ isRetired }) => isRetired !== true);

/** The copy of a rehearsal takes no writes and is soon removed, but it holds the data. */
const violationsOfNew = (input: DeployClusterInput, isTemporary: boolean): Violation[] => {
  const { name, allowlist, source, defaultBackups } = input;
  const listing = isTemporary ? 'Give its source an allowlist first.' : "List its clients' addresses with --allow.";
  const syncing = source === undefined ? 'Deploy it with a replica and --sync.' : 'Add --sync. It needs 2 nodes or more, which a restore takes from --nodes.';
  const open = when(isWideOpen(allowlist), 'require-allowlist', 'allow', `${name} would admit ${whom(allowlist)}. ${listing}`);
  if (isTemporary) return open;
  const remedy = remedyForBackups(input);
  return [
    ...open,
    ...when(remedy !== undefined, 'require-backups', 'noBackups', `${name} would have no scheduled backups. ${remedy}`),
    ...when(lacksSync(input), 'require-sync', 'replication', `${name} would have no synchronous replica. ${syncing}`),
    ...(defaultBackups?.outcome === 'scheduled' ? violationsOfRepository(defaultBackups, defaultBackups.hasConfinedNodes, 'noBackups') : []),
  ];
};

/** Undefined if the new cluster gets a schedule. */
const remedyForBackups = ({ defaultBackups, source }: DeployClusterInput): string | undefined => {
  switch (defaultBackups?.outcome) {
    case 'scheduled':
    case 'inherited':
      return undefined;
    case 'declined':
      return `Leave out --no-backups${source?.isUndeletion ? '. If it had no schedule, use ./holdfast backups restore instead' : ''}.`;
    case 'no-repository':
      return `${defaultBackups.cause ?? 'There is no default repository.'} Run ./holdfast backups set-default first.`;
    default:
      return 'This installation schedules none for new clusters: its operator must set HOLDFAST_DEFAULT_BACKUPS=yes.';
  }
};

const when = (isBroken: boolean, policy: Policy, field: string, detail: string): Violation[] => (isBroken ? [{ policy, field, detail }] : []);

const whom = (allowlist: readonly string[] = []): string => (allowlist.length === 0 ? 'every address' : 'a large part of the internet');

/** A schedule counts only if the support level keeps its backups. */
const isBackedUp = ({ cluster, backups }: ClusterWithBackups): boolean =>
  isDefaultPending(cluster, backups) ||
  backups.repositories.some((each) => each.schedule !== undefined && each.isRetired !== true && !keepsNothing(cluster, backups, each));

/** A group agrees on each commit, and peers leave the choice to each table or topic. */
const lacksSync = (cluster: Pick<DeployClusterInput, 'engine' | 'mode' | 'replication' | 'standby'>): boolean =>
  topologyOf(cluster).offersSync && cluster.replication !== 'sync' && (cluster.standby?.isSync !== true || isSingleNode(cluster));
