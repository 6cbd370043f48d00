import type { EngineDrivers, EngineRegistry } from '@holdfast/domain';
import { POSTGRESQL_ADMINISTRATION } from './administration/index.js';
import { POSTGRESQL_CHECKER } from './checks/index.js';
import { POSTGRESQL_DISK } from './disk.js';
import { POSTGRESQL_HAND_OVER } from './hand-over.js';
import { POSTGRESQL_INTERNAL_PASSWORDS } from './internal-passwords.js';
import { POSTGRESQL_LAG } from './lag.js';
import { FLAVOURS, type PostgresqlFlavour } from './layout.js';
import { PostgresqlEngine } from './postgresql.adapter.js';
import { POSTGRESQL_SCHEMA } from './schema/index.js';
import { POSTGRESQL_MONITOR } from './streaming.js';
import { postgresqlTerminal } from './terminal.js';
import { POSTGRESQL_PLANNER as planner } from './upgrade/statement-planner.js';
import { POSTGRESQL_WRITE_PROBER } from './write-prober.js';

const driversOf = (flavour: PostgresqlFlavour): EngineDrivers => {
  const server = new PostgresqlEngine({ flavour });
  const { passwords, backups, migrator, upgrader, extensions, changeCapture, slots, tuning } = server;
  const terminal = postgresqlTerminal(FLAVOURS[flavour].software);
  const parts = { passwords, backups, migrator, upgrader, planner, extensions, changeCapture, slots, tuning, terminal };
  return [
    {
      topology: 'primary-replica',
      server,
      ...parts,
      inPlace: server.inPlace,
      standby: server.standby,
      rows: server.rows,
      monitor: POSTGRESQL_MONITOR,
      disk: POSTGRESQL_DISK,
      handOver: POSTGRESQL_HAND_OVER,
      internalPasswords: POSTGRESQL_INTERNAL_PASSWORDS,
      lag: POSTGRESQL_LAG,
      sql: POSTGRESQL_ADMINISTRATION,
      schema: POSTGRESQL_SCHEMA,
      checker: POSTGRESQL_CHECKER,
      writeProber: POSTGRESQL_WRITE_PROBER,
    },
  ];
};

export const POSTGRESQL_DRIVERS: EngineRegistry = { postgresql: driversOf('postgresql'), timescaledb: driversOf('timescaledb'), hydra: driversOf('hydra') };
