// The catalogue of engines: one line for each family. It is pure, and runs inside workflows.
import { topologyOf, type CaptureTrait, type CatalogueEngine, type ClusterShape, type EngineSpec, type EngineTraits } from '@holdfast/domain';
import { INFLUXDB_FAMILY } from './influxdb/spec.js';
import { CASSANDRA_FAMILY } from './cassandra/spec.js';
import { OPENSEARCH_FAMILY } from './opensearch/spec.js';
import { CLICKHOUSE_FAMILY } from './clickhouse/spec.js';
import { KAFKA_FAMILY } from './kafka/spec.js';
import { MYSQL_FAMILY } from './mysql/spec.js';
import { PLANNED_ENGINES } from './planned/spec.js';
import { POSTGRESQL_FAMILY } from './postgresql/spec.js';
import { REDIS_FAMILY } from './redis/spec.js';

/** All engines of the catalogue, including those that cannot be deployed. */
export const ENGINES: readonly CatalogueEngine[] = [
  ...POSTGRESQL_FAMILY,
  ...MYSQL_FAMILY,
  ...REDIS_FAMILY,
  ...INFLUXDB_FAMILY,
  ...CASSANDRA_FAMILY,
  ...OPENSEARCH_FAMILY,
  ...CLICKHOUSE_FAMILY,
  ...KAFKA_FAMILY,
  ...PLANNED_ENGINES,
];

export const findEngine = (id: string): CatalogueEngine | undefined => ENGINES.find((engine) => engine.id === id);

export const deployableEngines = (): readonly CatalogueEngine[] => ENGINES.filter((engine) => engine.notDeployable === undefined);

export const findTraits = (engine: string): EngineTraits | undefined => findEngine(engine)?.traits;

/** Returns the description of a deployed engine. Throws if there is none, which is a bug in the catalogue. */
export const specOf = (engine: string): EngineSpec => {
  const found = findEngine(engine);
  if (found?.traits === undefined) throw new Error(`Unknown engine ${engine}.`);
  return found as EngineSpec;
};

export const traitsOf = (engine: string): EngineTraits => specOf(engine).traits;

/** What holds for change data capture in the cluster, or why it has none. */
export const captureSupportOf = (cluster: ClusterShape): ReturnType<CaptureTrait> => {
  const support = traitsOf(cluster.engine).changeCapture?.(cluster) ?? { whyNot: `Holdfast has no change data capture for ${cluster.engine}.` };
  return 'whyNot' in support || topologyOf(cluster).hasOnePrimary ? support : { whyNot: 'Change data capture needs a cluster with one primary.' };
};

/** The prefix of the node names of earlier releases. A plan also names the nodes of an engine that it goes on to refuse. */
export const nodePrefixOf = (engine: string): string => findTraits(engine)?.shortName ?? engine;

export { knownPortsOf } from './ports.js';
export { connectionTexts, connectionUrl, hostAndPort, percentEncoded, SYSTEM_AUTHORITIES, withAuthority } from './kit/spec/connection-texts.js';
