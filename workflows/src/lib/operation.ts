import type {
  BackupSubject, Caller, ClusterBackups, ClusterEvent, ClusterNode, ClusterShape, Fault, NodeReading, Offer, OperationPlan, Refusal, Setting, ValueChange,
  Warning,
} from '@holdfast/domain';
import type { DrillActivities } from '../contracts/drill-activities.js';
import type { PeersActivities } from '../contracts/peers-activities.js';
import type { RehearsalActivities } from '../contracts/rehearsal-activities.js';
import type { SchemaActivities } from '../contracts/schema-activities.js';
import type { StandbyActivities } from '../contracts/standby-activities.js';
import type { UpgradeActivities } from '../contracts/upgrade-activities.js';
import type { BackupActivities } from '../contracts/backup-activities.js';
import type { EndpointActivities, MachineActivities } from '../contracts/machine-activities.js';
import type { EngineActivities, GroupActivities, MigrationActivities, ShardActivities } from '../contracts/engine-activities.js';

/**
 * What an operation is declared with. The file of an operation is read twice: by the API, to make the plan that people agree to, and
 * by the workflow, to run it. Its route, permission, command and tests are derived from it.
 */
export interface Operation<F extends Fields = Fields, I extends object = object> {
  /** Lower-case words with hyphens: the name of the file and of the workflow type. */
  readonly name: string;
  /** One sentence, for the API's description and the command line's help. */
  readonly summary: string;
  /** Method and path. `{cluster}` and `{node}` are looked up; with `{node}` the operation is about that node. */
  readonly route: string;
  readonly permission: string;
  /** An additional permission that this input requires. */
  readonly furtherPermission?: (input: InputOf<F>) => string | undefined;
  /** Noun, verb and argument of the command line: `nodes promote <node>`. */
  readonly command: string;
  /** The option that selects it, if it shares its command with an operation that has none: `--roll-back`. */
  readonly flag?: string;
  /** Arguments after `./holdfast <noun> <verb>`, for the command's help. */
  readonly examples: readonly string[];
  /** Whether the name of the cluster or node must be typed, since something could be lost or clients notice it. */
  readonly confirm: boolean;
  /** The field whose value must be typed instead, such as `database`. */
  readonly confirmWith?: string;
  /** The fields of the request. */
  readonly input: F;
  /** Checks the request before its secrets are set apart, and spreads a field that holds several values, such as a URL, over the others. */
  readonly expand?: (input: InputOf<F>) => Expansion;
  /** Fills in defaults. The result is recorded in the facts. */
  readonly complete?: (input: InputOf<F>) => I;
  /** As `complete`, from the backups of the route's cluster. It may refuse, or require another permission. */
  readonly withBackups?: (input: InputOf<F>, subject: BackupSubject) => Resolved<I>;
  /** As `complete`, from the present allowlist of the route's cluster. It may refuse. */
  readonly withAllowlist?: (input: InputOf<F>, allowlist: Allowlist) => Resolved<I>;
  /** As `complete`, from what the watcher sees of the route's cluster now. It may refuse. With `withBackups`, it can only refuse. */
  readonly withReadings?: (input: InputOf<F>, cluster: ClusterShape, readings: readonly NodeReading[]) => Resolved<I>;
  /** After `withReadings`, if the route's cluster is a standby: adds what follows from its source. `backups` are the standby's own. */
  readonly withSource?: (input: I, source: Pick<BackupSubject, 'cluster' | 'backups'>, backups: ClusterBackups) => I;
  /** The field that names what the request has resolved to, such as the newest rehearsal. A proposal or a schedule keeps it, and so holds for nothing else. */
  readonly pins?: { readonly field: string; readonly to: (input: I) => string | undefined };
  /** A sentence that names what the operation removes or replaces although the request does not say so. The response to the request repeats it. */
  readonly removes?: (given: Pick<Given<I>, 'cluster' | 'input'>) => string | undefined;
  /** Whether it makes nodes of a cluster that exists: the provider is asked for free machines before the plan is made. */
  readonly makesNodes?: true;
  /** Whether its plan follows from the machines' sizes: they are measured first, and added to the input as `machines`. */
  readonly measuresMachines?: true;
  /** Whether it cancels the operation that holds the lock if the primary is lost. */
  readonly takesOver?: true;
  /** Whether this input is so urgent that it cancels a repair which the watcher has begun. */
  readonly endsRepair?: (input: InputOf<F>) => boolean;
  /** Whether it is a way back that loses nothing, and so needs no second person in a project with four eyes although it asks for a name. */
  readonly isWayBack?: true;
  /** Whether this input needs a second person in a project with four eyes, although no name must be typed. */
  readonly mayLoseData?: (input: InputOf<F>) => boolean;
  /** The setting that it changes, which the project's policies may restrict. */
  readonly sets?: Setting;
  /** Whether it may run on a cluster whose deployment has not finished. */
  readonly evenWhenNotDeployed?: true;
  /** Whether it may begin on a cluster that is stopped. */
  readonly evenWhenStopped?: true;
  /**
   * Whether it may run between the start of a migration and its end. By default only after the cut-over, since until then the servers hold a copy that must not be disturbed.
   * `never` and `on-replicas` are for operations that would end the replication to the source, or leave it unattended.
   */
  readonly duringMigration?: 'always' | 'on-replicas' | 'never';
  /** Why it cannot be done now. Called before the runbook, which may rely on it. */
  readonly refuse?: (given: Given<I> & { readonly offer: Offer; readonly caller: Caller | undefined }) => Refusal | undefined;
  /** Predicts from the watcher's readings why the first step would fail. Shown with a plan, but not checked on acceptance, since readings are seconds old. */
  readonly whyNotNow?: (given: Pick<Given<I>, 'cluster' | 'input'>, seen: readonly NodeReading[]) => string | undefined;
  /** The values that it changes, for the plan. Those that stay the same are dropped, and the number of nodes is added. */
  readonly changes?: (given: Given<I>) => readonly ValueChange[];
  readonly runbook: (given: RunbookGiven<I>) => RunbookSummary;
}

/** `fields` replace those of the request. With any fault, the request is malformed. */
export interface Expansion {
  readonly fields?: object;
  readonly faults?: readonly Fault[];
}

export interface Allowlist {
  readonly entries: readonly string[];
  /** Sorts addresses and ranges, and drops those that another one contains. */
  readonly canonical: (networks: readonly string[]) => readonly string[];
}

/** A permission that only the state of the cluster or its backups makes necessary. `why` is a sentence. */
export interface NeededPermission {
  readonly permission: string;
  readonly why: string;
}

export type Resolved<I> = { readonly input: I; readonly refusal?: Refusal | undefined; readonly needs?: NeededPermission | undefined } | { readonly refusal: Refusal };

/** Declares an operation. `I` is what its runbook gets: the fields themselves, or what `complete` makes of them. */
export const operation = <F extends Fields, I extends object = InputOf<F>>(declaration: Operation<F, I>): Operation => declaration as unknown as Operation;

/**
 * One field of a request. On the command line it is an option of its own name, or `option`; an option without an argument stands for `means`.
 * A `duration` is a number of milliseconds, whose name ends with `Ms`: `graceMs` is `--grace 10m`.
 * `texts` and `pairs` (texts by name) are options that may be given again: `--unset a --unset b`, `--set a=1 --set b=2`. So are `networks`, IP addresses
 * and ranges that the operation gets in canonical form; with an `option` such as `<address...>` they are the arguments after the first.
 * A `secret` is in no fact, plan or hash: it is stored under `inputReference`, and the command line reads it from a file (`--password-file`).
 */
export type Field = FieldText & ({ readonly type: 'text' | 'secret' | 'number' | 'duration' | 'flag' | 'texts' | 'pairs' | 'networks' } | { readonly type: 'choice'; readonly of: readonly (string | number)[] });
interface FieldText {
  readonly description: string;
  readonly required?: true;
  /** A text that is not trimmed, since it names something that may begin or end with a space. Or a secret that is a whole file. */
  readonly exact?: true;
  readonly example?: string | number;
  readonly option?: string;
  readonly means?: string;
  /** An option of the command line that reads this text from a file instead, since it may hold a password. */
  readonly fileOption?: string;
}
export type Fields = Readonly<Record<string, Field>>;

interface Values {
  readonly text: string;
  readonly secret: never;
  readonly number: number;
  readonly duration: number;
  readonly flag: true;
  readonly texts: readonly string[];
  readonly networks: readonly string[];
  readonly pairs: Readonly<Record<string, string>>;
}
type ValueOf<F extends Field> = F extends { of: readonly (infer V)[] } ? V : F extends { type: infer T extends keyof Values } ? Values[T] : never;
export type InputOf<F extends Fields> = { readonly [K in keyof F as F[K] extends { required: true } ? K : never]: ValueOf<F[K]> } & {
  readonly [K in keyof F as F[K] extends { required: true } ? never : K]?: ValueOf<F[K]>;
};

/** What an operation is about. The workflow gets the cluster as it was when the plan was made. */
export interface Given<I extends object = object> {
  readonly cluster: ClusterShape;
  /** The node of the route. Reading it throws where the route has none. */
  readonly node: ClusterNode;
  readonly input: I;
  /** The accepted plan, while the operation runs. An earlier release may have made it, by other rules. */
  readonly plan?: OperationPlan | undefined;
}

export interface RunbookGiven<I extends object = object> extends Given<I> {
  /** Lists a step. Nothing is done here: `do` and `undo` are called when the operation runs. */
  readonly step: <R>(name: string, step: Step<R>) => StepResult<R>;
  /** Lists a step after the point of no return: it is tried until it is done, or a person decides. The last step is always one. */
  readonly forwardStep: <R>(name: string, step: ForwardStep<R>) => StepResult<R>;
}

export interface ForwardStep<R> {
  /** A sentence for people. */
  readonly title: string;
  readonly nodes?: readonly ClusterNode[];
  readonly deadline: Duration;
  /** Whether clients can write meanwhile, where that differs from the whole operation. */
  readonly writes?: 'possible' | 'paused' | 'none';
  /** If the result has a `notice`, it is shown to the user. Past the point of no return, `failsWith: problem` ends the operation as failed. */
  readonly do: (tools: StepTools) => Promise<R>;
  /**
   * Whether an operator may skip the step. Only for steps whose result is unused and whose facts other facts do not depend on; otherwise the cluster
   * could end up without a primary. Past the point of no return, the step is skipped automatically if the new primary is lost.
   * `by-watcher`: a cleanup past the point of no return. It can be skipped while it runs, which the watcher does for a failover or a new endpoint.
   */
  readonly skippable?: true | 'by-watcher';
  /** Past the point of no return: a permanent failure asks nobody. It becomes the result `{ gaveUp: problem }`, or fails the `operation`. Not chained. */
  readonly givesUp?: true | 'operation';
  /** Consecutive steps with this flag run in one activity. Not with `by-watcher`. See docs/explanation/chained-steps.md. */
  readonly isChained?: boolean;
  /** For a step that was released unchained: the name of the patch from which on it may be chained. */
  readonly chainedSince?: string;
}

/** A step before the point of no return says how it is undone, or why it need not be. */
export type Step<R> = ForwardStep<R> & ({ readonly undo: StepUndo; readonly noUndo?: never } | { readonly undo?: never; readonly noUndo: string });

/** Must be safe on a step that was half done or never begun, and may run again. */
export interface StepUndo {
  readonly title: string;
  readonly do: (tools: StepTools) => Promise<unknown>;
  /** Also undone when the operation ends before this step began: accepting the operation did something. */
  readonly always?: true;
  /** Whether an operator may skip the undo. Only if at most a machine or a file is left behind. */
  readonly skippable?: true;
}

export interface StepResult<R> {
  /** What `do` returned. Read it inside `do` of a later step; anywhere else it throws. */
  readonly result: R;
  /** Whether the step was completed or skipped, so that `result` can be read. */
  readonly hasEnded: boolean;
}

/** `30s`, `5m`, `12h`. */
export type Duration = `${number}${'s' | 'm' | 'h'}`;

/** The parts of a plan other than its steps. */
export interface RunbookSummary {
  /** In the order in which people should read them. */
  readonly nodesTouched: readonly ClusterNode[];
  /** What happens when a step before the point of no return is late; a person is told when absent. */
  readonly whenLate?: 'undo';
  /** Whether clients can write while it runs; `possible` when absent. */
  readonly writes?: 'none';
  readonly writePauseMs?: number;
  readonly dataAtRisk: string;
  readonly warnings?: readonly Warning[];
  /** How to reverse the completed operation. */
  readonly undo: string;
  /** Nodes whose machines are made, or destroyed. */
  readonly makes?: readonly ClusterNode[];
  readonly destroys?: readonly ClusterNode[];
  /** Nodes whose machines get another size, as they are afterwards. */
  readonly resized?: readonly ClusterNode[];
  /** Nodes that keep their machines, but whose place the new nodes take. */
  readonly setsAside?: readonly ClusterNode[];
  /** For each node that it makes, the destroyed node whose host that gets. */
  readonly borrows?: readonly ClusterNode[];
  /** What else it changes that decides which losses the cluster survives. */
  readonly becomes?: Partial<ClusterShape>;
  /** A sentence for the refusal `not-enough-machines`. */
  readonly ifTooFewMachines?: string;
  readonly makesEndpoint?: true;
  readonly destroysEndpoint?: boolean;
  /** A warning for clouds, about machines that stay although they no longer serve. */
  readonly stillBilled?: string;
  /** Its steps are often shorter than a round trip to Temporal, so all are chained. */
  readonly isChained?: boolean;
}

/** Activities without their first argument, which the step fills in. */
export type InStep<A> = { readonly [K in keyof A]: A[K] extends (context: never, ...rest: infer P) => infer R ? (...rest: P) => R : never };

type FactOf<E> = E extends { type: infer T; data: infer D } ? { readonly type: T } & Omit<D, 'clusterId'> : never;
/** A fact of the operation's cluster. */
export type ClusterFact = FactOf<ClusterEvent>;

export interface ActivityTools {
  readonly machines: InStep<MachineActivities>;
  readonly engine: InStep<EngineActivities>;
  readonly backups: InStep<BackupActivities>;
  readonly migration: InStep<MigrationActivities>;
  readonly rehearsal: InStep<RehearsalActivities>;
  readonly drill: InStep<DrillActivities>;
  readonly schema: InStep<SchemaActivities>;
  readonly standby: InStep<StandbyActivities>;
  readonly upgrade: InStep<UpgradeActivities>;
  readonly group: InStep<GroupActivities>;
  readonly peers: InStep<PeersActivities>;
  readonly shards: InStep<ShardActivities>;
  readonly endpoint: InStep<EndpointActivities>;
  /** Records facts of the cluster, all or none. What is recorded already is skipped. */
  readonly record: (...facts: readonly ClusterFact[]) => Promise<void>;
  readonly destroySecrets: () => Promise<void>;
}

/** What `do` and `undo` act with. */
export interface StepTools extends ActivityTools {
  /** The same activities on the cluster's nodes aside. */
  readonly aside: ActivityTools;
  /** Throws `host-answers` when a worker on the computer that has the cluster's machines takes up a call within 20 s. */
  readonly expectHostGone: () => Promise<void>;
  /** Does the work for all at once. When one fails, the others are cancelled and waited for before the failure is thrown. */
  readonly each: <T, R>(items: readonly T[], work: (item: T) => Promise<R>) => Promise<R[]>;
  /** Whether the operation began in a version that has this change; see Temporal's `patched`. */
  readonly patched: (change: string) => boolean;
}
