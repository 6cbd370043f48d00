// What CI chooses for a change, and the check that no test is left out.
import { beforeAll, describe, expect, it } from '@jest/globals';
import { join } from 'node:path';
import { repository } from './tidy/repository-files.js';

const MINUTE = 60_000;
const MODULES = ['durations', 'engine-budget', 'order', 'run-suites', 'schedule-faults', 'suites', 'working-tree'];

let runner: ReturnType<typeof JSON.parse>;
let suites: { name: string; tier: string; files: string[] }[];
let files: string[];

beforeAll(async () => {
  runner = Object.assign({}, ...(await Promise.all(MODULES.map((name) => import(join(repository, `scripts/lib/${name}.mjs`))))));
  const seconds = runner.readJson(join(repository, runner.COMMITTED));
  suites = runner.fileSuites({}).map((suite: object) => runner.withDuration(suite, seconds));
  files = runner.projectFiles();
});

const run = (paths: string[], turn = 0): { name: string; reason: string }[] => runner.predictRun(runner.inOrder(suites, { paths, turn }), runner.CI);
const chosenFor = (paths: string[], turn = 0) => run(paths, turn).flatMap(({ name, reason }) => (reason === 'changed' ? [name] : []));
const suite = (name: string, changes: object) => ({ name, part: 'e2e', tier: 'usual', files: [], env: {}, lanes: 1, uses: [], ...changes });

describe('CI', () => {
  it('runs the first tier, the soak test and Go’s checks, the guards of the change, and then the rotation', () => {
    const chosen = run(['engines/src/redis/migration/links.ts']);
    expect([...new Set(chosen.map(({ reason }) => reason))]).toEqual(['first', 'always', 'changed', 'rotation']);
    const always = chosen.filter(({ reason }) => reason === 'always').map(({ name }) => name);
    expect(always.sort()).toEqual(['contract/terraform-provider', 'machines/soak.ssh postgresql']);
  });

  it.each([0, 1, 17, 400])('tests a change to the migration of MySQL on real MySQL and MariaDB, in turn %i', (turn) => {
    const wanted = ['contract/migration-mysql mysql', 'e2e/migration mysql', 'contract/migration-mysql mariadb', 'e2e/migration mariadb'];
    expect(chosenFor(['engines/src/mysql/migration/applier.ts'], turn)).toEqual(expect.arrayContaining(wanted));
  });

  it('tests an engine of peers only when it changed, for ten minutes, and always by its contract', () => {
    const isKafka = (each: object) => runner.peersEngineOf(each) === 'kafka';
    const chosen = (path: string, turn: number): { name: string; expectedMs: number }[] =>
      runner.withinEngineBudgets(runner.inOrder(suites, { paths: [path], turn }), turn).filter(isKafka);
    const turns = suites.filter(isKafka).map((_, turn) => chosen('engines/src/kafka/driver.ts', turn));
    expect(chosen('engines/src/opensearch/driver.ts', 0)).toEqual([]);
    for (const turn of turns) expect(turn.reduce((sum, { expectedMs }) => sum + expectedMs, 0)).toBeLessThanOrEqual(10 * MINUTE);
    expect(turns.length).toBeGreaterThan(1);
    for (const turn of turns) expect(turn.map(({ name }) => name)).toContain('contract/peers-kafka');
  });

  it.each([
    ['activities/src/machine.activities.ts', []],
    ['activities/src/backup.activities.ts', []],
    ['infra/src/providers/ssh/ssh-provider.adapter.ts', []],
    ['infra/src/providers/hetzner/servers.ts', []],
    ['test/clouds/server/router.ts', []],
    ['engines/src/clickhouse/peers.ts', ['clickhouse']],
    ['test/peers/opensearch/client.ts', ['opensearch']],
    ['activities/src/peers.activities.ts', ['influxdb', 'kafka']],
  ])('tests, for a change of %s, these engines of peers: %j', (path, engines) => {
    const chosen: object[] = runner.withinEngineBudgets(runner.inOrder(suites, { paths: [path] }), 0);
    expect([...new Set(chosen.flatMap((each) => runner.peersEngineOf(each) ?? []))].sort()).toEqual(engines);
  });

  it('counts the suite of data in a bucket as one of ClickHouse', () => {
    const reasonFor = (path: string): unknown =>
      runner.withinEngineBudgets(runner.inOrder(suites, { paths: [path] }), 0).find(({ name }: { name: string }) => name === 'e2e/data-bucket')?.reason;
    expect(['README.md', 'domain/src/cluster/data-bucket.ts'].map(reasonFor)).toEqual([undefined, 'changed']);
  });

  it('gives each changed folder its first suite before any gets its second', () => {
    const paths = ['services/dashboard/src/main.tsx', 'infra/src/audit/seal.ts', 'deploy/container.sh'];
    const chosen = runner.inOrder(suites, { paths }).flatMap(({ name, reason }: Record<string, string>) => (reason === 'changed' ? [name] : []));
    expect(chosen.slice(0, 3).sort()).toEqual(['browser/screens', 'contract/audit', 'machines/compose']);
  });

  it('runs the suites that load a changed file of the tests', () => {
    expect(chosenFor(['test/contracts/engine-galera.specifics.ts'])).toContain('contract/engine-groups mariadb');
    expect(chosenFor(['docs/how-to/back-up-and-restore.md', 'infra/src/networks/networks.test.ts'])).toEqual([]);
  });

  it('moves on in the rotation with each commit', () => {
    const leading = (turn: number) => run([], turn).find(({ reason }) => reason === 'rotation')?.name;
    expect(leading(3)).toBe(leading(3));
    expect(new Set([0, 1, 2, 3, 4].map(leading)).size).toBe(5);
  });

  it('expects a suite that was never measured to be slow', () => {
    const seconds = { 'e2e/known a': 10, 'e2e/known b': 20 };
    const expected = ['e2e/known a', 'e2e/known c', 'e2e/new'].map((name) => runner.withDuration({ name }, seconds).expectedMs);
    expect(expected).toEqual([10_000, 30_000, 10 * MINUTE]);
  });
});

describe('the check of the schedule', () => {
  const faults = (changes: object): string[] => runner.scheduleFaults({ suites, files, ...changes });

  it('finds a suite and a group of cells that are too long for CI', () => {
    const long = [suite('browser/long', { expectedMs: 45 * MINUTE }), suite('chaos/long a/b', { expectedMs: 45 * MINUTE, isCells: true })];
    expect(faults({ suites: [...suites, ...long] })).toEqual(long.map(({ name }) => expect.stringContaining(`CI never chooses ${name}`)));
  });

  it('finds a suite that no change chooses', () => {
    expect(faults({ suites: [...suites, suite('e2e/forgotten', { expectedMs: MINUTE })] })).toEqual([expect.stringContaining('choose e2e/forgotten')]);
  });

  it('finds a test file in no suite, and source that no suite guards', () => {
    expect(faults({ files: [...files, 'test/e2e/misnamed.test.ts', 'services/new/src/main.ts'] })).toEqual([
      expect.stringContaining('test/e2e/misnamed.test.ts is in no suite'),
      expect.stringContaining('No suite guards services/new/src/main.ts'),
    ]);
  });

  it('finds a row for files and suites that are gone', () => {
    const gone = faults({ files: files.filter((file) => !file.startsWith('deploy/')), suites: suites.filter(({ name }) => name !== 'model/leases') });
    expect(gone).toEqual(expect.arrayContaining([expect.stringContaining('a row for deploy/'), expect.stringContaining('names model/leases')]));
  });
});
