// The document of a cluster as it is. Whatever a document cannot say exactly is left out, so that the result compares as unchanged.
import {
  addressPlaceOf,
  capabilitiesOf,
  hasManagedFailover,
  hasSeparateDisk,
  maxLagMsOf,
  fullNodeCountOf,
  drillsOf,
  rebootsOf,
  modeWithNodes,
  replaceAfterMsOf,
  scheduleOf,
  secondOf,
  shardPrimariesOf,
  topologyOf,
  traitsOfProvider,
  transferWarnings,
  type BucketChoice,
  type ClusterSettings,
  type ExistingCluster,
  type KeptBy,
  type Repository,
} from '@holdfast/domain';
import { writeDuration } from '@holdfast/domain/grammar';
import { specOf } from '@holdfast/engines/specs';
import { repositoriesOf, timeOfDay } from './backups.js';
import { SQL_OBJECTS_MAX } from './document.js';
import { defined, type ClusterState, type Surroundings } from './findings.js';
import { poolOf } from '../endpoints/enable-pool.js';
import { GIB } from './size.js';
import { SOURCE_FIELDS } from './standby.js';

/** Fields as a file has them. Undefined ones are dropped. */
type Fields = Readonly<Record<string, unknown>>;
type Note = (sentence: string) => undefined;

export const exportCluster = (
  state: ClusterState,
  surroundings: Pick<Surroundings, 'accountName' | 'defaultRepository'>,
): { readonly document: Fields; readonly notes: readonly string[] } => {
  const notes: string[] = [];
  const note: Note = (sentence) => void notes.push(sentence);
  const { cluster } = state;
  const { name, engine, version, provider, region, locale, encoding, extensions, hostLabels, zones, endpointOnNodes, standby } = cluster;
  const { window } = scheduleOf(cluster);
  const repositories = repositoriesOf(state, surroundings);
  const second = secondOf(state.backups);
  if ([...repositories, ...(second ? [second] : [])].some(needsLogin))
    note('The logins of repositories are secret, and left out. Add them before you use the document for another cluster.');
  const ranked = cluster.nodes.filter(({ priority }) => priority !== undefined);
  const belongings: Record<Exclude<KeptBy<'export'>, keyof ClusterSettings>, Fields> = {
    endpointOnNodes: placeOf(cluster, note),
    standby: { standbyOf: standby?.sourceName, delay: durationOf(standby?.delayMs) },
    hostLabels: { hostLabels },
    zones: { zones },
    priorities: ranked.length === 0 ? {} : { priorities: Object.fromEntries(ranked.map((node) => [node.name, node.priority])) },
    locale: { locale },
    encoding: { encoding },
    extensions: { extensions },
    parameters: { parameters: Object.fromEntries(Object.entries({ ...cluster.parameters }).filter(([, value]) => value !== null)) },
    userPasswords: sqlObjectsOf(state, note),
    allowlist: { allowlist: cluster.allowlist ?? [] },
    pool: { pool: cluster.pool === undefined && capabilitiesOf(specOf(engine), version).pool !== 'works' ? undefined : poolOf(cluster) },
    publicCertificate: { acme: cluster.pool && endpointOnNodes?.dnsName !== undefined ? cluster.pool.publicCertificate !== undefined : undefined },
    changeCapture: { cdc: cluster.changeCapture },
    defaultBackups: {
      backups: { repositories: repositories.map(repositoryOf) },
      backupRetention: state.backups.policy,
      secondRepository: second && { ...second.location, ...loginOf(second) },
    },
    window: {
      window: window
        ? {
            day: window.day,
            time: window.time,
            timeZone: window.timeZone,
            length: writeDuration(window.lengthMs),
            autoUpdate: window.autoUpdate,
            ...rebootsOf(window),
            ...drillsOf(window),
          }
        : 'off',
    },
  };
  const document = defined({
    ...{ name, engine, version },
    ...shapeOf(cluster, note),
    ...{ provider, region, account: surroundings.accountName ?? cluster.cloudAccountId },
    private: cluster.private,
    ...sizeOf(cluster, note),
    ...Object.fromEntries(Object.values(belongings).flatMap((fields) => Object.entries(fields))),
    ...settingsOf(cluster),
    ...(standby && Object.fromEntries(SOURCE_FIELDS.map((field) => [field, undefined]))),
  });
  return { document, notes: [...notes, ...transferWarnings(specOf(engine), 'export', cluster)] };
};

const onlyOf = <T>(values: readonly T[]): T | undefined => (new Set(values).size === 1 ? values[0] : undefined);

const shapeOf = (cluster: ExistingCluster, note: Note): Fields => {
  const { hasShardPrimaries, offersSync } = topologyOf(cluster);
  // A mode that follows the number of nodes is left out.
  const mode = modeWithNodes(cluster, 1) === modeWithNodes(cluster, 2) ? cluster.mode : undefined;
  const replication = offersSync ? cluster.replication : undefined;
  if (cluster.busyWith !== undefined) note(`${cluster.busyWith.kind} is running, so the document may describe a state in between. Export it again afterwards.`);
  if (!hasShardPrimaries) return { mode, nodes: fullNodeCountOf(cluster), replication };
  const counts = shardPrimariesOf(cluster).map(({ shard }) => cluster.nodes.filter((node) => node.shard === shard).length - 1);
  const replicasPerShard = onlyOf(counts) ?? note('The shards have different numbers of replicas, so replicasPerShard is left out.');
  return { mode, shards: counts.length, replicasPerShard, replication };
};

const sizeOf = ({ nodes, cloud }: ExistingCluster, note: Note): Fields => {
  const differing = (field: string): undefined => note(`The nodes have different sizes, so ${field} is left out.`);
  if (cloud === undefined) return { plan: onlyOf(nodes.map(({ plan }) => plan)) ?? differing('plan') };
  const machines = nodes.flatMap((node) => node.cloud ?? []);
  const leastGib = Math.floor(Math.min(...machines.map(({ diskBytes }) => diskBytes)) / GIB);
  return { size: onlyOf(machines.map(({ size }) => size)) ?? differing('size'), disk: machines.some(hasSeparateDisk) ? `${leastGib}GB` : undefined };
};

const placeOf = (cluster: ExistingCluster, note: Note): Fields => {
  const { endpointOnNodes, provider } = cluster;
  const { bucket, bucketEndpoint, bucketRegion } = cluster as BucketChoice;
  if (bucket !== undefined) note('The bucket’s key is left out. Add bucketKeyId and bucketSecret before you use the document for another cluster.');
  const hasChoice = topologyOf(cluster).hasEndpoint && !traitsOfProvider(provider).isOnLoopback;
  return {
    endpoint: hasChoice ? (endpointOnNodes === undefined ? 'machine' : 'nodes') : undefined,
    address: endpointOnNodes?.isFromCloud === true ? undefined : endpointOnNodes?.address,
    addressOn: endpointOnNodes !== undefined && topologyOf(cluster).hasOnePrimary ? addressPlaceOf(cluster) : undefined,
    ...{ dnsName: endpointOnNodes?.dnsName, bucket, bucketEndpoint, bucketRegion },
  };
};

const sqlObjectsOf = ({ sql }: ClusterState, note: Note): Fields => {
  if (sql === undefined) return {};
  if ('problem' in sql) return { users: note(`Users and databases are left out. ${sql.problem.detail}`) };
  const listed = (what: string, all: readonly { name: string; owner?: string; isProtected: boolean }[]): Fields[] | undefined => {
    const own = all.filter(({ isProtected }) => !isProtected);
    if (own.length > SQL_OBJECTS_MAX) return note(`The ${own.length} ${what} are left out, since a document lists at most ${SQL_OBJECTS_MAX}.`);
    const distinct = own.filter(({ name }, at) => own.findIndex((other) => other.name.toLowerCase() === name.toLowerCase()) === at);
    if (distinct.length < own.length) note(`Of ${what} whose names differ only in case, the first is listed.`);
    return distinct.map(({ name, owner }) => defined({ name, owner }));
  };
  return { users: listed('users', sql.users), databases: listed('databases', sql.databases) };
};

const needsLogin = ({ location: { kind, url }, defaultOf }: Repository): boolean => defaultOf === undefined && (kind === 's3' || url.startsWith('ssh:'));

const loginOf = ({ hasMachineRole: machineRole, hasConfinedNodes: confineNodes }: Partial<Repository>): Fields =>
  (machineRole ?? confineNodes) ? { login: defined({ machineRole, confineNodes }) } : {};

const repositoryOf = ({ location, defaultOf, schedule, ...traits }: Repository): Fields => ({
  ...(defaultOf === undefined ? { ...{ kind: location.kind }, ...location, ...loginOf(traits) } : { kind: 'default' }),
  ...(schedule === undefined ? { every: 'off' } : { every: writeDuration(schedule.everyMs), at: timeOfDay(schedule.offsetMs) }),
});

const writeSize = (bytes: number): string | number => {
  const power = [4, 3, 2, 1].find((each) => bytes > 0 && bytes % 1024 ** each === 0);
  return power === undefined ? bytes : `${bytes / 1024 ** power}${' KMGT'.charAt(power)}B`;
};

const durationOf = (ms: number | undefined): string | undefined => (ms === undefined ? undefined : writeDuration(ms));

/** Only those that apply to the cluster. */
const settingsOf = (cluster: ExistingCluster): Record<KeptBy<'export'> & keyof ClusterSettings, unknown> => {
  const ifManaged = (value: unknown): unknown => (hasManagedFailover(cluster) ? value : undefined);
  const { supportLevel, terminationProtection, autoFailover, maxLossBytes, failoversPerHour, diskLimitBytes = 0, alternativeNames = [] } = cluster;
  return {
    ...{ supportLevel, terminationProtection },
    ...{ autoFailover: ifManaged(autoFailover), maxLossBytes: ifManaged(writeSize(maxLossBytes)), failoversPerHour: ifManaged(failoversPerHour) },
    replaceAfterMs: durationOf(replaceAfterMsOf(cluster)),
    maxLagMs: durationOf(maxLagMsOf(cluster)),
    diskLimitBytes: cluster.cloud && writeSize(diskLimitBytes),
    alternativeNames: alternativeNames.length === 0 ? undefined : alternativeNames,
    labels: Object.keys({ ...cluster.labels }).length === 0 ? undefined : cluster.labels,
  };
};
