import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { clusterStream, credentialsStream, loginOf, operationStream, SecretNotFound } from '@holdfast/domain';
import { createConnection } from 'mysql2/promise';
import { provenBackups, run } from '../support/backups.js';
import { holdsSoon } from '../support/holds-soon.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster, stepStarted } from '../support/truth.js';

const NAME = 'captured';
const COPY = 'captured-copy';
let stack: TestStack;
let password = '';

jest.setTimeout(600_000);

beforeAll(async () => {
  stack = await TestStack.start();
  await stack.deploy(NAME, { engine: 'mariadb', version: undefined, nodes: 1, mode: 'single', supportLevel: 3 });
});
afterAll(() => stack.stop());

const shownPassword = async (): Promise<string> => decodeURIComponent(new URL(await run(stack, `credentials show ${NAME} --cdc`)).password);

const listLogs = async (cluster: string, withPassword: string): Promise<unknown> => {
  const { address: host, readWritePort: port } = (await readCluster(stack, cluster)).endpoint!;
  const connection = await createConnection({ host, port, user: 'holdfast_cdc', password: withPassword, allowPublicKeyRetrieval: true });
  return (await connection.query('SHOW BINARY LOGS').finally(() => connection.destroy()))[0];
};

it('has no login before it is enabled, and takes no slots', async () => {
  expect(await run(stack, `clusters cdc show ${NAME}`)).toMatch(/Capture +off/);
  expect((await stack.cli('credentials', 'show', NAME, '--cdc')).stderr).toContain(`clusters cdc enable ${NAME}`);
  expect((await stack.cli('clusters', 'cdc', 'enable', NAME, '--slot', 'one')).stderr).toContain('Leave out slots');
});

it('is enabled although the worker is killed half way, and shows its password only as audited credentials', async () => {
  const operation = await stack.api.accepted('POST', `/clusters/${NAME}/cdc/enable`, {});
  await stepStarted(stack, operation, 'enable-capture', 60_000);
  await stack.kill('worker');
  await stack.startPart('worker');
  await stack.succeeded(operation);
  password = await shownPassword();
  expect(await listLogs(NAME, password)).not.toEqual([]);
  await holdsSoon(async () => expect(await run(stack, `clusters cdc show ${NAME}`)).toMatch(/User +holdfast_cdc\n[^]*Position +0-\d+-\d+[^]*72 hours/), 60_000);
  const { id } = await readCluster(stack, NAME);
  const facts = await Promise.all([credentialsStream(id), clusterStream(id), operationStream(operation)].map((stream) => stack.store.readStream(stream)));
  expect(facts[0]).toMatchObject([{ type: 'CredentialsRevealed', data: { login: 'cdc' } }]);
  expect(JSON.stringify(facts)).not.toContain(password);
});

it('keeps both passwords of a rotation when it is enabled again, until the former is retired', async () => {
  const former = password;
  for (const line of [`credentials rotate ${NAME} --login cdc`, `clusters cdc enable ${NAME}`]) await run(stack, `${line} --wait`);
  password = await shownPassword();
  for (const each of [former, password]) expect(await listLogs(NAME, each)).not.toEqual([]);
  await run(stack, `credentials retire ${NAME} --login cdc --wait`);
  await expect(listLogs(NAME, former)).rejects.toThrow('Access denied');
});

it('is off in a restored copy, which refuses the password', async () => {
  await run(stack, `backups configure ${NAME} local`);
  await provenBackups(stack, NAME, 1);
  await run(stack, `backups restore ${NAME} --name ${COPY} --wait`);
  expect((await stack.api.get(`/clusters/${COPY}/cdc`)).body).toMatchObject({ enabled: false });
  await expect(listLogs(COPY, password)).rejects.toThrow('Access denied');
});

it('removes the login and its password when it is disabled', async () => {
  const { reference } = loginOf(await readCluster(stack, NAME), 'cdc');
  await run(stack, `clusters cdc disable ${NAME} --confirm ${NAME} --wait`);
  await expect(listLogs(NAME, password)).rejects.toThrow('Access denied');
  await expect(stack.secrets.get(reference)).rejects.toThrow(SecretNotFound);
  await run(stack, `clusters cdc enable ${NAME} --wait`);
  expect(await shownPassword()).not.toBe(password);
});
