// A cluster that a file keeps through a failover and a major upgrade, with backups in S3.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { servingPrimaryOf } from '@holdfast/domain';
import { provenBackups, run } from '../support/backups.js';
import { holdsSoon } from '../support/holds-soon.js';
import { loseMachine } from '../support/lose-machine.js';
import { startS3, type S3Server } from '../support/s3-server.js';
import { TestStack } from '../support/test-stack.js';
import { onNode, readCluster } from '../support/truth.js';
import { applyFile, converge, expectExit, fileWith, outcomeOf } from './apply.scene.js';

const PATIENCE_MS = 600_000;
jest.setTimeout(PATIENCE_MS);

let stack: TestStack;
let s3: S3Server;

beforeAll(async () => {
  s3 = await startS3();
  stack = await TestStack.start();
});
afterAll(() => stack.stop().finally(() => s3.stop()));

const agingAt = (version: string): string => `name: aging\nengine: postgresql\nversion: ${version}\nnodes: 1
backups:
  repositories:
    - kind: s3
      url: ${s3.location.url}
      endpoint: ${s3.location.endpoint}
      pathStyle: yes
      login: { accessKeyId: { env: KEY_ID }, secretAccessKey: { file: key.txt } }
`;

it('logs in to a repository with secrets from a variable and a file, and needs them only once', async () => {
  const file = fileWith(stack, agingAt('15'));
  const env = { KEY_ID: s3.login.accessKeyId };
  expect(expectExit(await applyFile(stack, file, [], env), 2).code).toBe('unreadable-secret');
  expect((await stack.api.get('/clusters/aging')).status).toBe(404);
  writeFileSync(join(stack.configuration.home, 'key.txt'), `${s3.login.secretAccessKey}\r\n`);
  const { output } = expectExit(await applyFile(stack, file, [], env), 0);
  expect(output + (await run(stack, 'clusters export aging'))).not.toContain(s3.login.secretAccessKey);
  await provenBackups(stack, 'aging', 1);
  expect(outcomeOf(expectExit(await applyFile(stack, file), 0))).toEqual([]);
});

it('upgrades to a newer major version, and refuses an older one', async () => {
  expect(outcomeOf(await converge(stack, agingAt('18'), '--confirm', 'aging', '--allow-downtime'))).toEqual(['version:18 done']);
  const cluster = await readCluster(stack, 'aging');
  const { rows } = await onNode(stack, cluster, servingPrimaryOf(cluster), (client) => client.query('show server_version'));
  expect(rows[0].server_version).toMatch(/^18\./);
  expect(expectExit(await applyFile(stack, fileWith(stack, agingAt('15'))), 2).detail).toMatch(/:3:1: version: /);
});

it('sees no difference after an automatic failover', async () => {
  const text = 'name: failing\nengine: postgresql\nversion: 18\nnodes: 3\nreplication: sync\nautoFailover: on\n';
  await converge(stack, text);
  await holdsSoon(async () => expect((await stack.api.get('/clusters/failing')).body).toMatchObject({ health: { state: 'healthy' } }), PATIENCE_MS);
  const former = servingPrimaryOf(await readCluster(stack, 'failing'));
  await loseMachine(stack, former, 'local');
  await holdsSoon(async () => expect(servingPrimaryOf(await readCluster(stack, 'failing')).id).not.toBe(former.id), PATIENCE_MS);
  const { clusters } = await applyFile(stack, fileWith(stack, text), ['--plan-only']);
  expect(clusters).toMatchObject([{ result: 'unchanged', changes: [] }]);
});
