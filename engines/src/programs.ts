// The engines' programs on this computer: one entry for each family.
import { installedProgramsOf, LocalSoftware, type InstalledPrograms } from '@holdfast/infra/toolchain';
import { KAFKA_PROGRAMS } from './kafka/programs.js';
import { CASSANDRA_PROGRAMS } from './cassandra/programs.js';
import { OPENSEARCH_PROGRAMS } from './opensearch/programs.js';
import { INFLUXDB_PROGRAMS } from './influxdb/programs.js';
import { CLICKHOUSE_PROGRAMS } from './clickhouse/programs.js';
import { COLUMNSTORE_PROGRAMS } from './mysql/columnstore/programs.js';
import { MYSQL_PROGRAMS } from './mysql/programs.js';
import { POSTGRESQL_PROGRAMS } from './postgresql/programs.js';
import { REDIS_PROGRAMS } from './redis/programs.js';

const FAMILIES = [
  MYSQL_PROGRAMS,
  COLUMNSTORE_PROGRAMS,
  POSTGRESQL_PROGRAMS,
  REDIS_PROGRAMS,
  CLICKHOUSE_PROGRAMS,
  INFLUXDB_PROGRAMS,
  OPENSEARCH_PROGRAMS,
  CASSANDRA_PROGRAMS,
  KAFKA_PROGRAMS,
];

export const LOCAL_SOFTWARE = new LocalSoftware(FAMILIES);
export const { findSoftware, listSoftware } = LOCAL_SOFTWARE;

export const installedPrograms = (tools: string): readonly InstalledPrograms[] => installedProgramsOf(FAMILIES, tools);
