import type { EngineRegistry } from '@holdfast/domain';
import { surveyOf } from '../kit/disk-survey.js';
import { BACKUPS } from './backups.js';
import { changeConfiguration } from './configuration.js';
import { findDamage } from './damage.js';
import { editionOf, PASSWORDS } from './editions.js';
import { MONITOR } from './health.js';
import { INFLUXDB_SERVER } from './influxdb.adapter.js';
import { LAYOUT } from './layout.js';
import { admits } from './session.js';
import { TERMINAL } from './terminal.js';

export const INFLUXDB_DRIVERS: EngineRegistry = {
  influxdb: [
    {
      topology: 'peers',
      server: INFLUXDB_SERVER,
      passwords: PASSWORDS,
      internalPasswords: { admits, use: (node, credentials) => editionOf(node).useOwnPassword(node, credentials) },
      monitor: MONITOR,
      disk: { survey: surveyOf(LAYOUT.data, 'wal'), findFaults: findDamage },
      backups: BACKUPS,
      tuning: { apply: (node) => changeConfiguration(node) },
      terminal: TERMINAL,
    },
  ],
};
