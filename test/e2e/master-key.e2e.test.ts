// Follows docs/how-to/replace-secrets.md on an installation with a cluster.
import { execFile } from 'node:child_process';
import { mkdtempSync, chmodSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { primaryOf } from '@holdfast/domain';
import { findSoftware } from '@holdfast/infra/toolchain';
import { isolatedEnvironment } from '../../services/cli/src/stack/stack-places.js';
import { Stack } from '../../services/cli/src/stack/stack.js';
import { eventually } from '../support/api-client.js';
import { freePorts } from '../support/free-ports.js';
import { loseMachine } from '../support/lose-machine.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';
import { startVault, type Vault } from '../support/vault-server.js';

const PATIENCE_MS = 120_000;
const TEST_MS = 300_000;

const run = promisify(execFile);
const folder = mkdtempSync(join(tmpdir(), 'holdfast-master-key-'));
const identity = join(folder, 'identity');
const backups: string[] = [];
let stack: TestStack;
let vault: Vault;
let recipient: string;

const holdfastIn = async (env: NodeJS.ProcessEnv, ...argv: string[]): Promise<string> =>
  (await run(process.execPath, [join(REPOSITORY_ROOT, 'services/cli/dist/main.js'), ...argv], { env })).stdout;
const holdfast = (...argv: string[]): Promise<string> => holdfastIn(stack.env, ...argv);
const backUp = async (): Promise<unknown> => backups.push((await holdfast('control-plane', 'backup', '--to', folder, '--recipient', recipient)).trim());

/** The API asks a worker, which signs in with the superuser's password. */
const expectWorkerAnswers = async (): Promise<void> =>
  expect(await eventually('a worker answers', PATIENCE_MS, () => holdfast('databases', 'list', 'keyed'))).toContain('app');

beforeAll(async () => {
  chmodSync(folder, 0o755);
  vault = await startVault();
  stack = await TestStack.start(vault.env);
  const keygen = join((await findSoftware('age', 'any', stack.configuration.tools)).binDirectory, 'age-keygen');
  await run(keygen, ['-o', identity]);
  recipient = (await run(keygen, ['-y', identity])).stdout.trim();
  await stack.deploy('keyed', { nodes: 3 });
}, TEST_MS);

afterAll(async () => {
  await vault.stop();
  await stack.stop();
  rmSync(folder, { recursive: true });
}, TEST_MS);

it(
  'replaces the master key under running services, which also start with it',
  async () => {
    expect(await holdfast('secrets', 'list')).not.toContain('Not known');
    const publicKey = readFileSync(stack.configuration.keys.auditVerifying, 'utf8');
    await backUp();
    await holdfast('secrets', 'rotate', 'master-key');
    const { rows } = await stack.store.pool.query('select service, cardinality(key_ids) as keys from secrets.key_holders order by service');
    expect(rows).toEqual(['api', 'background process', 'worker'].map((service) => ({ service, keys: 2 })));
    await expectWorkerAnswers();
    expect(await holdfast('psql', 'keyed', '--', '-Atc', 'select 6 * 7')).toContain('42');

    for (const part of ['api', 'worker'] as const) await stack.kill(part).then(() => stack.startPart(part));
    await expectWorkerAnswers();
    await backUp();
    const sealed = async (): Promise<unknown> =>
      expect(JSON.parse(await holdfast('audit', 'verify', '--json'))).toMatchObject({ verdict: 'intact', unsealedFacts: 0 });
    await eventually('the restarted worker seals the events', PATIENCE_MS, () => sealed().then(() => true));
    expect(readFileSync(stack.configuration.keys.auditVerifying, 'utf8').split(publicKey)).toEqual(['', expect.stringContaining('PUBLIC KEY')]);
  },
  TEST_MS,
);

it.each([
  ['before', 0],
  ['after', 1],
])(
  'restores a backup from %s the rotation',
  async (name, index) => {
    const [api = 0, temporal = 0, temporalUi = 0, eventStore = 0] = await freePorts(4);
    const ports = { api, temporal, temporalUi, eventStore };
    const env = { ...isolatedEnvironment(join(folder, name), ports, stack.env), HOLDFAST_MACHINES: stack.configuration.machinesDirectory };
    try {
      // The comparison signs in to the nodes, and reports those that refuse.
      expect(JSON.parse(await holdfastIn(env, 'recover', backups[index] ?? '', '--identity', identity, '--json'))).toMatchObject({ differences: [] });
    } finally {
      await new Stack(env, REPOSITORY_ROOT).stop();
    }
  },
  TEST_MS,
);

it(
  'fails a cluster over while Vault is away, and a starting service says what is wrong',
  async () => {
    await holdfast('secrets', 'rotate', 'master-key', '--keep-in', 'vault:transit/holdfast');
    await stack.kill('api');
    await stack.startPart('api');
    await expectWorkerAnswers();
    await vault.kill();

    const lost = primaryOf(await readCluster(stack, 'keyed'));
    if (lost === undefined) throw new Error('The cluster has no primary.');
    await loseMachine(stack, lost, 'local');
    await eventually('another node is the primary', PATIENCE_MS, async () => {
      const primary = primaryOf(await readCluster(stack, 'keyed'));
      return primary?.id === lost.id ? undefined : primary;
    });
    await eventually('it takes writes', PATIENCE_MS, () => holdfast('psql', 'keyed', '--', '-c', 'create table if not exists written ()'));

    for (const service of ['api', 'worker']) {
      const starting = run(process.execPath, [join(REPOSITORY_ROOT, 'services', service, 'dist/main.js')], { env: stack.env, timeout: PATIENCE_MS });
      await expect(starting).rejects.toMatchObject({ code: 1, stdout: expect.stringMatching(/cannot be decrypted with vault:transit.*does not answer/) });
    }
    await holdfast('status');
    await holdfast('down');
  },
  TEST_MS,
);
