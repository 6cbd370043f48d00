import { chmodSync, existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Machine } from '@holdfast/domain';
import { POSTGRESQL_LAG, type PostgresqlEngine } from '@holdfast/engines/postgresql';
import { LocalProvider } from '@holdfast/infra/providers/local';
import { LOCAL_SOFTWARE } from '@holdfast/engines/programs';
import { findSoftware, unprivilegedUser } from '@holdfast/infra/toolchain';
import { ask } from './engine-postgresql.context.js';
import { copies } from './engine-postgresql.copies.js';
import { divergedPrimaries } from './engine-postgresql.diverged.js';
import { postgresqlHarness } from './engine-postgresql.harness.js';
import { keptSessions } from './engine-postgresql.sessions.js';
import { postgresqlSpecifics } from './engine-postgresql.specifics.js';
import { replicatedEngineContract } from '../engine.contract.js';
import { successors } from '../engine.contract-successors.js';
import { standbyContract } from '../standby.contract.js';
import type { EngineHarness } from '../engine.harness.js';

const repository = dirname(fileURLToPath(new URL('../../../../package.json', import.meta.url)));
const toolsDirectory = process.env['HOLDFAST_TOOLS'] ?? join(repository, '.holdfast', 'tools');

/** Which majors to run, such as `14,16`, or `all`. Default: the newest. `./holdfast test --all` runs each by itself. */
const wanted = process.env['HOLDFAST_TEST_POSTGRESQL'];
const MAJORS = wanted === 'all' ? ['18', '17', '16', '15', '14'] : (wanted?.split(',') ?? ['18']);
const MACHINE = { clusterId: 'contract', cpuCount: 1, memoryBytes: 64 * 1024 * 1024, diskBytes: 1024 ** 3 };

const localProvider = (rootDirectory: string): LocalProvider => {
  const runAs = unprivilegedUser();
  return new LocalProvider({ rootDirectory, toolsDirectory, software: LOCAL_SOFTWARE, ...(runAs ? { runAs } : {}) });
};

/** Servers on machines of the local provider, in a directory of their own. */
const onLocalMachines = async (version: string): Promise<EngineHarness> => {
  const parent = mkdtempSync(join(tmpdir(), 'holdfast-engine-'));
  chmodSync(parent, 0o755);
  const provider = localProvider(join(parent, 'local'));
  const created = new Set<string>();
  const createMachine = (name: string, port: number): Promise<Machine> => {
    created.add(name);
    return provider.create({ ...MACHINE, machineId: name, name, ports: [port] });
  };
  const destroy = async (): Promise<void> => {
    await Promise.all([...created].map((name) => provider.destroy(name)));
    rmSync(parent, { recursive: true, force: true });
  };
  // npm's builds of 14 and 15 have no pg_rewind, so what has diverged is copied.
  const { binDirectory } = await findSoftware('postgresql', version, toolsDirectory);
  return postgresqlHarness(version, createMachine, destroy, existsSync(join(binDirectory, 'pg_rewind')));
};

const available = await localProvider(tmpdir()).softwareVersions('postgresql');
const versions = MAJORS.filter((major) => available.includes(major));

it('has a PostgreSQL to run on, in every major that was asked for by name', () => {
  expect(versions).not.toEqual([]);
  if (wanted !== undefined) expect(versions).toEqual(MAJORS);
});

for (const version of versions) {
  replicatedEngineContract(`PostgreSQL ${version}`, () => onLocalMachines(version));
  postgresqlSpecifics(`PostgreSQL ${version}`, () => onLocalMachines(version));
  copies(`PostgreSQL ${version}`, () => onLocalMachines(version));
  keptSessions(`PostgreSQL ${version}`, () => onLocalMachines(version));
  divergedPrimaries(`PostgreSQL ${version}`, () => onLocalMachines(version));
  successors(`PostgreSQL ${version}`, () => onLocalMachines(version), (node) => ask(node, 'select pg_switch_wal()'));
  describe(`a standby of PostgreSQL ${version}`, () => {
    const withStandby = (harness: EngineHarness) => ({ ...harness, standby: (harness.engine as PostgresqlEngine).standby, lag: POSTGRESQL_LAG });
    standbyContract(() => onLocalMachines(version).then(withStandby), { canDelay: true });
  });
}
