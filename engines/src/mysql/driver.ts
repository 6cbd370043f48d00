import type { EngineDrivers, EngineRegistry } from '@holdfast/domain';
import { mysqlSqlAdministration } from './administration/index.js';
import { mysqlChangeCapture } from './change-capture.js';
import { mysqlChecker } from './checks/index.js';
import { COLUMNSTORE_DRIVERS } from './columnstore/driver.js';
import type { Dialect } from './dialect.js';
import { mysqlDisk } from './disk.js';
import { GROUP_JOBS, replicaJobs } from './events/keeper.js';
import { GaleraEngine } from './galera/galera.adapter.js';
import { GroupReplicationEngine } from './group-replication/group-replication.adapter.js';
import { groupHandOver, replicatedHandOver } from './hand-over.js';
import { mysqlInPlace } from './in-place/index.js';
import { groupPasswords, replicatedPasswords } from './internal-passwords.js';
import { mysqlLag } from './lag.js';
import { MARIADB } from './mariadb.dialect.js';
import { MysqlEngine } from './mysql.adapter.js';
import { MYSQL } from './mysql.dialect.js';
import { mysqlStandby } from './standby/index.js';
import { mysqlMonitor } from './monitor.js';
import { mysqlSchema } from './schema/index.js';
import { mysqlRows } from './rows/index.js';
import { mysqlPlanner } from './statement-planner.js';
import { mysqlTerminal } from './terminal.js';
import { mysqlTuning } from './tuning.js';
import { mysqlUpgrader } from './upgrade/upgrader.js';
import { mysqlWriteProber } from './write-prober.js';

const driversOf = (dialect: Dialect, group: GaleraEngine | GroupReplicationEngine): EngineDrivers => {
  const replicated = new MysqlEngine(dialect);
  const shared = {
    passwords: replicated.passwords,
    monitor: mysqlMonitor(dialect),
    disk: mysqlDisk(dialect),
    lag: mysqlLag(dialect),
    inPlace: mysqlInPlace(dialect, replicated.backups.log),
    planner: mysqlPlanner(dialect),
    sql: mysqlSqlAdministration(dialect),
    checker: mysqlChecker(dialect, 'primary-replica'),
    terminal: mysqlTerminal(dialect),
  };
  const changeCapture = mysqlChangeCapture(dialect, replicated.passwords);
  const tuning = mysqlTuning(dialect, 'primary-replica');
  const moves = { migrator: replicated.migrator, upgrader: mysqlUpgrader(dialect), handOver: replicatedHandOver(dialect) };
  const own = {
    internalPasswords: replicatedPasswords(dialect),
    jobs: replicaJobs(dialect),
    standby: mysqlStandby(dialect),
    writeProber: mysqlWriteProber(dialect),
    schema: mysqlSchema(dialect),
    rows: mysqlRows(dialect),
  };
  // Members of a Galera group run no events.
  const groupJobs = dialect.software === 'mysql' && { jobs: GROUP_JOBS };
  return [
    { ...shared, topology: 'primary-replica', server: replicated, backups: replicated.backups, ...moves, changeCapture, tuning, ...own },
    {
      ...shared,
      topology: 'group',
      server: group,
      backups: group.backups,
      tuning: mysqlTuning(dialect, 'group'),
      checker: mysqlChecker(dialect, 'group'),
      handOver: groupHandOver(dialect),
      internalPasswords: groupPasswords(dialect),
      ...groupJobs,
    },
  ];
};

export const MYSQL_DRIVERS: EngineRegistry = {
  mariadb: driversOf(MARIADB, new GaleraEngine()),
  mysql: driversOf(MYSQL, new GroupReplicationEngine()),
  columnstore: COLUMNSTORE_DRIVERS,
};
