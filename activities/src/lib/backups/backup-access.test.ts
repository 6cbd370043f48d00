import { backupsStream, clusterStream, DEFAULT_SCHEDULE, type Backup, type RecordedFact, type StateFold } from '@holdfast/domain';
import { CLUSTER_ID, requestedCluster, succeeded } from '../../../../domain/src/cluster/cluster.test-support.js';
import { ArchivedLog } from './archived-log.js';
import { BackupAccess, type BackupPorts } from './backup-access.js';

const time = (day: number): string => new Date(Date.UTC(2027, 0, 1 + day)).toISOString();
const backup = (day: number, changes: Partial<Backup> = {}): Backup => ({
  ...{ id: `b${day}`, repositoryId: 's3', origin: 'scheduled', startedAt: time(day), durationMs: 1, shape: { version: '18', mode: 'single', nodes: 1, supportLevel: 1 } },
  parts: [{ objects: [], isIncremental: false, consistentAt: time(day), dataBytes: 1, details: {} }],
  ...changes,
});

it.each([['this', { operationId: 'op-deploy' }], ['an earlier', {}]])('a stuck restore of %s version holds only its backup and the parents, until it ends', async (_, named) => {
  const target: object[] = requestedCluster();
  const streams: Record<string, object[]> = {
    [clusterStream(CLUSTER_ID)]: target,
    [backupsStream('source')]: [
      { type: 'RepositoryConfigured', data: { repository: { id: 's3', location: { kind: 's3' }, schedule: DEFAULT_SCHEDULE } } },
      ...Array.from({ length: 12 }, (__, day) => ({ type: 'BackupTaken', data: { backup: backup(day, day === 2 ? { parentId: 'b1' } : {}) } })),
      { type: 'RestoreStarted', data: { backupId: 'b2', targetId: CLUSTER_ID, ...named } },
    ],
  };
  const store = {
    readState: <S>(stream: string, { evolve, initial }: StateFold<S>) => ({ state: (streams[stream] as RecordedFact[]).reduce(evolve, initial) }),
    append: (stream: string, __: unknown, facts: object[]) => streams[stream]?.push(...facts),
  };
  const access = new BackupAccess({ store, clock: { now: () => new Date(time(12)) } } as unknown as BackupPorts, 'source', { actor: 'test', correlationId: 'test' });
  const expired = async (): Promise<string[]> => (await access.expire().then(() => access.read())).toPurge.map(({ backupId }) => backupId);
  expect(await expired()).toEqual(['b0', 'b3']);
  target.push({ type: 'ClusterDeployed', data: {} }, succeeded('op-deploy', 'deploy-cluster'));
  expect(await expired()).toEqual(['b0', 'b3', 'b1', 'b2']);
});

describe('the archived log of several eras', () => {
  // A driver whose objects are named by their day.
  const dayOf = (name = ''): string => time(Number(name.slice('log/'.length)));
  const archived = new ArchivedLog(
    { restorableUntil: (_, names) => dayOf(names.at(-1)), obsolete: ([{ consistentAt }], names) => names.filter((name) => dayOf(name) < consistentAt) },
    ['log/1', 'log/4', 'log/era-1/5', 'log/era-1/7', 'log/era-2/9'],
  );
  it('continues a backup only within its era, and not past the swap', () => {
    expect([backup(0), backup(6, { era: 1 })].map((each) => archived.restorableUntil(each, { swaps: [{ at: time(3), replacedIds: [] }] }))).toEqual([time(3), time(7)]);
  });
  it('loses an era with its last backup, and keeps one that has no backup yet', () => {
    expect(archived.obsolete([backup(2), backup(6, { era: 1 })])).toEqual(['log/1', 'log/era-1/5']);
    expect(archived.obsolete([backup(6, { era: 1 })])).toEqual(['log/1', 'log/4', 'log/era-1/5']);
    expect(archived.obsolete([])).toEqual([]);
  });
  it('leaves out names that a repository would refuse to remove, with all others of the call', () => {
    const names = ['log/1', `log/${'1'.repeat(200)}`, 'log/my notes.txt', 'log/.DS_Store', 'log/'];
    const foreign = new ArchivedLog({ restorableUntil: () => '', obsolete: (_, all) => all }, names);
    for (const kept of [backup(2), backup(6, { era: 1 })]) expect(foreign.obsolete([kept])).toEqual(['log/1']);
  });
});
