// What a designed form consists of. The operation's declaration gives each field's type; the form gives everything that people read.
import type { Cluster } from '../../api/client.js';
import type { ModeTraits } from '../../clusters/modes.js';

/** What decides which fields apply, and what their defaults are. */
export interface Situation {
  readonly cluster: Pick<Cluster, 'engine' | 'provider' | 'plan' | 'nextCa' | 'standby'> & {
    readonly nodes: readonly Pick<Cluster['nodes'][number], 'name' | 'role'>[];
  };
  readonly mode: ModeTraits;
  readonly engine: EngineFeatures;
  /** What has been entered so far. */
  readonly input: Readonly<Record<string, unknown>>;
}

export interface EngineFeatures {
  readonly hasTables: boolean;
  /** A switchover loses their rows, and can lose replication slots. */
  readonly hasUnloggedTables: boolean;
  readonly hasSlots: boolean;
  readonly hasIncrementalBackups: boolean;
  /** Some parameters take effect only after a restart. */
  readonly hasRestartParameters: boolean;
  /** A migration can copy the source's files. */
  readonly copiesFiles: boolean;
  readonly port: string;
  readonly urlStart: string;
  readonly tableExample: string;
  readonly parameterExample: string;
  /** What the account of a migration must be allowed. */
  readonly migrationPage: string;
}

export type Depending<T> = T | ((situation: Situation) => T);

export interface FieldDesign {
  readonly label: string;
  readonly hint?: Depending<string>;
  /** What applies if the field is left empty. Of a choice, this may be one of its values. */
  readonly fallback?: Depending<string>;
  readonly example?: Depending<string>;
  /** Labels by value. A value without one is not offered. */
  readonly choices?: Depending<Readonly<Record<string, string | false>>>;
  /** Offers a list instead of a text field. */
  readonly pick?: 'node' | 'replica' | 'backup' | 'size' | 'time' | 'past-time';
  /** Offers what the cloud has. A near region shares the cluster's private network. */
  readonly fromCloud?: 'account' | 'region' | 'near-region' | 'size' | 'disk';
  /** The fields that are emptied when this one changes. */
  readonly resets?: readonly string[];
  /** By default it applies everywhere. */
  readonly when?: (situation: Situation) => boolean;
  /** Shown at once, and not under "More options". */
  readonly isMain?: true;
  /** Codes of refusals that are about this field although they do not name it. */
  readonly refusals?: readonly string[];
}

export interface Form {
  /** What the operation does, above the fields. */
  readonly intro: Depending<string>;
  /** In the order in which they are shown. `false`: the dialog never asks for it. */
  readonly fields?: Readonly<Record<string, FieldDesign | false>>;
  /** There is no plan until one of these fields has a value. If only one applies, it is required. */
  readonly needsOneOf?: readonly string[];
}

/** Stands for the form of an operation that has a screen or dialog of its own. */
export const OWN_FORM = 'own-form';

export const resolve = <T>(value: Depending<T>, situation: Situation): T =>
  typeof value === 'function' ? (value as (situation: Situation) => T)(situation) : value;
