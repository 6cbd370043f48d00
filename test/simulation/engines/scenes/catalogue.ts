// Databases, users, change data capture and extensions.
import type { ExistingCluster } from '@holdfast/domain';
import type { Scene } from '../../scenes/scene.js';
import type { Simulation } from '../../simulation.js';
import { EXTENSIONS_FILE } from '../extensions.js';
import { activeServers } from '../servers.js';
import { DATABASE, USER } from '../sql.js';
import { run, scenes, type Kind } from './building.js';

const WITH_SQL: readonly Kind[] = ['replicas', 'group'];
export const REPORTS = { database: 'reports' };
export const READER = { user: 'reader' };
export const CAPTURE = { publications: ['changes'], slots: ['feed'] };
export const CRON = { extensions: ['pg_cron'], restart: true };

const has = (key: string, isPresent: boolean) => (cluster: ExistingCluster, simulation: Simulation) =>
  activeServers(simulation.world, cluster).every(({ takesWrites, data }) => !takesWrites || (data?.get(key) !== undefined) === isPresent);

export const CATALOGUE_SCENES: readonly Scene[] = [
  ...scenes('create-database', WITH_SQL, { fields: REPORTS, isDone: has(DATABASE + REPORTS.database, true) }),
  ...scenes('drop-database', WITH_SQL, { after: [run('create-database', REPORTS)], fields: REPORTS, isDone: has(DATABASE + REPORTS.database, false) }),
  ...scenes('create-user', WITH_SQL, { fields: READER, isDone: has(USER + READER.user, true) }),
  ...scenes('drop-user', WITH_SQL, { after: [run('create-user', READER)], fields: READER, isDone: has(USER + READER.user, false) }),
  ...scenes('reset-user-password', WITH_SQL, { after: [run('create-user', READER)], fields: READER }),
  ...scenes('enable-cdc', ['replicas'], { fields: CAPTURE, isDone: ({ changeCapture }) => changeCapture?.slots.length === 1 }),
  ...scenes('disable-cdc', ['replicas'], { after: [run('enable-cdc', CAPTURE)], isDone: ({ changeCapture }) => changeCapture === undefined }),
  ...scenes('drop-cdc-slot', ['replicas'], {
    after: [run('enable-cdc', CAPTURE)],
    fields: { slot: 'feed' },
    isDone: ({ changeCapture }) => changeCapture?.slots.length === 0,
  }),
  ...scenes('add-extensions', ['replicas'], {
    fields: CRON,
    isDone: (cluster, { world }) => activeServers(world, cluster).some(({ host }) => host.files.get(EXTENSIONS_FILE) === 'pg_cron'),
  }),
  // The library is recorded before the switchover, and the extension that it requires after it.
  ...scenes('add-extensions', ['replicas'], {
    suffix: 'unlisted',
    fields: { extensions: ['pg_squeeze:preload'], allowSuperuser: true },
    isDone: ({ extensions }) => extensions?.join() === 'pg_squeeze,pg_squeeze:preload',
  }),
];
