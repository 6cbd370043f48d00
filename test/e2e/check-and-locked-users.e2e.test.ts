import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { endpointMachineId } from '@holdfast/domain';
import { localProviderOf } from '../chaos/crashes.js';
import { provenBackups } from '../support/backups.js';
import { holdsSoon } from '../support/holds-soon.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster } from '../support/truth.js';

let stack: TestStack;
beforeAll(async () => {
  stack = await TestStack.start({ HOLDFAST_DEFAULT_BACKUPS: 'yes' });
  await stack.deploy('checked', { engine: 'postgresql', version: '18', nodes: 2 });
  await provenBackups(stack, 'checked', 1);
}, 400_000);
afterAll(() => stack.stop(), 120_000);

const succeeds = async (...argv: string[]): Promise<string> => {
  const { exitCode, stdout, stderr } = await stack.cli(...argv);
  expect({ exitCode, stdout, stderr }).toMatchObject({ exitCode: 0 });
  return stdout + stderr;
};

it('gives a new cluster a health check that proves its password, which repair --health-check leaves running', async () => {
  const { id, isCheckSecured } = await readCluster(stack, 'checked');
  const endpoint = await localProviderOf(stack).get(endpointMachineId(id));
  const [rule = ''] = /ask-member .*(?=\\n")/.exec(await endpoint.readFile('haproxy.cfg')) ?? [];
  const command = `${rule.replace('%[be_name] %[srv_name]', 'read_only replica1')}\n`;
  const { pid } = await endpoint.serviceStatus('haproxy');
  await succeeds('clusters', 'repair', 'checked', '--health-check', '--wait');
  await holdsSoon(async () => expect(await endpoint.exchange('admin.sock', command, 5_000)).toContain('SELECT 1'));
  expect([isCheckSecured, (await endpoint.serviceStatus('haproxy')).pid]).toEqual([true, pid]);
}, 240_000);

it('makes a clone to which the source’s users cannot log in, until they get new passwords', async () => {
  await succeeds('users', 'create', 'checked', 'reader', '--wait');
  const clone = ['clusters', 'clone', 'checked', '--name', 'locked', '--nodes', '1', '--no-backups'];
  expect(await succeeds(...clone, '--plan-only')).toContain('--lock-users');
  await succeeds(...clone, '--lock-users', '--wait');
  expect((await readCluster(stack, 'locked')).userPasswords ?? []).toEqual([]);
  await succeeds('users', 'reset-password', 'locked', 'reader', '--wait');
  expect((await readCluster(stack, 'locked')).userPasswords).toMatchObject([{ user: 'reader' }]);
}, 400_000);
