// What the parts of a comparison get, and what they yield.
import {
  evolveCluster,
  findNode,
  type ClusterBackups,
  type ClusterEvent,
  type ClusterShape,
  type DefaultRepository,
  type ExistingCluster,
  type Fault,
  type OperationPlan,
  type Policy,
  type Refusal,
  type SqlDatabase,
  type SqlUser,
  type ValueChange,
  type Warning,
} from '@holdfast/domain';
import type { Operation, RunbookSummary } from '../../lib/operation.js';
import { isPrimary } from '../shared/rolling/rolling-order.js';
import type { ClusterDocument, Consent, SecretSource } from './document.js';

export interface SqlObjects {
  readonly users: readonly SqlUser[];
  readonly databases: readonly Pick<SqlDatabase, 'name' | 'owner' | 'isProtected'>[];
}

/** A cluster as it is, or as it will be after some changes. */
export interface ClusterState {
  readonly cluster: ExistingCluster;
  readonly backups: ClusterBackups;
  /** Only if the document lists users or databases: what the servers have, or why they could not be asked. */
  readonly sql?: SqlObjects | { readonly problem: Pick<Fault, 'code' | 'detail'> } | undefined;
}

/** What a comparison needs besides the state. Each field may be absent if the document does not concern it. */
export interface Surroundings {
  readonly allow: readonly Consent[];
  /** Those of the project that are in force. */
  readonly policies?: readonly Policy[];
  readonly now: Date;
  readonly unhealthyIds?: readonly string[] | undefined;
  /** The zones of the nodes' hosts or machines, by node id. */
  readonly zones?: Readonly<Record<string, string | undefined>> | undefined;
  /** The parameters for which some server was last seen to need a restart. Absent if that is unknown. */
  readonly pendingRestart?: readonly string[] | undefined;
  /** The name of the cluster's cloud account. */
  readonly accountName?: string | undefined;
  /** For a free name with `standbyOf`: that cluster, as it will be when the standby is created. */
  readonly source?: ClusterState | undefined;
  /** The source that the cluster is or follows, and all standbys of that. */
  readonly sites?: readonly ExistingCluster[] | undefined;
  readonly defaultRepository?: DefaultRepository | undefined;
  /** Where provider `local` keeps backups. */
  readonly defaultFolder: string;
}

export interface OperationCall {
  readonly operation: Operation;
  readonly input: Readonly<Record<string, unknown>>;
  readonly nodeId?: string;
  /** The cluster in the operation's route, if that is not the document's. */
  readonly on?: ClusterState;
}

/** A change that needs no operation. */
export interface RouteCall {
  /** Method and path, with `{cluster}`. */
  readonly route: string;
  readonly body: Readonly<Record<string, unknown>>;
}

/** One change towards the document. */
export interface Step {
  /** Names what is done, whatever has happened before. */
  readonly key: string;
  readonly field: string;
  readonly summary: string;
  readonly call: OperationCall | RouteCall;
  readonly secrets?: readonly (SecretSource & { readonly field: string })[];
  readonly warnings?: readonly Warning[];
  /** For a route. Those of an operation are in its plan. */
  readonly changes?: readonly ValueChange[];
  /** It removes the allowlist. */
  readonly opensCluster?: true;
  readonly destroys?: string;
  /** Why it needs the consent `downtime`, where its operation would not ask for that. */
  readonly downtime?: string;
  /** Why it needs the consent `data-loss`. */
  readonly dataLoss?: string;
  /** Whether its operation may switch over, and so takes the consent `data-loss`. */
  readonly maySwitchOver?: boolean;
  /** Turns a refusal of its operation into what the comparison reports. */
  readonly explain?: (refusal: Refusal) => Finding | undefined;
  /** Judges what only the plan tells: returns a refusal, or why it needs the consent `data-loss`. */
  readonly review?: (planned: Outcome) => Finding | { readonly dataLoss: string } | undefined;
  /** The state once it is done. */
  readonly after: (state: ClusterState, planned: Outcome) => ClusterState;
}

/** What an operation's plan says about nodes. Empty for a route. */
export type Outcome = Pick<RunbookSummary, 'makes' | 'destroys' | 'resized'> & { readonly shape?: ClusterShape; readonly input?: object };

/** `field` is relative to the document. */
export interface DocumentRefusal extends Fault {
  /** The consent that would lift it. */
  readonly consent?: Consent;
}

/** `isFinal`: the document is wrong, whatever a running operation does. */
export type Finding = { readonly step: Step } | { readonly refusal: DocumentRefusal; readonly isFinal: boolean } | { readonly note: string };

/** Compares one aspect. Only its first step that can be planned is taken, after which it is asked again. */
export type Aspect = (wanted: ClusterDocument, state: ClusterState, surroundings: Surroundings) => Iterable<Finding, unknown, undefined>;

export const wrong = (field: string, code: string, detail: string): Finding => ({ refusal: { field, code, detail }, isFinal: true });

export const refusedAt = (field: string, { kind, code, detail }: Refusal): Finding => ({
  refusal: { field, code, detail },
  isFinal: kind === 'invalid' || code === 'not-an-sql-engine',
});

export const withCluster = (state: ClusterState, change: Partial<ExistingCluster>): ClusterState => ({ ...state, cluster: { ...state.cluster, ...change } });

export const withEvents = (state: ClusterState, events: readonly ClusterEvent[]): ClusterState => ({
  ...state,
  cluster: events.reduce((cluster, event) => evolveCluster(cluster, event) as ExistingCluster, state.cluster),
});

/** Adds and removes the nodes that a plan names. */
export const withPlannedNodes = (state: ClusterState, { makes = [], destroys = [] }: Outcome): ClusterState => {
  const clusterId = state.cluster.id;
  return withEvents(state, [
    ...makes.flatMap(({ id: nodeId, status: _, ...node }): ClusterEvent[] => [
      { type: 'NodeReserved', data: { clusterId, nodeId, ...node } },
      { type: 'MemberJoined', data: { clusterId, nodeId } },
    ]),
    ...makes.map(({ id: nodeId }): ClusterEvent => ({ type: 'NodeAdded', data: { clusterId, nodeId } })),
    ...destroys.map(({ id: nodeId }): ClusterEvent => ({ type: 'NodeRemoved', data: { clusterId, nodeId } })),
  ]);
};

/** Exchanges the roles of the nodes that a plan switches over. Such a step lists the successor last. */
export const withPlannedSwitchovers = (state: ClusterState, { steps }: OperationPlan): ClusterState => {
  const { cluster } = state;
  return withEvents(
    state,
    steps.flatMap(({ name, nodes }): ClusterEvent[] => {
      const successor = /^(?:promote|take-over-\d+)$/.test(name) ? findNode(cluster, nodes.at(-1) ?? '') : undefined;
      const old = successor && cluster.nodes.find((node) => isPrimary(node) && node.shard === successor.shard);
      return successor && old ? [{ type: 'NodePromoted', data: { clusterId: cluster.id, nodeId: successor.id, demotedId: old.id } }] : [];
    }),
  );
};

/** Without the fields that are undefined. */
export const defined = <T extends object>(fields: T): T => Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as T;

export const isSameSet = (one: readonly string[], other: readonly string[]): boolean => {
  const [first, second] = [new Set(one), new Set(other)];
  return first.size === second.size && one.every((entry) => second.has(entry));
};
