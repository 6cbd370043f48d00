// Local machines move to a newer PostgreSQL from conda-forge, in a tools folder of their own. Needs a conda client.
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { runningVersionOf } from '@holdfast/activities';
import { NOTHING_PENDING, type EngineNode } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { LOCAL_SOFTWARE } from '@holdfast/engines/programs';
import { LocalProvider } from '@holdfast/infra/providers/local';
import { offeredByConda, unprivilegedUser } from '@holdfast/infra/toolchain';
import { postgresqlHarness } from '../engines/postgresql/engine-postgresql.harness.js';
import { deploy, never, PATIENCE_MS, type EngineHarness } from '../engines/engine.harness.js';
import { request } from '../machines/machine.harness.js';

const FETCH_MS = 400_000;
jest.setTimeout(FETCH_MS);

const folder = mkdtempSync(join(tmpdir(), 'holdfast-updates-'));
const [toolsDirectory, runAs] = [join(folder, 'tools'), unprivilegedUser()];
const provider = new LocalProvider({ rootDirectory: join(folder, 'local'), toolsDirectory, software: LOCAL_SOFTWARE, ...(runAs && { runAs }) });
let harness: EngineHarness;
let primary: EngineNode;
let replica: EngineNode;

const versionOf = (node: EngineNode): Promise<unknown> => runningVersionOf(ENGINE_DRIVERS['postgresql']![0]!.monitor!, node, harness.credentials.superuser);
const destroy = async (): Promise<void> => {
  for (const { machineId } of await provider.list()) await provider.destroy(machineId);
  rmSync(folder, { recursive: true, force: true });
};

beforeAll(async () => {
  chmodSync(folder, 0o755);
  const old = offeredByConda({ software: 'postgresql', version: '17', packages: ['postgresql=17.6', 'pgvector'], server: 'postgres' }, toolsDirectory);
  if (old?.fetch === undefined) throw new Error('This test needs micromamba, mamba or conda on the PATH.');
  await old.fetch(() => undefined);
  harness = postgresqlHarness('17', (name, port) => provider.create(request([port], name)), destroy, true);
  const cluster = await deploy(harness, 'local-updates', 1);
  [primary, replica] = [cluster.primary, cluster.replicas[0]!];
}, FETCH_MS);
afterAll(destroy, FETCH_MS);

it('offers the newest minor version that sorts with the same ICU', async () => {
  expect(await replica.machine.updates!.refresh(never())).toBeUndefined();
  // From 17.8 on, conda-forge's builds have another ICU.
  expect((await replica.machine.updates!.pending()).packages).toMatchObject([{ name: 'postgresql', from: '17.6', to: '17.7' }]);
});

it('starts the newer build only on the machine that was updated, although the driver remembers the older', async () => {
  const { engine, credentials } = harness;
  await replica.machine.updates!.download(never());
  for (const node of [replica, primary]) await engine.stop(node, credentials, PATIENCE_MS);
  for (let repeat = 0; repeat < 2; repeat += 1) await replica.machine.updates!.install(never());
  await engine.install(primary);
  for (const node of [primary, replica]) await engine.start(node, credentials);
  expect([await versionOf(primary), await versionOf(replica)]).toEqual(['17.6', '17.7']);
  expect(await replica.machine.updates!.pending()).toEqual({ ...NOTHING_PENDING, leftOut: [expect.stringContaining('another ICU')] });
  expect((await primary.machine.updates!.pending()).packages).toHaveLength(1);
});

it('gives a new machine the newer build, and says what it cannot update', async () => {
  const machine = await provider.create(request([5432], 'local-updates-new'));
  expect((await machine.ensureSoftware('postgresql', '17')).binDirectory).toBe(join(toolsDirectory, 'conda-forge/postgresql-17_17.7/bin'));
  await machine.ensureService({ name: 'other', argv: ['/bin/sleep', 'infinity'], stopSignal: 'SIGTERM' });
  expect((await machine.updates!.pending()).leftOut).toEqual([expect.stringContaining('only servers from conda-forge')]);
});
