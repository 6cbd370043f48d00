import { cloudOfOrder } from '../cloud/cloud-machine.js';
import { makesCluster } from '../grammar/terms.js';
import { accept, refuse, type Decision, type Fault, type Refusal } from '../kernel/decision.js';
import type { FactMetadata, NewFact } from '../kernel/fact.js';
import type { OperationPlan } from '../operation/operation.state.js';
import { DEFAULT_PROJECT, projectOfCluster } from '../people/people.js';
import type { ClusterEvent, ClusterLifeEvent, OperationAcceptedData } from './cluster.events.js';
import type { ClusterShape } from './cluster.shape.js';
import {
  ABSENT_CLUSTER, DELETION, endsCluster, evolveCluster, FAILOVER, isBackupWork, RELEASE, REPAIR, ROW_OPERATIONS, type Cluster, type ExistingCluster,
} from './cluster.state.js';
import type { DeployClusterInput, Offer } from './deployment.rules.js';
import { endpointOnNodesFor } from './endpoint.rules.js';
import { loginsFor } from './inheritance.js';

/** One requested change: the name of its operation, and the input with everything filled in. */
export interface OperationRequest {
  readonly kind: string;
  readonly input: object;
}

/** Where the request would act; ids are made outside, since the domain has no randomness. */
export interface OperationContext {
  readonly clusterId: string;
  /** Generation of the name, for a deployment. */
  readonly generation: number;
  /** For an undeletion: the highest number that a node of the deleted cluster had. */
  readonly nodesBefore?: number;
  /** The project of a new cluster; by default DEFAULT_PROJECT. */
  readonly project?: string;
  readonly offer: Offer;
  /** Present if the address from which the caller would connect to the cluster is known. */
  readonly caller?: Caller;
}

/** The requester of an operation, with the source address that the cluster would see. */
export interface Caller {
  readonly address: string;
  /** Reports whether the address is in one of these networks. */
  isIn(networks: readonly string[]): boolean;
}

export const DEPLOYMENT = 'deploy-cluster';
export const REHEARSAL = 'rehearse-upgrade';
/** These stop the replication of a live upgrade on purpose, and clients may be waiting for them. */
export const UPGRADE_OPERATIONS: readonly string[] = ['upgrade-cluster', 'roll-back-upgrade', 'finish-upgrade'];
/** These shut clients out of the serving nodes, and then swap those for the nodes aside. */
export const RESTORE_SWAPS: readonly string[] = ['restore-in-place', 'revert-restore'];
export const STANDBY_CREATION = 'create-standby';
export const SITE_SWITCH = 'switch-site';
/** These replace or end the log that a standby follows. */
export const NOT_WITH_STANDBYS: readonly string[] = [DELETION, RELEASE, ...UPGRADE_OPERATIONS, ...RESTORE_SWAPS, 'start-migration'];
export { BESIDE_SOURCE, isRehearsal, makesCluster } from '../grammar/terms.js';

/** Returns an id such as `promote-node.shop.9b0e6f2b8f8e7a11`. @param uuid random, or derived from the request so that a retry gets the same id */
export const operationIdOf = (kind: string, clusterName: string, uuid: string): string => `${kind}.${clusterName}.${uuid.replaceAll('-', '').slice(-16)}`;

/** Namespace of the ids of facts that accept an operation, drawn once at random and never changed: stored ids are made from it. */
const ACCEPTANCE_NAMESPACE = '0e8d3f52-9c63-4d0a-8d6f-5a9b2c7e4f10';

/**
 * Turns the decision into facts for the cluster's stream. Their ids are derived from the operation id, so the store refuses to accept
 * an operation twice, even in different streams.
 * @param uuidFrom version 5 of RFC 9562
 */
export const acceptanceFacts = (
  events: readonly ClusterEvent[],
  { operationId, ...by }: Pick<FactMetadata, 'actor' | 'reason'> & { readonly operationId: string },
  uuidFrom: (namespace: string, name: string) => string,
): NewFact<ClusterEvent>[] =>
  events.map(({ type, data }, index) => ({ id: uuidFrom(ACCEPTANCE_NAMESPACE, `${operationId}#accepted#${index}`), type, schemaVersion: 1, data, meta: { ...by, correlationId: operationId } }));

/** What identifies an accepted request. */
export interface AcceptanceIds extends Pick<OperationAcceptedData, 'trigger' | 'windowEndsAt'> {
  readonly operationId: string;
  readonly requestHash: string;
  readonly planHash: string;
}

/**
 * Accepts an operation with its plan, or refuses it while another holds the lock. The first event of a deployment makes the
 * cluster. A repeated operation id with the same body is accepted without events, with another body it is refused.
 */
export const decideOperation = (cluster: Cluster, request: OperationRequest, context: OperationContext, plan: OperationPlan, ids: AcceptanceIds): Decision<ClusterEvent> => {
  const before = findRepeat(cluster, ids.operationId, ids.requestHash);
  if (before.repeat === 'same') return accept();
  if (before.repeat === 'other') return { accepted: false, refusal: before.refusal };
  const holder = cluster.status === 'absent' ? undefined : holderAgainst(cluster, request.kind);
  if (cluster.status !== 'absent' && holder !== undefined) {
    const { operationId, kind } = holder;
    return refuse('conflict', 'cluster-busy', `Cluster ${cluster.name} is busy with ${kind}.`, { operationId });
  }
  const accepted: ClusterEvent = {
    type: 'OperationAccepted',
    data: { clusterId: context.clusterId, kind: request.kind, input: request.input, plan, cluster: clusterToPlan(cluster, request, context), ...ids },
  };
  return makesCluster(request.kind) ? accept<ClusterEvent>(clusterRequested(request.input as DeployClusterInput, context), accepted) : accept<ClusterEvent>(accepted);
};

export const PASSWORD_ROTATION = 'rotate-passwords';

/** A deletion or a release needs both locks. So does a rotation of the passwords, with which a backup's programs log in for hours. */
export const needsBothLocks = (kind: string | undefined): boolean => endsCluster(kind) || kind === PASSWORD_ROTATION;

/** These replace, copy or alter the tables into which rows are given back. */
const OF_TABLES = ['upgrade-cluster', 'restore-in-place', 'revert-restore', 'change-schema'];

const exclude = (ofBackups = '', ofCluster = ''): boolean => ROW_OPERATIONS.includes(ofBackups) && OF_TABLES.includes(ofCluster);

const holderAgainst = ({ busyWith, backupWork, heldBy }: ExistingCluster, kind: string): ExistingCluster['busyWith'] => {
  if (heldBy !== undefined && kind !== FAILOVER && kind !== REPAIR) return { operationId: heldBy.operationId, kind: 'a switch of sites' };
  if (needsBothLocks(kind) || needsBothLocks(busyWith?.kind)) return busyWith ?? backupWork;
  if (exclude(kind, busyWith?.kind)) return busyWith;
  if (exclude(backupWork?.kind, kind)) return backupWork;
  return isBackupWork(kind) ? backupWork : busyWith;
};

/** Returns the state to plan from: the current cluster, or a new one without nodes. Throws if the cluster does not exist. */
export const clusterToPlan = (cluster: Cluster, { kind, input }: OperationRequest, context: OperationContext): ClusterShape => {
  const existing = makesCluster(kind) ? evolveCluster(ABSENT_CLUSTER, clusterRequested(input as DeployClusterInput, context)) : cluster;
  if (existing.status === 'absent') throw new Error('There is no cluster to plan for.');
  const { operations: _, busyWith: __, autoFailoverSince: ___, maintenance: ____, backupWork: _____, allowlist, withFormerRules, ...rest }: ExistingCluster = existing;
  const { schedule: _schedule, userPasswords: _userPasswords, heldBy: _heldBy, schemaChanges: _schemaChanges, ...shape } = rest;
  return { ...shape, numbersNodes: true, ...((allowlist !== undefined || withFormerRules !== undefined) && { restricted: true }) };
};

export type Repeat = { readonly repeat: 'none' } | { readonly repeat: 'same' } | { readonly repeat: 'other'; readonly refusal: Refusal };

/** Whether this operation id was accepted before, with the same body or another. */
export const findRepeat = (cluster: Cluster, operationId: string, requestHash: string): Repeat => {
  const before = cluster.status === 'absent' ? undefined : cluster.operations[operationId];
  if (before === undefined) return { repeat: 'none' };
  if (before.requestHash === requestHash) return { repeat: 'same' };
  return {
    repeat: 'other',
    refusal: refuse('conflict', 'idempotency-key-reused', 'This Idempotency-Key was used for another request.', { operationId }).refusal,
  };
};

export const clusterRequested = (
  input: DeployClusterInput,
  context: Pick<OperationContext, 'clusterId' | 'generation' | 'project' | 'nodesBefore'> & Partial<Pick<OperationContext, 'offer'>>,
): ClusterLifeEvent => {
  const { nodes: _, shards: __, allowLockout: ___, source, preview: _____, addressOn: _addressOn, ...asked } = input;
  const { endpoint: _endpoint, address: _address, dnsName: _dnsName, hosts: _hosts, account: _account, size: _size, disk: _disk, cloudOrder, ...others } = asked;
  const { inherited: _inherited, allowSuperuser: _allowSuperuser, ...kept } = others;
  const logins = source?.inherited?.logins;
  const rest = { ...kept, ...(cloudOrder && cloudOfOrder(cloudOrder)), ...(logins && { logins: loginsFor(context.clusterId, logins) }) };
  const project = projectOfCluster(context);
  const endpointOnNodes = endpointOnNodesFor(input, context.offer?.machines);
  const decided = { ...(project === DEFAULT_PROJECT ? {} : { project }), ...(endpointOnNodes && { endpointOnNodes }) };
  const { clusterId, generation, nodesBefore } = context;
  return { type: 'ClusterRequested', data: { ...rest, clusterId, generation, ...(nodesBefore !== undefined && { nodesBefore }), ...decided } };
};

/** At least the size of a security group in the large clouds. A longer list would slow down every plan and every read of the cluster. */
export const ALLOWLIST_ENTRIES_MAX = 10_000;

const EVERYBODY: Readonly<Record<string, string>> = { '0.0.0.0/0': 'IPv4', '::/0': 'IPv6' };

/** Finds likely mistakes in an allowlist: a range that matches every address, or a list that locks out the caller. An empty list is explicitly open. */
export const allowlistFaults = (allow: readonly string[], { allowLockout }: { readonly allowLockout?: true }, caller: Caller | undefined): Fault[] => [
  ...allow.flatMap(everybodyFault),
  ...(allowLockout === true || allow.length === 0 || caller === undefined || caller.isIn(allow) ? [] : [lockoutFault(caller)]),
];

const everybodyFault = (network: string): Fault[] => {
  if (network === '0.0.0.0' || network === '::') {
    const detail = `No client has the address ${network}. To allow all addresses, give an empty list (./holdfast access open CLUSTER).`;
    return [{ field: 'allow', code: 'unspecified-address', detail }];
  }
  const family = EVERYBODY[network];
  return family === undefined
    ? []
    : [
      {
        field: 'allow',
        code: 'means-everybody',
        detail: `${network} is every ${family} address: the cluster would be open. If you intend that, give an empty list (./holdfast access open CLUSTER).`,
      },
    ];
};

const lockoutFault = ({ address }: Caller): Fault => ({
  field: 'allow',
  code: 'locks-you-out',
  detail: `You would connect from ${address}, which is not in the list. Add it, or agree to be locked out with allowLockout (--allow-lockout).`,
});
