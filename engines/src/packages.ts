import type { PackageRecipe } from '@holdfast/domain';
import { KAFKA_RECIPES } from './kafka/packages.js';
import { CASSANDRA_RECIPES } from './cassandra/packages.js';
import { OPENSEARCH_RECIPES } from './opensearch/packages.js';
import { INFLUXDB_RECIPES } from './influxdb/packages.js';
import { CLICKHOUSE_RECIPES } from './clickhouse/packages.js';
import { MYSQL_RECIPES } from './mysql/packages.js';
import { POSTGRESQL_RECIPES } from './postgresql/packages.js';
import { POOL_RECIPE } from './postgresql/spec/pool-packages.js';
import { REDIS_RECIPES } from './redis/packages.js';
import { findEngine } from './specs.js';

const RECIPES = [
  ...POSTGRESQL_RECIPES,
  ...REDIS_RECIPES,
  ...MYSQL_RECIPES,
  ...CLICKHOUSE_RECIPES,
  ...INFLUXDB_RECIPES,
  ...OPENSEARCH_RECIPES,
  ...CASSANDRA_RECIPES,
  ...KAFKA_RECIPES,
  POOL_RECIPE,
];

/** How the engines are installed on Debian and Ubuntu. */
export const PACKAGE_RECIPES: readonly PackageRecipe[] = RECIPES.map((recipe) => ({
  ...recipe,
  versions: findEngine(recipe.software)?.versions ?? [],
}));
