// A cluster gets a newer Valkey from conda-forge. Needs a conda client.
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { clusterStream } from '@holdfast/domain';
import { CONDA_FOLDER, offeredByConda } from '@holdfast/infra/toolchain';
import { run } from '../support/backups.js';
import { toolsDirectory } from '../support/event-store-server.js';
import { killWorkerInSteps } from '../support/kill-in-steps.js';
import { onRedisServer } from '../support/servers/redis-asker.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster, serversSayWhatFactsSay, stopWriters, targetOf, writeThroughEndpoint } from '../support/truth.js';

const [NAME, OLD] = ['patched', '9.0.3'];
jest.setTimeout(1_200_000);

/** The old build must not reach other suites. All other tools are links to the shared ones. */
const tools = mkdtempSync(join(tmpdir(), 'holdfast-tools-'));
let stack: TestStack;

const share = (folder: string, isShared: (name: string) => boolean): void => {
  const shared = join(toolsDirectory(), folder);
  mkdirSync(join(tools, folder), { recursive: true });
  chmodSync(join(tools, folder), 0o755);
  for (const name of existsSync(shared) ? readdirSync(shared).filter(isShared) : []) symlinkSync(join(shared, name), join(tools, folder, name));
};

const versions = async (): Promise<unknown[]> => {
  const cluster = await readCluster(stack, NAME);
  const answers = await Promise.all(cluster.nodes.map(async (node) => onRedisServer(await targetOf(stack, cluster, node), (ask) => ask('INFO'))));
  return answers.map((info) => /^valkey_version:(\S+)/m.exec(String(info))?.[1]);
};

beforeAll(async () => {
  share('.', (name) => name !== CONDA_FOLDER);
  share(CONDA_FOLDER, (name) => name.startsWith('postgresql'));
  const old = offeredByConda({ software: 'valkey', version: '9', packages: [`valkey-server=${OLD}`], server: 'valkey-server' }, tools);
  if (old?.fetch === undefined) throw new Error('This test needs micromamba, mamba or conda on the PATH.');
  await old.fetch(() => undefined);
  stack = await TestStack.start({ HOLDFAST_TOOLS: tools });
  await stack.deploy(NAME, { engine: 'valkey', version: '9', nodes: 2 });
});
afterAll(async () => {
  await stopWriters();
  await stack?.stop();
  rmSync(tools, { recursive: true, force: true });
});

it('updates every node with one switchover and no lost write, although the worker is killed in each step', async () => {
  expect(await versions()).toEqual([OLD, OLD]);
  const writer = await writeThroughEndpoint(stack, NAME);
  await killWorkerInSteps(stack, await stack.api.accepted('POST', `/clusters/${NAME}/update`, {}));
  await writer.nextAcknowledged(60_000);
  expect((await writer.stop()).missingIds).toEqual([]);
  const [first, second] = await versions();
  expect(first).not.toBe(OLD);
  expect(second).toBe(first);
  expect(await run(stack, `clusters show ${NAME}`)).toMatch(new RegExp(`${NAME}-1, ${NAME}-2: ${String(first)}\nUpdates +${NAME}-1, ${NAME}-2.*none pending`));
  const facts = await stack.store.readStream(clusterStream((await readCluster(stack, NAME)).id));
  expect(facts.filter(({ type }) => type === 'NodePromoted')).toHaveLength(1);
  await serversSayWhatFactsSay(stack, NAME);
});
