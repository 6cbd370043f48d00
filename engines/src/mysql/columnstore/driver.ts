import type { EngineDrivers } from '@holdfast/domain';
import { surveyOf } from '../../kit/disk-survey.js';
import { MARIADB } from '../mariadb.dialect.js';
import { MysqlEngine } from '../mysql.adapter.js';
import { mysqlMonitor } from '../monitor.js';
import { mysqlTerminal } from '../terminal.js';
import { BACKUPS } from './backups.js';
import { COLUMNSTORE_SERVER } from './columnstore.adapter.js';
import { changeConfiguration } from './configuration.js';
import { INTERNAL_PASSWORDS, PEER_PASSWORDS } from './internal-passwords.js';
import { LAYOUT, SERVICE, SOFTWARE } from './layout.js';
import { findOldLocks } from './table-locks.js';

export const COLUMNSTORE_DRIVERS: EngineDrivers = [
  {
    topology: 'peers',
    server: COLUMNSTORE_SERVER,
    passwords: new MysqlEngine(MARIADB).passwords,
    internalPasswords: INTERNAL_PASSWORDS,
    peerPasswords: PEER_PASSWORDS,
    monitor: { ...mysqlMonitor(MARIADB), service: SERVICE },
    disk: { survey: surveyOf(LAYOUT.data, 'mariadb/ib_logfile*', 'columnstore/data1/versionbuffer.cdf'), findFaults: findOldLocks },
    backups: BACKUPS,
    tuning: { apply: (node, credentials) => changeConfiguration(node, credentials) },
    terminal: mysqlTerminal(MARIADB, SOFTWARE),
  },
];
