import { describeEngine } from '../../clusters/engines.js';
import type { EngineFeatures } from './form.js';

const PLAIN = { hasTables: true, hasUnloggedTables: false, hasSlots: false, hasIncrementalBackups: false, hasRestartParameters: false, copiesFiles: false };

/** They take no migration, so its fields stay empty. */
export const featuresOfPeers = (engine: string): EngineFeatures => ({
  ...PLAIN,
  hasIncrementalBackups: describeEngine(engine)?.peers?.hasIncrementalBackups === true,
  ...{ hasTables: false, port: '', urlStart: '', tableExample: '', parameterExample: 'name=value', migrationPage: '' },
});

/** By the protocol that an engine speaks. */
export const ENGINE_FEATURES: Readonly<Record<string, EngineFeatures>> = {
  postgresql: {
    ...{ hasTables: true, hasUnloggedTables: true, hasSlots: true, hasIncrementalBackups: true, hasRestartParameters: true, copiesFiles: true },
    ...{ port: '5432', urlStart: 'postgres://', tableExample: 'public.logs', parameterExample: 'work_mem=16MB' },
    migrationPage: 'docs/reference/engines/postgresql-migration.md',
  },
  mysql: {
    ...PLAIN,
    ...{ port: '3306', urlStart: 'mysql://', tableExample: 'shop.logs', parameterExample: 'max_connections=300' },
    migrationPage: 'docs/reference/engines/mysql-migration.md',
  },
  redis: {
    ...PLAIN,
    ...{ hasTables: false, port: '6379', urlStart: 'redis://', tableExample: '', parameterExample: 'maxmemory-policy=allkeys-lru' },
    migrationPage: 'docs/reference/engines/valkey-migration.md',
  },
};
