// The tests as suites. A suite is what one run of jest takes: some files, with the settings that choose an engine, a version or a cell.
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { nodeProgram, root } from './run-limited.mjs';

const LIST_MS = 120_000;
const CELL_MS = 35_000;

/**
 * `first`: what `./holdfast test` runs. `usual`: every other test file once. `further`: the same files with other engines, versions and
 * cells. `last`: suites that take their servers from Debian unstable, whose versions can change at any time.
 */
export const TIERS = ['first', 'usual', 'further', 'last'];

/** The variant without the setting. It has the suite's plain name. */
const UNSET = Symbol('unset');

const CLOUD_SCENES = { setting: 'HOLDFAST_TEST_CLOUD_SCENE', usual: ['operations', 'losses', 'refusals'] };
const OWN_SERVER = { setting: 'HOLDFAST_TEST_SERVER', usual: [UNSET] };
const PEERS = { setting: 'HOLDFAST_TEST_ENGINES', usual: ['influxdb'], further: ['kafka', 'opensearch', 'cassandra', 'clickhouse'] };

/** Files that run once for each value of a setting. Without the setting, as when jest is run by hand, a file chooses by itself. */
const CHOICES = {
  'e2e/peers': PEERS,
  'e2e/ca-of-peers': PEERS,
  'e2e/peers-lost': { ...PEERS, further: ['kafka', 'opensearch', 'cassandra'] },
  'contract/peers-influxdb': { setting: 'HOLDFAST_TEST_ENGINES', usual: [UNSET] },
  'contract/peers-columnstore': { setting: 'HOLDFAST_TEST_ENGINES' },
  'machines/peers.ssh': PEERS,
  'clouds/hetzner.peers': PEERS,
  'machines/lost-servers.ssh': { setting: 'HOLDFAST_TEST_ENDPOINT', usual: ['address'], further: ['nodes'] },
  'clouds/cluster-access': { setting: 'HOLDFAST_TEST_CLOUD', usual: ['hetzner'], further: ['digitalocean', 'aws'] },
  'clouds/hetzner.cluster': CLOUD_SCENES,
  'clouds/digitalocean.cluster': CLOUD_SCENES,
  'clouds/aws.cluster': CLOUD_SCENES,
  'clouds/hetzner.cluster-upkeep': { setting: 'HOLDFAST_TEST_UPKEEP', usual: ['migration', 'restore', 'machines'] },
  'clouds/digitalocean.cluster-engines': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['redis-sharded', 'mariadb', 'mariadb-group'] },
  'clouds/server.containers': { setting: 'HOLDFAST_TEST_SYSTEM', usual: [UNSET], further: ['debian-13'] },
  'machines/release.ssh': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql'], further: ['mariadb', 'valkey'] },
  'machines/no-replica-matters.ssh': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql'], further: ['mariadb', 'valkey'] },
  'machines/soak.ssh': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql'], further: ['mariadb', 'valkey'] },
  'chaos/failover-faults': { setting: 'HOLDFAST_TEST_FAULTS', usual: ['servers'], further: ['machines'] },
  'contract/backups-postgresql': { setting: 'HOLDFAST_TEST_BACKUPS', usual: ['postgresql-18'], further: ['postgresql-15', 'timescaledb-17'] },
  'contract/backup-inspection': { setting: 'HOLDFAST_TEST_INSPECTION', usual: ['postgresql-18-btrfs', 'mariadb-10.11-ext4'], further: ['postgresql-16-ext4', 'timescaledb-17-xfs', 'mysql-9.7-btrfs'] },
  'contract/rows': { setting: 'HOLDFAST_TEST_ROWS', usual: ['postgresql-18', 'mariadb-10.11'], further: ['postgresql-15', 'mysql-9.7'] },
  'contract/rows-rights': { setting: 'HOLDFAST_TEST_ROWS', usual: ['postgresql-18', 'mariadb-10.11'], further: ['postgresql-14', 'mysql-9.7'] },
  'contract/engine-postgresql': { setting: 'HOLDFAST_TEST_POSTGRESQL', usual: ['18', '15'], further: ['17', '16', '14'] },
  'contract/engine-postgresql.variants': { setting: 'HOLDFAST_TEST_VARIANT', usual: ['timescaledb-17'] },
  'contract/engine-timescaledb': { setting: 'HOLDFAST_TEST_POSTGRESQL', usual: ['all'], further: ['all-18'] },
  'contract/major-upgrade-timescaledb': { setting: 'HOLDFAST_TEST_VARIANT', usual: ['packaged'] },
  'contract/engine-redis': { setting: 'HOLDFAST_TEST_REDIS', usual: ['valkey-9', 'redis-7'], further: ['valkey-8', 'redis-8'] },
  'contract/engine-redis.sharded': { setting: 'HOLDFAST_TEST_REDIS', usual: ['valkey-9'], further: ['redis-7', 'valkey-8', 'redis-8'] },
  'contract/load-collector': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql', 'mariadb'], further: ['postgresql-14', 'mysql'] },
  'contract/node-samples': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql'], further: ['valkey', 'mariadb', 'mysql'] },
  'contract/engine-mysql.mysql': { setting: 'HOLDFAST_TEST_MYSQL', usual: [UNSET], further: ['8.4', '8.0'] },
  'contract/engine-mysql.mariadb': { setting: 'HOLDFAST_TEST_MARIADB', usual: [UNSET], further: ['11.8'] },
  'contract/engine-groups': { setting: 'HOLDFAST_TEST_GROUPS', usual: ['mariadb', 'mysql'], further: ['mysql-8.4'] },
  'contract/backups-resumed': { setting: 'HOLDFAST_TEST_RESUMED', usual: ['postgresql', 'mariadb', 'valkey'], further: ['mysql'] },
  'contract/backups-redis': { setting: 'HOLDFAST_TEST_REDIS', usual: ['valkey-9'], further: ['redis-7', 'valkey-8', 'redis-8'] },
  'contract/migration-redis': { setting: 'HOLDFAST_TEST_MIGRATE_REDIS', usual: ['redis-7 valkey-9'], further: ['redis-7 valkey-8', 'valkey-9 valkey-9', 'redis-7 redis-8', 'valkey-8 valkey-8'] },
  'contract/backups-mysql': {
    setting: 'HOLDFAST_TEST_ENGINES',
    usual: ['mariadb'],
    further: ['mysql', 'mariadb-group', 'mysql-group', 'mysql-8.4', 'mysql-8.4-group', 'mysql-8.0', 'mariadb-11.8'],
  },
  'contract/backups-mysql-contents': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['mariadb', 'mysql'] },
  'contract/migration-mysql-contents': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['mariadb', 'mysql'] },
  'contract/private-network': {
    setting: 'HOLDFAST_TEST_ENGINES',
    usual: ['postgresql', 'valkey-sharded', 'mariadb'],
    further: ['valkey', 'valkey-migration', 'redis-sharded', 'mysql', 'mariadb-group', 'mysql-group'],
  },
  'contract/cdc-mysql': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['mariadb', 'mysql'] },
  'contract/major-upgrade-in-place': {
    setting: 'HOLDFAST_TEST_IN_PLACE',
    usual: ['postgresql-14-18', 'mariadb-10.11-11.8', 'valkey-8-9'],
    further: ['redis-7-8', 'mysql-8.0-8.4', 'mysql-8.4-9.7-offline', 'mariadb-10.11-11.8-rolling', 'mariadb-10.11-11.8-offline'],
  },
  'contract/pg-upgrade': { setting: 'HOLDFAST_TEST_IN_PLACE', usual: ['postgresql-15-18'], further: ['postgresql-14-15', 'timescaledb-17-17'] },
  'e2e/major-upgrade-in-place': { setting: 'HOLDFAST_TEST_IN_PLACE', usual: ['offline', 'shards'] },
  'contract/tuning': {
    setting: 'HOLDFAST_TEST_ENGINES',
    usual: ['postgresql-18', 'valkey-9', 'mariadb-10.11'],
    further: ['redis-7', 'mysql-8.4', 'mariadb-10.11-group', 'mysql-8.4-group'],
  },
  'e2e/databases': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql', 'mariadb'], further: ['mysql'] },
  'contract/findings-postgresql': { setting: 'HOLDFAST_TEST_BACKUPS', usual: ['postgresql-18'], further: ['postgresql-14', 'timescaledb-17'] },
  'contract/findings-mysql': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['mariadb-10.11', 'mysql-8.4'], further: ['mariadb-11.8', 'mysql-9.7'] },
  'contract/findings-redis': { setting: 'HOLDFAST_TEST_REDIS', usual: ['valkey-9'], further: ['redis-7'] },
  'e2e/sql-console': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql', 'mariadb'], further: ['mysql'] },
  'contract/parameters-mysql': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['mariadb', 'mysql'] },
  'contract/replica-lag': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql', 'valkey', 'mariadb'], further: ['galera', 'group-replication', 'mysql'] },
  'contract/postgresql-extensions': { setting: 'HOLDFAST_TEST_BACKUPS', usual: ['postgresql-15', 'postgresql-18'], further: ['postgresql-17'] },
  'contract/change-capture-postgresql': { setting: 'HOLDFAST_TEST_BACKUPS', usual: ['postgresql-18'], further: ['postgresql-17', 'postgresql-14'] },
  'contract/postgresql-defaults': { setting: 'HOLDFAST_TEST_BACKUPS', usual: ['postgresql-18'], further: ['postgresql-14', 'timescaledb-17'] },
  'contract/live-upgrade-mysql': { setting: 'HOLDFAST_TEST_UPGRADE', usual: ['mariadb-10.11-11.8'], further: ['mysql-8.0-8.4', 'mysql-8.4-9.7'] },
  'contract/live-upgrade-redis': { setting: 'HOLDFAST_TEST_UPGRADE', usual: ['valkey-8-9'], further: ['redis-7-8'] },
  'contract/migration-mysql': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['mariadb'], further: ['mysql'] },
  'contract/major-upgrade-postgresql': { setting: 'HOLDFAST_TEST_UPGRADE', usual: ['14-18'], further: ['15-15', '18-18'] },
  'contract/statement-planner': { setting: 'HOLDFAST_TEST_PLANNER', usual: ['postgresql-14', 'mariadb-10.11'], further: ['mysql-8.4'] },
  'e2e/rehearsal': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql'], further: ['valkey-sharded', 'mariadb'] },
  'e2e/schema-change': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql'], further: ['mariadb', 'mysql'] },
  'contract/migration-postgresql': { setting: 'HOLDFAST_TEST_MIGRATION', usual: ['14-postgresql-18'], further: ['16-timescaledb-17'] },
  'contract/repositories': { setting: 'HOLDFAST_TEST_REPOSITORY', usual: ['local', 's3'], further: ['borg-ssh', 'local-ssh', 'borg', 's3-garage'] },
  'contract/power-cut': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql'], further: ['mysql'] },
  'machines/machine.ssh': { setting: 'HOLDFAST_TEST_SYSTEM', usual: [UNSET], further: ['debian-13'], last: ['like-ubuntu'] },
  'machines/cluster.docker': {
    setting: 'HOLDFAST_TEST_ENGINES',
    usual: ['postgresql'],
    further: ['valkey', 'redis', 'mariadb', 'valkey-sharded', 'mariadb-group', 'redis-sharded', 'timescaledb', 'postgresql-17', 'mariadb-11.8'],
    last: ['mysql', 'mysql-group'],
  },
  'contract/archive-million': { setting: 'HOLDFAST_TEST_ENGINES', further: ['postgresql'] },
  'e2e/resize-cluster': { setting: 'HOLDFAST_TEST_RESIZE', usual: ['postgresql'], further: ['valkey shards', 'group'] },
  'e2e/filling-disk-engines': { setting: 'HOLDFAST_TEST_ENGINES', further: ['mariadb valkey', 'mysql'] },
  'e2e/backup-faults': { setting: 'HOLDFAST_TEST_BACKUP_FAULTS', usual: ['mixed'], further: ['outage'] },
  'e2e/every-engine': { setting: 'HOLDFAST_TEST_ENGINES', first: ['postgresql'], further: ['postgresql 14'] },
  'e2e/major-upgrade': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql'], further: ['redis', 'mariadb'] },
  'e2e/borrowed-servers': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['valkey'], further: ['mariadb', 'mysql', 'mariadb-group', 'mysql-group'] },
  'machines/borrowed-servers.ssh': { setting: 'HOLDFAST_TEST_VARIANT', usual: ['restore'], further: ['upgrade'] },
  'e2e/major-upgrade-faults': { setting: 'HOLDFAST_TEST_UPGRADE_FAULTS', usual: ['serving'], further: ['standby'] },
  'e2e/migration': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql'], further: ['mariadb', 'valkey', 'mysql'] },
  'e2e/migration-faults': { setting: 'HOLDFAST_TEST_MIGRATION_FAULTS', usual: ['network'], further: ['disks'] },
  'e2e/multi-primary-cluster': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['mariadb'], further: ['mysql'] },
  'e2e/rows': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql'], further: ['mariadb'] },
  'e2e/inspect-backup': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql'], further: ['mariadb'] },
  'e2e/failover-report': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql', 'mariadb'], further: ['mysql', 'mariadb 11.8'] },
  'e2e/resync-cluster': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql'], further: ['valkey', 'mariadb', 'mysql', 'redis'] },
  'e2e/groups-and-shards': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['valkey', 'mariadb'], further: ['mysql'] },
  'e2e/restore-in-place': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql'], further: ['valkey', 'mariadb', 'mariadb-group'] },
  'e2e/rolling-change': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql', 'valkey-sharded', 'mariadb-group'] },
  'e2e/five-members': { setting: 'HOLDFAST_TEST_ENGINES', further: ['mariadb', 'mysql'] },
  'e2e/rotate-ca': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql'], further: ['mariadb', 'valkey', 'valkey-sharded', 'mariadb-group', 'mysql-group'] },
  'e2e/rotate-passwords': {
    setting: 'HOLDFAST_TEST_ENGINES',
    usual: ['postgresql'],
    further: ['mariadb', 'mysql', 'valkey', 'valkey-sharded', 'mariadb-group', 'mysql-group'],
  },
  'e2e/standby': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql'], further: ['valkey', 'mariadb', 'mysql'] },
  'e2e/rotate-credentials': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql'], further: ['valkey-sharded', 'mariadb-group'] },
  'e2e/upgrade': { setting: 'HOLDFAST_TEST_UPGRADE_FROM', usual: ['0c016c71', 'b7a1cc57', '738a419b'] },
  'e2e/unknown-machines': { setting: 'HOLDFAST_TEST_ENGINES', usual: ['postgresql'], further: ['mariadb', 'mysql', 'valkey'] },
  'e2e/sharded-cluster': { setting: 'HOLDFAST_TEST_SHARDS', usual: ['valkey-9'], further: ['valkey-8', 'redis-8', 'redis-7'] },
  'journey/postgresql': { ...OWN_SERVER, further: ['postgresql-16', 'timescaledb-17'] },
  'journey/mysql': { ...OWN_SERVER, further: ['mysql-8.4', 'mariadb-11.8'] },
  'journey/valkey': { ...OWN_SERVER, further: ['redis-8'] },
  'journey/influxdb': OWN_SERVER,
  'journey/shards': { ...OWN_SERVER, further: ['valkey-9'] },
};

/** Variants for servers that are built outside the project. They exist only while the variable names one. */
const BY_HAND = {
  HOLDFAST_KEYDB: { 'contract/engine-redis': 'keydb-6', 'contract/backups-redis': 'keydb-6', 'e2e/every-engine': 'keydb', 'journey/valkey': 'keydb-6' },
  HOLDFAST_INFLUXDB: { 'contract/peers-influxdb': 'influxdb-2' },
  HOLDFAST_COLUMNSTORE: { 'contract/peers-columnstore': UNSET, 'e2e/peers': 'columnstore', 'machines/peers.ssh': 'columnstore',
    'e2e/ca-of-peers': 'columnstore', 'clouds/hetzner.peers': 'columnstore', 'journey/influxdb': 'columnstore-10.11' },
  HOLDFAST_HYDRA: { 'contract/engine-postgresql.variants': 'hydra-16', 'contract/backups-postgresql': 'hydra-16', 'e2e/every-engine': 'hydra',
    'journey/postgresql': 'hydra-16' },
  HOLDFAST_TIMESCALEDB: { 'contract/engine-postgresql.variants': 'timescaledb-17-tsl', 'contract/major-upgrade-timescaledb': 'built',
    'e2e/major-upgrade-in-place': 'timescaledb' },
};

/** What else `./holdfast test` runs. Keep it short: the goal is ten minutes on two cores, with the installation. */
const FIRST = ['check', 'unit', 'workflow/histories', 'contract/api.accept', 'contract/event-store-postgres', 'e2e/failover-and-restore'];
/** Tests of the checks and of the runner itself. They start compilers and linters, so they are not part of `unit`. */
export const TOOLING_TESTS = ['compatibility', 'import-rules', 'lint-rules', 'script-checks', 'test-gate', 'test-runner'].map((name) => `test/${name}.test.ts`);
/** Each file is a suite, except that contract files with the same prefix, such as `api.…`, form one. Those of engines and three of the API stay separate. */
const FOLDERS = {
  simulation: ['test/simulation', /^(.+)\.test\.ts$/],
  workflow: ['test/workflow', /^(.+)\.test\.ts$/],
  contract: ['test/contracts', /^(?:.+\/)?(engine-.+|api\.(?:accept|projects|any-input)|[^.]+)(?:\..*)?\.test\.ts$/],
  machines: ['test/machines', /^(.+)\.test\.ts$/],
  // With its folders: hetzner/driver.test.ts is the suite clouds/hetzner.driver.
  clouds: ['test/clouds', /^(.+)\.test\.ts$/],
  model: ['test/model', /^(.+)\.model\.test\.ts$/],
  e2e: ['test/e2e', /^(.+)\.e2e\.test\.ts$/],
  browser: ['test/browser', /^(.+)\.browser\.test\.ts$/],
  chaos: ['test/chaos', /^(.+)\.chaos\.test\.ts$/],
};
export const PARTS = ['check', 'unit', ...Object.keys(FOLDERS), 'journey'];
/** The rows of test/journeys/table.ts, with the minutes that each is expected to take until test/durations.json has it. */
const JOURNEYS = {
  ...{ postgresql: 40, mysql: 40, galera: 45, 'group-replication': 35, valkey: 35, shards: 45 },
  ...{ influxdb: 15, kafka: 30, opensearch: 35, clickhouse: 35, cassandra: 45, ssh: 45, cloud: 45 },
};
/** Likewise for all files of the simulation together. */
const SIMULATION_MS = 10 * 60_000;
const USES_DOCKER = /^machines\/|^clouds\/.*(?:cluster|containers|peers|provider|selftest)|^journey\/(?:ssh|cloud)$/;

/**
 * @typedef {{ name: string, part: string, tier: string, files: string[], env: Record<string, string>, lanes: number, uses: string[], expectedMs?: number }} Suite
 * `lanes`: how many of the runner's parallel slots the suite occupies. `uses`: resources that it needs exclusively.
 */

/** @returns {Suite[]} the suites derived from file names; the cells of test/chaos are added by the caller, see listCellSuites */
export const fileSuites = (env = process.env) => [
  suite('check'),
  suite('unit'),
  suite('unit/tooling', { files: TOOLING_TESTS }),
  ...Object.entries(FOLDERS).flatMap(([part, [folder, pattern]]) => {
    const files = new Map();
    for (const file of readdirSync(join(root, folder), { recursive: ['clouds', 'contract', 'simulation'].includes(part) }).filter((each) => pattern.test(each)).sort()) {
      const name = `${part}/${pattern.exec(file)[1].replaceAll('/', '.')}`;
      files.set(name, [...(files.get(name) ?? []), file]);
    }
    const share = part === 'simulation' ? { expectedMs: SIMULATION_MS / files.size } : {};
    return [...files].flatMap(([name, names]) =>
      chosen(name, env).map((changes) => suite(name, { files: names.map((file) => `${folder}/${file}`), ...share, ...changes })),
    );
  }),
  ...Object.entries(JOURNEYS).flatMap(([name, minutes]) =>
    chosen(`journey/${name}`, env).map((variant) =>
      suite(`journey/${name}`, {
        ...variant,
        files: ['test/journeys/cluster.journey.test.ts'],
        env: { ...variant.env, HOLDFAST_TEST_JOURNEY: name },
        expectedMs: minutes * 60_000,
      }),
    ),
  ),
];

/** The suites of someone who has every server that is built outside the project. */
export const suitesWithAllServers = () => fileSuites(Object.fromEntries(Object.keys(BY_HAND).map((variable) => [variable, 'a server'])));

const suite = (name, { choice, ...changes } = {}) => {
  const part = name.split('/')[0];
  return {
    name: choice === undefined ? name : `${name} ${choice}`,
    part,
    tier: FIRST.includes(name) ? 'first' : 'usual',
    files: [],
    env: {},
    lanes: 1,
    // Each Docker changes the same packet filter when it starts.
    uses: USES_DOCKER.test(name) ? ['docker'] : [],
    ...changes,
  };
};

/** Returns one variant per value of the file's setting, or a single variant if the user has set it. */
const chosen = (name, env) => {
  const choices = CHOICES[name];
  if (choices === undefined || env[choices.setting] !== undefined) return [{}];
  const byHand = Object.entries(BY_HAND).flatMap(([variable, variants]) => (env[variable] ? (variants[name] ?? []) : []));
  const all = { ...choices, further: [...(choices.further ?? []), ...byHand] };
  return TIERS.flatMap((tier) => (all[tier] ?? []).map((choice) => (choice === UNSET ? { tier } : { choice, tier, env: { [choices.setting]: choice } })));
};

/** Derives the suites of the cells of test/chaos from the plans of operations. Throws if the sources cannot be loaded. */
export const listCellSuites = () => {
  const argv = ['--conditions=holdfast-source', '--import', 'tsx', 'test/chaos/list-groups.ts'];
  const lines = execFileSync(nodeProgram(), argv, { cwd: root, encoding: 'utf8', timeout: LIST_MS }).split('\n');
  return lines.filter((line) => line.startsWith('{')).map((line) => cellSuite(JSON.parse(line)));
};

const cellSuite = ({ file, cells, count }) => {
  const isElsewhere = cells.includes('/ssh/');
  return suite(`chaos/${file}`, {
    ...{ choice: cells, tier: 'further', files: [`test/chaos/${file}.chaos.test.ts`], env: { HOLDFAST_CHAOS: cells }, uses: isElsewhere ? ['docker'] : [] },
    expectedMs: (count + 2) * CELL_MS * (isElsewhere ? 3 : 1),
  });
};
