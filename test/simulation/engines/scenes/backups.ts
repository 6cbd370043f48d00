import { timeOf, userPasswordReference } from '@holdfast/domain';
import type { Fields, Scene } from '../../scenes/scene.js';
import type { Simulation } from '../../simulation.js';
import { NO_PASSWORD } from '../backups/backups.js';
import { backupsOf } from '../backups/state.js';
import { USER } from '../sql.js';
import { addRepository, addSecondRepository, ALL, BACKED_UP, backupProven, FLOATING, newestBackup, ON_SERVERS, run, scenes, SECOND_URL } from './building.js';
import type { Kind, Preparation } from './building.js';

const WITH_ENDPOINT: readonly Kind[] = ['replicas', 'group'];
const COPY = { name: 'copy' };
/** Time for the archiver, and for the keeper to list its segment. */
const ARCHIVING_MS = 36_000;

export const ARCHIVED: readonly Preparation[] = [
  (simulation) => addRepository(simulation, true),
  (simulation) => simulation.pass(2 * ARCHIVING_MS),
  backupProven,
];
const RESTORED: readonly Preparation[] = [...BACKED_UP, run('restore-in-place', newestBackup)];

const WITH_SECOND: readonly Preparation[] = [...ARCHIVED, addSecondRepository, (simulation) => simulation.pass(2 * ARCHIVING_MS)];

/** Empties the first repository, and gives the keeper time to notice. */
const loseFirst: Preparation = (simulation) => {
  for (const { access, objects } of simulation.engines.backups.repositories.folders.values()) if (access.location.url !== SECOND_URL) objects.clear();
  return simulation.pass(ARCHIVING_MS);
};

/** A time that only the archived log reaches. */
export const afterBackup = (simulation: Simulation): Fields => {
  const backup = backupsOf(simulation).backups.at(-1);
  return backup === undefined ? {} : { at: new Date(Date.parse(timeOf(backup)) + 5_000).toISOString() };
};

/** The user's password is newer than the backup. */
const FURNISHED: readonly Preparation[] = [
  ...[run('create-user', { user: 'clerk' }), run('enable-pool'), run('enable-cdc', { publications: ['changes'], slots: ['consumer'] })],
  ...[run('rotate-credentials'), ...BACKED_UP, run('reset-user-password', { user: 'clerk' })],
];

/** The invariants check that the servers agree. */
const isFurnished = (name?: string) => (_: unknown, simulation: Simulation) => {
  const { id, userPasswords = [] } = simulation.cluster(name);
  return simulation.secrets.values.has(userPasswordReference(id, 'clerk')) && userPasswords.every(({ isRefused }) => !isRefused);
};

/** The invariants check that the copy's machines have its allowlist. */
const STRICTER = {
  suffix: 'stricter',
  after: [run('create-user', { user: 'clerk' }), addRepository],
  fields: { ...COPY, lockUsers: true, allow: ['192.0.2.0/24'] },
  isDone: (_: unknown, simulation: Simulation): boolean => {
    const { id, nodes, allowlist } = simulation.cluster(COPY.name);
    const isLocked = nodes.every((node) => simulation.server(node).data?.get(`${USER}clerk`) === NO_PASSWORD);
    return isLocked && !simulation.secrets.values.has(userPasswordReference(id, 'clerk')) && allowlist?.length === 1;
  },
};

const hasCopy = (_: unknown, simulation: Simulation): boolean => simulation.cluster(COPY.name).status === 'running';
const hasBackups = (count: number) => (_: unknown, simulation: Simulation) => backupsOf(simulation).backups.length === count;

export const BACKUP_SCENES: readonly Scene[] = [
  ...scenes('back-up-cluster', ALL, { after: [addRepository], isDone: hasBackups(1) }),
  ...scenes('back-up-cluster', ['replicas'], { suffix: 'incremental', after: BACKED_UP, fields: { incremental: true }, isDone: hasBackups(2) }),
  ...scenes('verify-backup', ALL, { after: BACKED_UP, fields: newestBackup }),
  ...scenes('drill-restore', ALL, { after: BACKED_UP, isDone: ({ drills }) => drills?.restore !== undefined }),
  ...scenes('delete-backup', ALL, { after: BACKED_UP, fields: newestBackup, isDone: hasBackups(0) }),
  ...scenes('delete-backup', ['replicas'], {
    suffix: 'dependents',
    after: [...BACKED_UP, run('back-up-cluster', { incremental: true })],
    fields: (simulation) => ({ backup: backupsOf(simulation).backups[0]?.id ?? '', withDependents: true }),
    isDone: hasBackups(0),
  }),
  ...scenes('rotate-backup-key', ALL, { after: BACKED_UP, isDone: (_, simulation) => backupsOf(simulation).formerKeys?.length === 1 }),
  ...scenes('rotate-backup-key', ['replicas'], { suffix: 'log', after: ARCHIVED, isDone: (_, simulation) => backupsOf(simulation).keyId !== undefined }),
  ...scenes('restore-backup', ALL, { after: BACKED_UP, fields: COPY, isDone: hasCopy }),
  ...scenes('restore-backup', WITH_ENDPOINT, {
    suffix: 'at',
    after: ARCHIVED,
    fields: (simulation) => ({ ...COPY, ...afterBackup(simulation) }),
    isDone: hasCopy,
  }),
  ...scenes('restore-backup', WITH_ENDPOINT, {
    suffix: 'second',
    after: [...WITH_SECOND, run('stop-cluster'), loseFirst],
    fields: (simulation) => ({ ...COPY, ...afterBackup(simulation) }),
    isDone: hasCopy,
  }),
  ...scenes('verify-backup', ['replicas'], {
    suffix: 'second',
    after: WITH_SECOND,
    fields: { fromSecond: true },
    isDone: (_, simulation) => Object.values({ ...backupsOf(simulation).copyProofs }).some(({ outcome }) => outcome === 'proven'),
  }),
  ...scenes('delete-cluster', ['replicas'], { suffix: 'second', after: WITH_SECOND, isDone: ({ status }) => status === 'deleted' }),
  ...scenes('undelete-cluster', ['replicas'], {
    suffix: 'second',
    after: [...WITH_SECOND, run('delete-cluster'), loseFirst],
    isDone: ({ status }, simulation) => status === 'running' && backupsOf(simulation).policy?.yearly === 10,
  }),
  ...scenes('create-standby', ['replicas'], {
    suffix: 'retention',
    cluster: ON_SERVERS,
    after: WITH_SECOND,
    fields: { name: 'west', nodes: 1 },
    isDone: (_, simulation) => backupsOf(simulation, simulation.cluster('west').id).policy?.yearly === 10,
  }),
  ...scenes('clone-cluster', ALL, { after: [addRepository], fields: COPY, isDone: hasCopy }),
  ...scenes('clone-cluster', WITH_ENDPOINT, { suffix: 'log', after: ARCHIVED, fields: COPY, isDone: hasCopy }),
  ...scenes('clone-cluster', ['replicas'], {
    ...STRICTER,
    cluster: { replication: 'async' },
    fields: { ...STRICTER.fields, replication: 'sync' },
    isDone: (_, simulation) => STRICTER.isDone(_, simulation) && simulation.cluster(COPY.name).replication === 'sync',
  }),
  ...scenes('clone-cluster', ['group'], STRICTER),
  ...scenes('delete-cluster', ALL, { after: [addRepository], isDone: ({ status }) => status === 'deleted' }),
  ...scenes('undelete-cluster', ALL, { after: [addRepository, run('delete-cluster')], isDone: ({ status }) => status === 'running' }),
  ...scenes('restore-in-place', WITH_ENDPOINT, { after: BACKED_UP, fields: newestBackup, isDone: ({ swaps }) => swaps?.length === 1 }),
  ...scenes('restore-in-place', ['replicas'], { suffix: 'floating', cluster: FLOATING, after: ARCHIVED, fields: afterBackup }),
  ...scenes('restore-in-place', ['group'], { suffix: 'at', after: ARCHIVED, fields: afterBackup }),
  ...scenes('restore-backup', ['replicas'], { suffix: 'furnished', after: FURNISHED, fields: COPY, isDone: isFurnished(COPY.name) }),
  ...scenes('undelete-cluster', ['replicas'], {
    suffix: 'furnished',
    after: [...FURNISHED, run('delete-cluster')],
    isDone: (cluster, simulation) =>
      isFurnished()(cluster, simulation) && cluster.logins?.application?.user === 'app_alt' && cluster.changeCapture?.publications.length === 1,
  }),
  ...scenes('restore-in-place', ['replicas'], {
    suffix: 'furnished',
    after: FURNISHED,
    fields: newestBackup,
    isDone: (cluster, simulation) => isFurnished()(cluster, simulation) && ![...simulation.secrets.values.keys()].some((name) => name.includes('/enable-cdc.')),
  }),
  ...scenes('revert-restore', WITH_ENDPOINT, { after: RESTORED, isDone: ({ swaps }) => swaps?.length === 2 }),
  ...scenes('accept-restore', WITH_ENDPOINT, { after: RESTORED, isDone: ({ aside }) => aside === undefined }),
  ...scenes('inspect-backup', WITH_ENDPOINT, { after: ARCHIVED, fields: afterBackup, isDone: (_, { engines }) => engines.backups.shown.size > 0 }),
  ...scenes('end-backup-inspection', WITH_ENDPOINT, {
    after: [...ARCHIVED, run('inspect-backup', afterBackup)],
    isDone: (_, simulation) => backupsOf(simulation).inspection === undefined,
  }),
];
