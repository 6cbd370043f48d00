// The clusters and the preparations from which scenes are built.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import {
  backupKeyReference,
  decideRepository,
  decideSecond,
  newRepositoryId,
  recordBackups,
  repositoryLoginReference,
  type ExistingCluster,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { Fields, Scene } from '../../scenes/scene.js';
import type { Simulation } from '../../simulation.js';
import { backupsOf } from '../backups/state.js';

/** Each has an older version, so that it can be upgraded. */
export const CLUSTERS = {
  replicas: { version: '17', replication: 'sync' },
  group: { engine: 'mariadb', version: '10.11', mode: 'multi-primary' },
  shards: { engine: 'valkey', version: '8', mode: 'sharded', shards: 3, replicasPerShard: 1, replication: 'sync' },
  peers: { engine: 'opensearch', mode: 'multi-primary' },
} as const satisfies Record<string, Fields>;

export type Kind = keyof typeof CLUSTERS;
export const ALL: readonly Kind[] = ['replicas', 'group', 'shards', 'peers'];
export const ON_SERVERS: Fields = { provider: 'ssh' };
export const FLOATING: Fields = { ...ON_SERVERS, address: '192.0.2.100' };

export type Preparation = (simulation: Simulation) => unknown;
type Given = Fields | NonNullable<Scene['prepare']>;

interface Details {
  /** Follows the kind in the name of the variant. */
  readonly suffix?: string;
  /** Further fields of the deployment. */
  readonly cluster?: Fields;
  readonly after?: readonly Preparation[];
  readonly fields?: Given;
  /** Must hold if the operation has succeeded. */
  readonly isDone?: (cluster: ExistingCluster, simulation: Simulation) => boolean;
  readonly isByWatcher?: true;
}

const fieldsOf = async (given: Given, simulation: Simulation): Promise<Fields> => (typeof given === 'function' ? given(simulation) : given);

export const scenes = (operation: string, kinds: readonly Kind[], { suffix, cluster, after = [], fields = {}, isDone, ...rest }: Details = {}): Scene[] =>
  kinds.map((kind) => ({
    ...rest,
    operation,
    variant: suffix === undefined ? kind : `${kind}-${suffix}`,
    cluster: { ...CLUSTERS[kind], ...cluster },
    async prepare(simulation) {
      for (const preparation of after) await preparation(simulation);
      return fieldsOf(fields, simulation);
    },
    check(simulation, outcome) {
      if (outcome === 'succeeded' && isDone) assert.ok(isDone(simulation.cluster(), simulation), 'It succeeded without effect.');
    },
  }));

/** Runs an operation, and lets the client write for a while. */
export const run =
  (operation: string, fields: Given = {}): Preparation =>
  async (simulation) => {
    await simulation.run(operation, await fieldsOf(fields, simulation));
    await simulation.pass(1_000);
  };

/** Records a bucket as the API does. With a schedule, the log is archived there too. */
export const addRepository = async (simulation: Simulation, isScheduled = false): Promise<void> => {
  const { store, secrets, engines } = simulation;
  const cluster = simulation.cluster();
  const repository = {
    id: newRepositoryId(cluster.id, randomUUID()),
    location: { kind: 's3', url: 's3://backups/holdfast' } as const,
    ...(isScheduled && { schedule: { everyMs: 24 * 3_600_000, offsetMs: 0 } }),
  };
  await secrets.ensure(backupKeyReference(cluster.id), () => engines.backups.repositories.generateKey());
  await secrets.put(repositoryLoginReference(cluster.id, repository.id), '{}');
  await recordBackups(store, { clusterId: cluster.id, meta: { actor: 'token:admin', correlationId: repository.id }, newId: randomUUID }, (state) => {
    const decision = decideRepository(specOf(cluster.engine), cluster, state, repository);
    assert.ok(decision.accepted);
    return decision.events;
  });
};

export const SECOND_URL = 's3://far/holdfast';

/** Also keeps backups for years, which an undeletion must carry over. */
export const addSecondRepository = async (simulation: Simulation): Promise<void> => {
  const { store, secrets } = simulation;
  const cluster = simulation.cluster();
  const id = newRepositoryId(cluster.id, randomUUID());
  await secrets.put(repositoryLoginReference(cluster.id, id), '{}');
  await recordBackups(store, { clusterId: cluster.id, meta: { actor: 'token:admin', correlationId: id }, newId: randomUUID }, (state) => {
    const decision = decideSecond(cluster, state, { id, location: { kind: 's3', url: SECOND_URL } });
    assert.ok(decision.accepted);
    return [...decision.events, { type: 'BackupRetentionChanged', data: { policy: { days: 7, daily: 0, weekly: 0, monthly: 12, yearly: 10 } } }];
  });
};

/** Waits until the keeper has verified the newest backup. */
export const backupProven: Preparation = (simulation) =>
  simulation.until(() => backupsOf(simulation).backups.at(-1)?.proof !== undefined && simulation.open.size === 0);

export const BACKED_UP: readonly Preparation[] = [addRepository, run('back-up-cluster'), backupProven];

export const newestBackup = (simulation: Simulation): Fields => ({ backup: backupsOf(simulation).backups.at(-1)?.id });

export const nextVersion = (simulation: Simulation): Fields => {
  const { engine, version } = simulation.cluster();
  const { versions } = specOf(engine);
  return { version: versions[versions.indexOf(version) - 1] ?? version };
};
