// What users are told about an engine: its description, corrected by the evidence.
import { topologyOf } from '../cluster/topology.js';
import type { CatalogueEngine, ClusterMode, EngineCapabilities, Standing } from './engine-traits.js';
import { capabilitiesOf } from './engines.js';
import { INDEPENDENT_OF_SERVER, type Evidence, type Feature, type Unmaintained } from './evidence.js';
import { DEFAULT_PROVIDER } from './providers.js';

/** `works`: a suite has passed on that real server. `preview`: written from the maker's documents, and tested only in part. */
export type Support = Standing | 'preview';

type Supported<Cell> = Cell extends Standing ? Support : Cell extends object ? { readonly [Key in keyof Cell]: Supported<Cell[Key]> } : Cell;

export type EngineSupport = Supported<EngineCapabilities>;

/** Features as they are named in a sentence. */
export const FEATURE_TITLES: Readonly<Record<Feature, string>> = {
  single: 'mode single',
  'primary-replica': 'mode primary-replica',
  'multi-primary': 'mode multi-primary',
  sharded: 'mode sharded',
  async: 'asynchronous replication',
  sync: 'synchronous replication',
  'encryption:single': 'TLS on a single node',
  'encryption:primary-replica': 'TLS with replicas',
  'encryption:multi-primary': 'TLS in a group',
  'encryption:sharded': 'TLS with shards',
  sharding: 'adding and removing shards',
  pointInTimeRecovery: 'point-in-time recovery',
  onlineAdd: 'adding a node under load',
  allowlist: 'the allowlist',
  pool: 'the connection pool',
  extensions: 'extensions',
  changeCapture: 'change data capture',
};

export const providerOf = ({ provider = DEFAULT_PROVIDER }: Evidence): string => provider;

/** The suites that show a feature on one version of the engine. */
export const evidenceFor = ({ tested = [] }: CatalogueEngine, version: string, feature: Feature): Evidence[] =>
  tested.filter((evidence) => evidence.version === version && evidence.shows.includes(feature));

const mapValues = (row: object, change: (key: string, standing: Standing) => Support): Record<string, Support> =>
  Object.fromEntries((Object.entries(row) as [string, Standing][]).map(([key, standing]) => [key, change(key, standing)]));

/** The capabilities of one version, in which `works` remains only where there is evidence. */
export const supportOf = (engine: CatalogueEngine, version: string): EngineSupport => {
  const { modes, replication, encryption, syncPromise, ...plain } = capabilitiesOf(engine, version);
  // An engine that never has an endpoint has its own ports to close.
  const shared = topologyOf({ engine: engine.id, mode: 'single' }).hasEndpoint ? INDEPENDENT_OF_SERVER : [];
  const isShown = (feature: Feature): boolean => shared.includes(feature) || evidenceFor(engine, version, feature).length > 0;
  const judge = (feature: string, standing: Standing): Support => (standing === 'works' && !isShown(feature as Feature) ? 'preview' : standing);
  return {
    modes: mapValues(modes, judge),
    replication: mapValues(replication, judge),
    ...(syncPromise !== undefined && { syncPromise }),
    encryption: mapValues(encryption, (mode, standing) => judge(`encryption:${mode}`, standing)),
    ...mapValues(plain, judge),
  } as EngineSupport;
};

/** `supportOf` as a flat list. */
export const featuresOf = (engine: CatalogueEngine, version: string): [Feature, Support][] => {
  const { modes, replication, encryption, syncPromise: _, ...plain } = supportOf(engine, version);
  const encrypted = Object.entries(encryption).map(([mode, support]) => [`encryption:${mode}`, support]);
  return [...Object.entries({ ...modes, ...replication }), ...encrypted, ...Object.entries(plain)] as [Feature, Support][];
};

/** What is built for a version, and that no suite shows. */
export const previewsOf = (engine: CatalogueEngine, version: string): Feature[] =>
  featuresOf(engine, version).flatMap(([feature, support]) => (support === 'preview' ? [feature] : []));

/** The choices with which a deployment needs `--preview`: the untested modes, and `sync` if it is untested. What a release deployed is exempt. */
export const choicesNeedingPreview = (engine: CatalogueEngine, version: string): (ClusterMode | 'sync')[] => {
  const { modes, replication } = supportOf(engine, version);
  const released = engine.releasedUntested?.[version];
  const untested = (Object.keys(modes) as ClusterMode[]).filter((mode) => modes[mode] === 'preview' && released?.includes(mode) !== true);
  return replication.sync === 'preview' && released === undefined ? [...untested, 'sync'] : untested;
};

export const unmaintainedOf = ({ unmaintained }: CatalogueEngine, version: string): Unmaintained | undefined =>
  unmaintained?.versions?.includes(version) === false ? undefined : unmaintained;

/** Says that a version is no longer maintained, and what to use instead. */
export const unmaintainedNoticeOf = (engine: CatalogueEngine, version: string): string | undefined => {
  const found = unmaintainedOf(engine, version);
  if (found === undefined) return undefined;
  const subject = found.versions === undefined ? engine.title : `${engine.title} ${version}`;
  return `${subject} is no longer maintained. ${found.reason} Use ${found.instead} instead.`;
};
