import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import type { Backup, EngineNode, ExistingCluster, RestoreJob, ServerBackup } from '@holdfast/domain';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { verifyWithOwnVersion } from '../../../activities/src/lib/backups/other-version.js';
import { OVERLAY } from '../../../engines/src/postgresql/extensions/overlay-script.js';
import { folderRepository, type TestRepository } from '../../support/repositories.js';
import { TEST_TIMEOUT_MS } from '../engines/postgresql/engine-postgresql.context.js';
import { POSTGRESQL_CREDENTIALS as credentials, postgresqlHarness } from '../engines/postgresql/engine-postgresql.harness.js';
import { deploy, never } from '../engines/engine.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';

const { backups } = new PostgresqlEngine({ flavour: 'postgresql' });
jest.setTimeout(TEST_TIMEOUT_MS);

let machines: Awaited<ReturnType<typeof localHarness>>;
let store: TestRepository;
let job: RestoreJob;

const primaryOf = async (version: string): Promise<EngineNode> => {
  const harness = postgresqlHarness(version, (name, port) => machines.provider.create(request([port], name)), machines.destroy);
  return (await deploy(harness, `major${version}`, 0)).primary;
};
const verify = (part: Partial<ServerBackup>, proof?: object): Promise<string> => {
  const backup = { id: 'b-1', shape: { version: '14' }, parts: [{ ...job.chain[0], ...part }], proof } as unknown as Backup;
  return verifyWithOwnVersion(backups, { name: 'shop', engine: 'postgresql' } as ExistingCluster, backup, job);
};

beforeAll(async () => {
  [machines, store] = [await localHarness(), await folderRepository()];
  const [old, node] = await Promise.all([primaryOf('14'), primaryOf('18')]);
  const taken = await backups.take({ node: old, credentials, repository: await store.repository.attach(old.machine), signal: never(), prefix: 'backups/1/' });
  job = { node, credentials, repository: await store.repository.attach(node.machine), signal: never(), chain: [taken] };
});
afterAll(async () => {
  await machines.destroy();
  store.destroy();
});

describe('a backup of PostgreSQL 14 on a node of 18', () => {
  it('is test-restored with its own version, and leaves the node’s extensions alone', async () => {
    const overlay = async (): Promise<string> => (await job.node.machine.run({ argv: ['realpath', '-e', OVERLAY.config], timeoutMs: 30_000 })).stdout;
    const before = await overlay();
    await expect(backups.verify(job)).rejects.toThrow('can only be restored with');
    expect(await verify({})).toMatch(/table/);
    expect(await overlay()).toBe(before);
  });

  it('that uses an extension is only read back, which confirms an earlier proof but makes none', async () => {
    const part = { extensions: { vector: '0.8.0' } };
    expect(await verify(part, { outcome: 'proven' })).toContain('was not repeated');
    await expect(verify(part)).rejects.toThrow('backups restore shop --backup b-1');
  });
});
