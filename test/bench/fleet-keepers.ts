// The real keepers of backups on a real event store. Nodes and repositories are simulated: every cluster has the same generated archive.
import { readFileSync } from 'node:fs';
import type { BackupPorts } from '@holdfast/activities';
import type { BackupEvent, ListPage } from '@holdfast/domain';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import type { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { PostgresBackupReadings } from '@holdfast/infra/read-models';
import { keepBackups } from '../../services/worker/src/background/backups/backup-keepers.js';
import { pageOf, POSTGRESQL, steadyArchive } from '../support/generated-archive.js';

export const CLUSTERS = Number(process.env['HOLDFAST_BENCH_CLUSTERS'] ?? 1_000);
export const ROLES = ['primary', 'replica', 'replica'] as const;
const DAYS = 30;
const DAY_MS = 86_400_000;
const SEGMENT_MS = 50_000;
export const NAMES_PER_CLUSTER = (2 * DAYS * DAY_MS) / SEGMENT_MS;

const generate = (): ReturnType<typeof steadyArchive> => steadyArchive(POSTGRESQL, NAMES_PER_CLUSTER / 2, DAYS);

/** A repository that holds the log, and a verified backup of each day. */
export const monthOfBackups = (): BackupEvent[] => {
  const [repositoryId, now] = ['bucket', Date.now()];
  const shape = { version: '18', mode: 'primary-replica', nodes: 3, supportLevel: 3 } as const;
  const proof = { outcome: 'proven', at: new Date(now).toISOString(), durationMs: 1, detail: 'Generated.' } as const;
  return [
    { type: 'RepositoryConfigured', data: { repository: { id: repositoryId, location: { kind: 's3', url: 's3://generated' } } } },
    { type: 'LogArchiveChosen', data: { repositoryId } },
    ...generate().backups.flatMap((generated, day): BackupEvent[] => {
      const backup = { ...generated, id: `b-${day}`, repositoryId, shape, durationMs: 1, startedAt: new Date(now - (DAYS - day) * DAY_MS).toISOString() };
      return [
        { type: 'BackupTaken', data: { backup } },
        { type: 'BackupVerified', data: { backupId: backup.id, proof } },
      ];
    }),
  ];
};

/** Not `maxRSS`, which a process inherits from its parent. */
export const peakMemoryMb = (): number => Number(/VmHWM:\s*(\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))?.[1]) / 1024;

export interface KeeperProgress {
  /** Checks that have reached their end. */
  looks: number;
  /** Those that have had such a check. */
  clusters: number;
}

/** Runs until the signal is aborted. The returned object keeps changing. */
export const startKeepers = (store: PostgresEventStore, signal: AbortSignal): { progress: KeeperProgress; done: Promise<void> } => {
  const { archiver, names } = generate();
  setInterval(() => names.push(...archiver.write()), SEGMENT_MS).unref();
  const [progress, seen] = [{ looks: 0, clusters: 0 }, new Set<string>()];
  const nothing = async (): Promise<undefined> => undefined;
  const listPage: ListPage = async (prefix, request) => {
    // Checks that are under way at the end must not outlast the store.
    if (signal.aborted) await new Promise(() => undefined);
    // Through a buffer, so that the names take memory and time like those from a network.
    return JSON.parse(Buffer.from(JSON.stringify(pageOf(names, prefix, request))).toString()) as string[];
  };
  const open = ({ key }: { key: string }): object => ({
    ...{ listPage, remove: nothing, releaseRemoved: nothing, attach: async () => ({}) },
    protect: async () => void Object.assign(progress, { looks: progress.looks + 1, clusters: seen.add(key).size }),
  });
  const backups = { log: { ...new PostgresqlEngine().backups.log, start: nothing, findProblem: nothing } };
  const ports = {
    store,
    // Each secret is its own name, so a repository's key tells whose it is.
    secrets: { get: async (reference: string) => JSON.stringify(reference), ensure: async () => '{}' },
    clock: { now: () => new Date() },
    backups: { repositories: { open }, readings: new PostgresBackupReadings(store.pool) },
    drivers: {
      engines: { postgresql: [{ topology: 'primary-replica', backups }] },
      providers: { local: { get: async () => ({ assertFencingToken: nothing }) } },
    },
  } as unknown as BackupPorts;
  return { progress, done: keepBackups({ ...ports, pool: store.pool }, '0000001', console, signal) };
};
