// A cluster on hosts with memory limits is tuned for them, keeps that when they grow, and is retuned on request.
import { execFileSync } from 'node:child_process';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { servingPrimaryOf } from '@holdfast/domain';
import { eventually } from '../support/api-client.js';
import { startSshCluster, type SshCluster } from '../support/ssh-cluster.js';
import { onNode, readCluster, serversSayWhatFactsSay } from '../support/truth.js';

const PATIENCE_MS = 600_000;
jest.setTimeout(PATIENCE_MS);

let scene: SshCluster;

const sharedBuffers = async (): Promise<unknown[]> => {
  const cluster = await readCluster(scene.stack, scene.name);
  const ask = 'select current_setting($1) as it';
  return Promise.all(
    cluster.nodes.map((node) =>
      onNode(scene.stack, cluster, node, async (client) => (await client.query<{ it: string }>(ask, ['shared_buffers'])).rows[0]?.it),
    ),
  );
};

const doctorSays = async (): Promise<unknown> => {
  const { findings } = JSON.parse((await scene.stack.cli('doctor', '--json')).stdout) as { findings: { what: string }[] };
  return findings.find(({ what }) => what === `tuning of ${scene.name}`);
};

const untilHealthy = (): Promise<unknown> =>
  eventually('the cluster is healthy', PATIENCE_MS, async () => {
    const [row] = (await scene.stack.api.get('/clusters')).body['items'] as { health?: string }[];
    return row?.health === 'healthy' || undefined;
  });

beforeAll(async () => {
  scene = await startSshCluster({ hosts: 3, server: { memory: '2g' }, input: { nodes: 2, noBackups: true } });
  await untilHealthy();
}, PATIENCE_MS);
afterAll(() => scene.stop(), PATIENCE_MS);

it('tunes new servers for the memory limit of their hosts', async () => {
  expect(await sharedBuffers()).toEqual(['437MB', '437MB']);
  const { body } = await scene.stack.api.get(`/clusters/${scene.name}/tuning`);
  expect(body).toMatchObject({ outdated: false, items: Array(2).fill({ plan: 'HOST', tunedFor: { memoryBytes: 2 * 1024 ** 3 } }) });
});

it('changes nothing when the hosts grow, and suggests retuning', async () => {
  const docker = (...argv: string[]): string => execFileSync('docker', ['--host', `unix://${scene.containers.socketPath}`, ...argv], { encoding: 'utf8' });
  for (const { address = '' } of (await readCluster(scene.stack, scene.name)).nodes) {
    const container = docker('ps', '--quiet', '--filter', `name=${await scene.containers.inside(address, 'hostname')}$`).trim();
    docker('update', '--memory', '3g', '--memory-swap', '6g', container);
  }
  // It writes each server's configuration again, and restarts those that then need it.
  await scene.stack.succeeded(await scene.stack.api.accepted('POST', `/clusters/${scene.name}/configure`, { restart: true }));
  expect(await sharedBuffers()).toEqual(['437MB', '437MB']);
  await untilHealthy();
  expect(await doctorSays()).toMatchObject({ verdict: 'note', found: expect.stringMatching(/tuned for 2 GiB of memory.* has 3 GiB of memory/) });
  expect((await scene.stack.cli('clusters', 'tuning', scene.name)).stdout).toMatch(/shared_buffers\s+437MB\s+HOST\s+688MB/);
});

it('retunes them with one switchover, as its plan says', async () => {
  const former = servingPrimaryOf(await readCluster(scene.stack, scene.name));
  expect((await scene.stack.cli('clusters', 'retune', scene.name, '--plan-only')).stdout).toContain('shared_buffers 437MB → 688MB');
  const { exitCode, stdout, stderr } = await scene.stack.cli('clusters', 'retune', scene.name, '--yes', '--wait');
  expect([exitCode, stdout + stderr]).toEqual([0, expect.not.stringContaining('Not yet in effect')]);
  expect(await sharedBuffers()).toEqual(['688MB', '688MB']);
  expect(servingPrimaryOf(await readCluster(scene.stack, scene.name)).id).not.toBe(former.id);
  await serversSayWhatFactsSay(scene.stack, scene.name);
  expect((await scene.stack.api.get(`/clusters/${scene.name}/tuning`)).body).toMatchObject({ outdated: false });
});
