import { DEFAULT_SCHEDULE, NO_BACKUPS, type DeployClusterInput, type Repository } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { describe, expect, it } from '@jest/globals';
import { existing, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import { compareCluster, type ClusterComparison } from './compare-cluster.js';
import type { Consent, WantedRepository } from './document.js';

const DEFAULT: Repository = { id: 'd', location: { kind: 'local', url: '/backups' }, schedule: DEFAULT_SCHEDULE, defaultOf: 'installation', keepsDays: true };
const BORG: Repository = { id: 'b', location: { kind: 'borg', url: '/borg' }, schedule: DEFAULT_SCHEDULE };
const UNSCHEDULED: Repository = { id: 's', location: { kind: 's3', url: 's3://company/shop' } };
const LOGIN = { accessKeyId: { env: 'KEY_ID' }, secretAccessKey: { file: './key' } };
const BORG_OFF = { ...BORG.location, every: 0 };

const compare = (has: Repository[], wanted: WantedRepository[], allow: Consent[] = [], shape: Partial<DeployClusterInput> = {}): Promise<ClusterComparison> =>
  compareCluster(
    { name: 'orders', backups: { repositories: wanted } },
    { cluster: existing(...servingCluster(shape)), backups: { ...NO_BACKUPS, repositories: has } },
    { allow, now: new Date(), defaultFolder: '/backups', defaultRepository: { scope: 'installation', location: DEFAULT.location } },
    () => Promise.reject(new Error('No change of a repository is an operation.')),
  );
const keysOf = ({ changes }: ClusterComparison): string[] => changes.map(({ key }) => key);

describe('ending the last schedule', () => {
  it.each<[string, Repository[], WantedRepository[]]>([
    ['by a new repository that retires the default', [DEFAULT], [BORG_OFF]],
    ['of the default', [DEFAULT], [{ kind: 'default', every: 0 }]],
    ['beside a repository that has none', [BORG, UNSCHEDULED], [BORG_OFF]],
  ])('%s needs consent, and the plan says why', async (_, has, wanted) => {
    const why = expect.stringContaining('no scheduled backups and no point-in-time recovery');
    expect((await compare(has, wanted)).refusals).toMatchObject([{ field: 'backups.repositories.0.every', consent: 'data-loss', detail: why }]);
    expect((await compare(has, wanted, ['data-loss'])).changes.at(-1)?.warnings).toEqual([{ danger: why }]);
  });

  it('names no point-in-time recovery if the engine has none', async () => {
    const { refusals } = await compare([BORG], [BORG_OFF], [], { engine: 'valkey', version: specOf('valkey').versions[0] });
    expect(refusals).toMatchObject([{ detail: expect.stringContaining('no scheduled backups, so') }]);
  });

  it('needs none if another schedule stays, or begins', async () => {
    expect(keysOf(await compare([DEFAULT], [BORG_OFF, { kind: 'default' }]))).toEqual(['repository:borg', 'repository:default', 'schedule:borg']);
    expect(keysOf(await compare([BORG, UNSCHEDULED], [BORG_OFF, { kind: 's3', every: 86_400_000 }]))).toEqual(['schedule:s3', 'schedule:borg']);
  });
});

it('new options at the same place neither start a schedule nor retire the default', async () => {
  const { changes } = await compare([DEFAULT, UNSCHEDULED], [{ kind: 's3', region: 'eu-west-1', login: LOGIN, every: 0 }]);
  expect(changes).toMatchObject([{ key: 'repository:s3', warnings: [expect.stringContaining('KEY_ID')] }]);
});

describe('the plan of a repository', () => {
  const planOf = async (wanted: Partial<WantedRepository>): Promise<string[]> =>
    (await compare([], [{ ...UNSCHEDULED.location, ...wanted }])).changes.flatMap(({ summary, warnings = [] }) => [summary, ...warnings]);

  it('names the hosts, the role and where the secrets come from', async () => {
    const login = { ...LOGIN, roleArn: 'arn:aws:iam::1:role/r', stsEndpoint: 'https://sts.example.com', externalId: 'not-shown' };
    expect(await planOf({ endpoint: 'https://s3.example.com', login })).toEqual([
      'Back up to s3://company/shop at https://s3.example.com.',
      'The login for https://s3.example.com has accessKeyId from the variable KEY_ID, secretAccessKey from the file ./key, ' +
        'roleArn arn:aws:iam::1:role/r, stsEndpoint https://sts.example.com.',
    ]);
  });

  it('names the machines’ own role, and no login where there is none', async () => {
    expect(await planOf({ login: { machineRole: true } })).toEqual([
      'Back up to s3://company/shop.',
      'The login for s3://company/shop has the machines’ own role.',
    ]);
    expect(await planOf(BORG.location)).toEqual(['Back up to /borg.']);
  });
});
