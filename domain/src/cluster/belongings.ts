// What a cluster has besides its rows, and what a restore, clone, undeletion, upgrade or export does with each part.
// Engines describe what is inside their servers in `traits.contents`.
import { ALWAYS_KEPT, inCopies, inNewClusters, type Belonging, type Fate, type Transfer } from '../catalogue/belonging.js';
import type { EngineSpec } from '../catalogue/engine-traits.js';
import { showLabels } from '../host/host-place.js';
import type { Refusal } from '../kernel/decision.js';
import type { ServerBackup } from '../ports/backups.js';
import { scheduleOf, waitingOf, type ClusterSchedule } from '../schedule/schedule.state.js';
import { NO_CAPTURE_OBJECTS, type CaptureObjects } from './change-capture.js';
import type { ClusterSettings, ClusterShape } from './cluster.shape.js';
import type { ExistingCluster } from './cluster.state.js';
import { LOGINS } from './logins.js';

type Source = ClusterShape & Partial<ExistingCluster>;
type Entry = Belonging<Source>;
type Says = Extract<Fate<Source>, { is: 'left' }>['says'];

const left = (says: Says): { is: 'left'; says: Says } => ({ is: 'left', says });
const kept = (says: Says): { is: 'kept'; says: Says } => ({ is: 'kept', says });

const NAMES_MAX = 20;
const usersOf = ({ userPasswords = [] }: Source): string[] => userPasswords.map(({ user }) => user);
const inWords = (names: readonly string[]): string =>
  names.slice(0, NAMES_MAX).join(', ') + (names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : '');

const addressOptions = ({ endpointOnNodes: { address, dnsName, isFromCloud } = {} }: Source): string =>
  [!isFromCloud && address && `--address ${address}`, dnsName && `--dns-name ${dnsName}`].filter(Boolean).join(' ');

const slotInWords = ({ name, database, plugin }: CaptureObjects['slots'][number]): string => {
  const options = (database === LOGINS.application.database ? '' : ` --database ${database}`) + (plugin === 'pgoutput' ? '' : ` --plugin ${plugin}`);
  return options === '' ? name : `${name} with${options}`;
};

const slotsAreGone = ({ changeCapture: { slots } = NO_CAPTURE_OBJECTS }: Source, target: string): string =>
  slots.length === 0 ? '' : ` Create the slots again (${inWords(slots.map(slotInWords))}): ./holdfast clusters cdc enable ${target} --slot NAME`;

const CAPTURE_OFF = left(
  (_, target) =>
    `Change data capture is turned off in ${target}, and its login, publications and slots are removed there. ` +
    `To use it, run ./holdfast clusters cdc enable ${target}, and let consumers take a new snapshot.`,
);

/** Those that `SettingsChanged` carries. */
export const SETTING_BELONGINGS = {
  supportLevel: ALWAYS_KEPT,
  autoFailover: ALWAYS_KEPT,
  maxLossBytes: ALWAYS_KEPT,
  failoversPerHour: ALWAYS_KEPT,
  replaceAfterMs: ALWAYS_KEPT,
  maxLagMs: ALWAYS_KEPT,
  diskLimitBytes: ALWAYS_KEPT,
  alternativeNames: ALWAYS_KEPT,
  labels: {
    ...ALWAYS_KEPT,
    isIn: ({ labels }) => showLabels({ ...labels }) !== '',
    // Whatever selects `env=prod` must not find a copy.
    ...inCopies(left(({ labels }) => `It does not get the source’s labels (${showLabels({ ...labels })}).`)),
  },
  terminationProtection: {
    ...ALWAYS_KEPT,
    isIn: ({ terminationProtection }) => terminationProtection,
    ...inNewClusters(left('It has no termination protection.')),
  },
} as const satisfies Record<keyof ClusterSettings, Entry>;

/** What the request for a cluster chooses, and its plan shows. */
type Shape =
  | ('id' | 'name' | 'generation' | 'project' | 'engine' | 'version' | 'mode' | 'replication' | 'nodes' | 'replicasPerShard')
  | ('provider' | 'workerHost' | 'cloudAccountId' | 'cloud' | 'private' | 'region' | 'plan' | 'clonedFrom' | 'deleteAfterMs');

/** What Holdfast has observed or is doing. Nobody has chosen it, and it holds only for these machines. */
type Bookkeeping =
  | ('status' | 'busyWith' | 'backupWork' | 'operations' | 'settingsChanged' | 'autoFailoverSince' | 'isRepairRequested' | 'requestedRepairId')
  | ('unconfirmed' | 'hasSoleCopy' | 'restricted' | 'withFormerRules' | 'aside' | 'borrowing' | 'swaps' | 'nodesEverReserved' | 'numbersNodes' | 'endpoint')
  | ('migration' | 'upgrade' | 'measuredUpgrade' | 'lastStoppedId' | 'repairAwaitsIds' | 'released' | 'authority' | 'isCheckSecured' | 'passwordRotation')
  | ('heldBy' | 'drills' | 'schemaChanges');

/** A new field of a cluster does not compile until it is in `BELONGINGS`, or in one of the two lists above. */
export type BelongingName = Exclude<keyof ExistingCluster | keyof ClusterSchedule, Shape | Bookkeeping> | 'priorities' | 'publicCertificate';

export const BELONGINGS = {
  ...SETTING_BELONGINGS,
  locale: ALWAYS_KEPT,
  encoding: ALWAYS_KEPT,
  extensions: ALWAYS_KEPT,
  parameters: ALWAYS_KEPT,
  allowlist: ALWAYS_KEPT,
  hostLabels: ALWAYS_KEPT,
  zones: ALWAYS_KEPT,
  pool: ALWAYS_KEPT,
  window: ALWAYS_KEPT,
  endpointOnNodes: {
    ...ALWAYS_KEPT,
    ...inCopies(left('The new cluster has its own addresses.')),
    // Another cluster may have taken them.
    undelete: left((source) => `Its addresses are new${addressOptions(source) && `, unless you pass ${addressOptions(source)}`}.`),
  },
  logins: {
    ...ALWAYS_KEPT,
    ...inCopies(left('app and admin get new passwords, and the cluster gets a new CA.')),
    export: left('Passwords are left out.'),
  },
  publicCertificate: {
    ...ALWAYS_KEPT,
    isIn: ({ pool }) => pool?.publicCertificate !== undefined,
    ...inNewClusters(left((_, target) => `Its pool has no public certificate until it has a DNS name and you run ./holdfast clusters enable-acme ${target}`)),
  },
  nextAuthority: {
    ...ALWAYS_KEPT,
    isIn: ({ nextAuthority }) => nextAuthority !== undefined,
    ...inNewClusters(left('The unfinished replacement of the CA is not carried over.')),
    export: left('The unfinished replacement of the CA is left out.'),
  },
  userPasswords: {
    ...ALWAYS_KEPT,
    isIn: (source) => usersOf(source).length > 0,
    ...inCopies(
      kept(
        (source, target) =>
          `These users keep their passwords, which then open both clusters: ${inWords(usersOf(source))}. ` +
          `For a new one, run ./holdfast users reset-password ${target} USER`,
      ),
    ),
  },
  defaultBackups: {
    ...ALWAYS_KEPT,
    ...inCopies(left('It does not get the source’s backups, repositories or backup schedules.')),
    undelete: kept(
      ({ id }) => `Its new backups need a new recovery file. Earlier ones stay under its former id until they expire: ./holdfast backups list ${id}`,
    ),
  },
  changeCapture: {
    isIn: ({ changeCapture }) => changeCapture !== undefined,
    ...inCopies(CAPTURE_OFF),
    restoreInPlace: CAPTURE_OFF,
    // A new slot of the same name would let its consumer skip the unread changes without noticing.
    undelete: kept(
      (source, target) => `Change data capture stays on, but unread changes are gone, so consumers need a new snapshot.${slotsAreGone(source, target)}`,
    ),
    upgrade: {
      is: 'refused',
      code: 'cdc-enabled',
      says: ({ name }) =>
        `Consumers of ${name} could not continue in the log of the new version. You can try it first with --rehearse. ` +
        `Before the upgrade, let them catch up, and run ./holdfast clusters cdc disable ${name}`,
    },
    export: ALWAYS_KEPT.export,
  },
  standby: {
    ...ALWAYS_KEPT,
    isIn: ({ standby }) => standby !== undefined,
    ...inNewClusters(left('It is no standby. It takes writes, and has only what its backups had.')),
    export: kept('What it takes from its source is left out, such as parameters and users. So is a stop at a time.'),
  },
  standbys: {
    ...ALWAYS_KEPT,
    isIn: ({ standbys }) => standbys !== undefined,
    ...inNewClusters(left('It has no standby.')),
    export: left('Its standbys are clusters of their own, and are left out.'),
  },
  schedule: {
    ...ALWAYS_KEPT,
    isIn: (source) => waitingOf(source).length > 0 || (source.status === 'deleted' && scheduleOf(source).operations.length > 0),
    ...inNewClusters(left('Operations that were scheduled, such as a deletion after a period, are not scheduled for it.')),
    export: left('Scheduled operations are left out.'),
  },
  priorities: {
    ...ALWAYS_KEPT,
    isIn: ({ nodes }) => nodes.some(({ priority }) => priority),
    ...inNewClusters(left('Its nodes run on other machines, and all have the normal priority.')),
  },
  maintenance: {
    ...ALWAYS_KEPT,
    isIn: ({ maintenance = {}, nodes }) => Object.keys(maintenance).length > 0 || nodes.some(({ drained }) => drained),
    ...inNewClusters(left('None of its nodes is drained or in maintenance mode.')),
    export: left('Maintenance mode and the draining of nodes are left out.'),
  },
} as const satisfies Record<BelongingName, Entry>;

/** The belongings that any of these transfers keeps. A `Record` of them does not compile until it carries each. */
export type KeptBy<T extends Transfer> = { [N in BelongingName]: 'kept' extends (typeof BELONGINGS)[N][T]['is'] ? N : never }[BelongingName];

export const isKeptBy = (transfer: Transfer, name: BelongingName): boolean => BELONGINGS[name][transfer].is === 'kept';

const has = (source: Source, entry: Pick<Entry, 'isIn'> | 'none'): boolean => entry !== 'none' && entry.isIn?.(source) !== false;

const entriesOf = ({ traits: { contents } }: EngineSpec, source: Source): Entry[] => {
  const inServers = Object.values({ ...contents }).flatMap((entry) => (entry === 'none' ? [] : [{ ...entry, export: NOT_EXPORTED }]));
  return [...Object.values<Entry>(BELONGINGS), ...inServers].filter((entry) => has(source, entry));
};

const NOT_EXPORTED = left('What you created with the engine’s own client is left out, such as tables, rights and jobs.');

const said = (says: Says, source: Source, target: string): string => (typeof says === 'string' ? says : says(source, target));

interface Transferred {
  /** The name of the new cluster. */
  readonly target?: string;
  /** Of the backup that is restored. */
  readonly parts?: readonly Pick<ServerBackup, 'details'>[];
}

/** What the plan of a transfer, or the notes of an export, must say. */
export const transferWarnings = (spec: EngineSpec, transfer: Transfer, source: Source, { target = source.name, parts = [] }: Transferred = {}): string[] => {
  // What no file of any cluster holds is said in the manual, and not at each export.
  const entries = entriesOf(spec, source).filter(({ isIn }) => transfer !== 'export' || isIn !== undefined);
  const sentences = entries.flatMap(({ [transfer]: { says }, savedSince }) => [
    ...(says === undefined ? [] : [said(says, source, target)]),
    ...(savedSince !== undefined && parts.some(({ details }) => !(savedSince.detail in details)) ? [savedSince.says] : []),
  ]);
  return [...new Set(sentences)];
};

export const transferRefusal = (spec: EngineSpec, transfer: Transfer, source: Source): Refusal | undefined => {
  const fate = entriesOf(spec, source)
    .map((entry) => entry[transfer])
    .find((each) => each.is === 'refused');
  return fate && { kind: 'conflict', code: fate.code, detail: said(fate.says, source, source.name) };
};

export const pausesJobs = ({ traits: { contents } }: EngineSpec, transfer: Exclude<Transfer, 'export'>, source: Source): boolean =>
  contents.jobs !== 'none' && has(source, contents.jobs) && contents.jobs[transfer].is === 'left';
