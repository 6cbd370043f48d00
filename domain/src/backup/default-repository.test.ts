import { describe, expect, it } from '@jest/globals';
import { missingBackupsOf } from '../alert/no-backups.js';
import { acceptedOperation, CLUSTER_ID, existing, servingCluster } from '../cluster/cluster.test-support.js';
import * as rules from '../index.js';
import * as withSpecs from '../rules-with-specs.test-support.js';
import type { Backup, BackupEvent, ClusterBackups, DefaultBackups, NewFact, RecordedFact, Repository, StateFold } from '../index.js';

const domain = { ...rules, ...withSpecs };

const DAY_MS = 86_400_000;
const SCHEDULED: DefaultBackups = { outcome: 'scheduled', scope: 'folder', kind: 'local', url: '/default' };
const clusterWith = (defaultBackups?: DefaultBackups) => ({ ...existing(...servingCluster()), provider: 'local', ...(defaultBackups && { defaultBackups }) });
const cluster = clusterWith(SCHEDULED);
const schedule = domain.DEFAULT_SCHEDULE;
const DEFAULT: Repository = { id: 'default', location: { kind: 'local', url: '/default' }, schedule, defaultOf: 'folder', keepsDays: true };
const S3: Repository = { id: 's3', location: { kind: 's3', url: 's3://own' }, schedule };

const backup = (day: number, repositoryId: string, changes: Partial<Backup> = {}): Backup => {
  const at = new Date(Date.UTC(2027, 0, 1, 3) + day * DAY_MS).toISOString();
  return {
    ...{ id: `b${day}`, repositoryId, origin: 'scheduled', startedAt: at, durationMs: 1, proof: { outcome: 'proven', at, durationMs: 1, detail: '' } },
    shape: { version: '18', mode: 'single', nodes: 1, supportLevel: 1 },
    parts: [{ objects: [], isIncremental: false, consistentAt: at, dataBytes: 1, details: {} }],
    ...changes,
  };
};
const after = (state: ClusterBackups, events: readonly BackupEvent[]): ClusterBackups =>
  events.reduce((before, event) => domain.evolveBackups(before, event, ''), state);
const configured = (...repositories: Repository[]): ClusterBackups =>
  repositories.reduce((state, repository) => after(state, domain.repositoryEvents(cluster, state, repository)), domain.NO_BACKUPS);

/** The ports, in memory. */
class Installation {
  readonly streams = new Map<string, object[]>();
  readonly stored = new Map<string, string>();
  readonly checks: object[] = [];
  isAway = false;
  private ids = 0;
  readonly recording = { meta: { actor: 'test', correlationId: 'test' }, newId: () => String((this.ids += 1)).padStart(8, '0') };

  readonly ports = {
    store: {
      readState: async <S>(stream: string, fold: StateFold<S>) => {
        const facts = this.streams.get(stream) as RecordedFact[] | undefined;
        return facts && { state: facts.reduce((state, fact) => fold.evolve(state, fact), fold.initial), last: { version: facts.length - 1 } };
      },
      append: async (stream: string, _: unknown, facts: readonly NewFact[]) => this.add(stream, ...facts),
    },
    secrets: {
      get: async (reference: string) => this.stored.get(reference),
      put: async (reference: string, value: string) => this.stored.set(reference, value),
      ensure: async (reference: string, make: () => Promise<string>) => this.stored.set(reference, this.stored.get(reference) ?? (await make())).get(reference),
    },
    backups: {
      defaultFolder: '/default',
      repositories: {
        generateKey: async () => 'key',
        open: (access: object) => ({
          check: async (options: object) => {
            this.checks.push({ ...access, ...options });
            if (this.isAway) throw new domain.RepositoryFailed('repository-unreachable', 'It is away.');
          },
        }),
      },
    },
  } as unknown as rules.DefaultRepositoryPorts;

  add(stream: string, ...facts: object[]): void {
    this.streams.set(stream, [...(this.streams.get(stream) ?? []), ...facts]);
  }

  setDefault(project: string | undefined, url: string): void {
    this.stored.set(url, JSON.stringify({ accessKeyId: url }));
    this.add(domain.defaultRepositoryStream(project), { type: 'DefaultRepositorySet', data: { project, location: { kind: 's3', url }, loginReference: url } });
  }

  setUp = (): Promise<ClusterBackups> => domain.setUpPendingDefault(this.ports, cluster, this.recording);
}

it('the default is the project’s, then the installation’s, then on provider local the folder', async () => {
  const installation = new Installation();
  const found = async (project: string, provider: string): Promise<unknown> =>
    (await domain.findDefaultRepository(installation.ports, { project, provider }))?.location.url;
  expect([await found('red', 'local'), await found('red', 'ssh')]).toEqual(['/default', undefined]);
  installation.setDefault(undefined, 's3://all');
  installation.setDefault('red', 's3://red');
  installation.add(domain.defaultRepositoryStream('red'), { type: 'OfANewerVersion', data: {} });
  expect([await found('red', 'local'), await found('blue', 'local'), await found('installation', 'ssh')]).toEqual(['s3://red', 's3://all', 's3://all']);
  installation.add(domain.defaultRepositoryStream('red'), { type: 'DefaultRepositoryRemoved', data: { project: 'red' } });
  expect(await found('red', 'ssh')).toBe('s3://all');
});

describe('setting up the default', () => {
  it('records nothing while the repository is away, then uses the same folder, and does so once', async () => {
    const installation = new Installation();
    installation.setDefault(undefined, 's3://all');
    installation.isAway = true;
    await expect(installation.setUp()).rejects.toThrow('It is away.');
    installation.isAway = false;
    const state = await installation.setUp();
    const id = `${CLUSTER_ID}-00000001`;
    expect(state).toMatchObject({ archiveId: id, hasHadSharedLogin: true, repositories: [{ id, schedule, defaultOf: 'installation' }] });
    expect(await installation.setUp()).toEqual(state);
    expect(installation.checks).toMatchObject([1, 2].map(() => ({ clusterId: id, login: { accessKeyId: 's3://all' }, mustExist: false })));
    expect(installation.stored.get(domain.repositoryLoginReference(CLUSTER_ID, id))).toBe('{"accessKeyId":"s3://all"}');
  });

  it('records nothing if the caller refuses it after the test', async () => {
    const installation = new Installation();
    const confirm = (): Promise<void> => Promise.reject(new Error(`refused after ${installation.checks.length} test`));
    await expect(domain.setUpPendingDefault(installation.ports, cluster, { ...installation.recording, confirm })).rejects.toThrow('refused after 1 test');
    expect(installation.streams.size).toBe(0);
  });

  it('gives superusers the installation’s login only if their deployment has named it', async () => {
    const installation = new Installation();
    installation.setDefault(undefined, 's3://all');
    const countFor = async (scope: 'project' | 'installation'): Promise<number> => {
      const risky = { ...clusterWith({ ...SCHEDULED, scope }), extensions: ['plsh'] };
      return (await domain.setUpPendingDefault(installation.ports, risky, installation.recording)).repositories.length;
    };
    expect([await countFor('project'), await countFor('installation')]).toEqual([0, 1]);
  });

  it('keeps the key and the backups of a cluster that has used the folder by hand', async () => {
    const installation = new Installation();
    installation.stored.set(domain.backupKeyReference(CLUSTER_ID), 'former key');
    installation.add(
      domain.backupsStream(CLUSTER_ID),
      { type: 'RepositoryConfigured', data: { repository: { id: 'by-hand', location: DEFAULT.location } } },
      { type: 'BackupTaken', data: { backup: backup(0, 'by-hand', { origin: 'manual' }) } },
    );
    expect(await installation.setUp()).toMatchObject({ repositories: [{ id: 'by-hand', schedule }], backups: [{ id: 'b0' }] });
    expect(installation.checks).toMatchObject([{ key: 'former key', login: {}, mustExist: true }]);
  });

  it('is pending only for a cluster that has asked for it, until a schedule is set or ended', () => {
    const ended = after(domain.NO_BACKUPS, [{ type: 'BackupScheduleChanged', data: { repository: { id: 'a', location: S3.location } } }]);
    expect([domain.NO_BACKUPS, configured(S3), ended].map((state) => domain.isDefaultPending(cluster, state))).toEqual([true, false, false]);
    const others = [clusterWith(), clusterWith({ outcome: 'declined' }), { ...cluster, status: 'deleted' as const }];
    expect(others.map((other) => domain.isDefaultPending(other, domain.NO_BACKUPS))).toEqual([false, false, false]);
  });

  it('need not be over before a backup is requested', () => {
    const subject = { cluster: { ...clusterWith({ ...SCHEDULED, kind: 's3' }), provider: 'ssh' }, backups: domain.NO_BACKUPS };
    const codes = ([undefined, 's3', 'borg'] as const).map((kind) => domain.repositoryRefusal(subject, kind)?.code);
    expect(codes).toEqual([undefined, undefined, 'no-repository']);
  });
});

describe('a default repository', () => {
  const days = (from: number, to: number, id: string): Backup[] => Array.from({ length: to - from + 1 }, (_, index) => backup(from + index, id));
  const expired = (state: ClusterBackups, backups: Backup[]): string[] => domain.expiredBackups({ ...state, backups }).map(({ id }) => id);

  it('in a folder has a schedule at support level 1, and keeps seven days', () => {
    expect(domain.decideRepository(cluster, domain.NO_BACKUPS, DEFAULT).accepted).toBe(true);
    expect(expired(configured(DEFAULT), days(0, 8, 'default'))).toEqual(['b0']);
  });

  it('is replaced by a repository of any kind that has a schedule, even of a less safe one', () => {
    const borg: Repository = { id: 'borg', location: { kind: 'borg', url: '/borg' }, schedule };
    const state = configured({ ...S3, defaultOf: 'project' }, borg);
    expect([domain.currentRepository(state)?.id, state.archiveId]).toEqual(['borg', 'borg']);
    expect(domain.currentRepository(configured({ ...S3, defaultOf: 'project' }, { id: 'by-hand', location: DEFAULT.location }))?.id).toBe('s3');
  });

  it('that was replaced is emptied by the backups of its successor', () => {
    expect(expired(configured(DEFAULT, S3), [backup(0, 'default'), ...days(1, 7, 's3')])).toEqual([]);
    expect(expired(configured(DEFAULT, S3), [backup(0, 'default'), ...days(1, 8, 's3')])).toEqual(['b0']);
  });

  it('that was replaced is in the recovery file only while it holds a manual backup', () => {
    const named = (origin: Backup['origin']): string[] =>
      domain.repositoriesToRecover({ ...configured(DEFAULT, S3), backups: [backup(0, 'default', { origin })] }).map(({ id }) => id);
    expect([named('scheduled'), named('manual')]).toEqual([['s3'], ['default', 's3']]);
  });
});

describe('scheduled work', () => {
  const work = { actor: domain.KEEPER, isFirst: false };
  const busyWith = (kind: string) => ({ ...existing(...servingCluster(), acceptedOperation('op', kind)), defaultBackups: SCHEDULED });

  it.each([
    ['delete-cluster', clusterWith(), work, 'required'],
    ['delete-cluster', cluster, { ...work, actor: 'alice' }, undefined],
    ['delete-cluster', busyWith('add-node'), work, undefined],
    ['back-up-cluster', cluster, work, 'required'],
    ['back-up-cluster', clusterWith({ outcome: 'inherited' }), work, 'required'],
    ['back-up-cluster', busyWith('add-node'), work, 'required'],
    ['back-up-cluster', busyWith('delete-cluster'), work, undefined],
    ['back-up-cluster', clusterWith(), work, undefined],
    ['add-node', cluster, work, undefined],
    ['add-node', cluster, { ...work, isFirst: true }, 'preferred'],
    ['fail-over-cluster', cluster, { ...work, isFirst: true }, undefined],
  ])('gives way to %s or not, case %#', (kind, subject, running, expected) => {
    expect(domain.mustGiveWay(subject, running, kind)).toBe(expected);
  });

  it('is the first until a scheduled backup has a proof', () => {
    const isFirst = (...backups: Backup[]): boolean => domain.isFirstBackupDue(cluster, { ...domain.NO_BACKUPS, backups });
    const { proof: _, ...unproven } = backup(0, 'default');
    expect([isFirst(), isFirst(unproven), isFirst(backup(0, 'default', { origin: 'manual' })), isFirst(backup(0, 'default'))]).toEqual([
      true,
      true,
      true,
      false,
    ]);
    expect(domain.isFirstBackupDue(clusterWith(), domain.NO_BACKUPS)).toBe(false);
  });
});

it.each([
  ['of an earlier version', undefined, [], 1],
  ['without a repository', { outcome: 'no-repository' }, [], 1],
  ['whose manual backups fail', undefined, ['backups'], 1],
  ['with a schedule', undefined, ['schedule'], 0],
  ['that has declined backups', { outcome: 'declined' }, [], 0],
  ['whose default cannot be set up, which is another alert,', SCHEDULED, ['backups'], 0],
] as const)('a cluster %s lacks backups or not', (_, defaultBackups, types, count) => {
  const subject = { cluster: clusterWith(defaultBackups), signals: types.map((type) => ({ type })) };
  expect(missingBackupsOf({ ...subject, expectsBackups: true })).toHaveLength(count);
  expect(missingBackupsOf(subject)).toEqual([]);
});

it('the machines’ own role counts as a shared login, however a repository gets it', () => {
  const [role, key] = [domain.loginTraitsOf({ machineRole: true }), domain.loginTraitsOf({ accessKeyId: 'id' })];
  const [bucket, other] = [
    { id: 's3', location: { kind: 's3', url: 's3://own' } },
    { id: 'borg', location: { kind: 'borg', url: '/borg' } },
  ] as const;
  const changed = (traits: object): ClusterBackups =>
    after(configured(bucket, other), [{ type: 'RepositoryLoginChanged', data: { repositoryId: 's3', ...traits } }]);
  const states = [configured({ ...bucket, ...key }), changed(key), configured({ ...bucket, ...role }, bucket), changed(role)];
  expect(states.map(({ hasHadSharedLogin }) => hasHadSharedLogin)).toEqual([undefined, undefined, true, true]);
  expect(changed(role).repositories).toEqual([{ ...bucket, hasMachineRole: true }, other]);
});
