// A cluster's CA is replaced under a client that connects again and again. The tests build on each other.
import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { defaultVersionOf, secretPrefix, type Identity } from '@holdfast/domain';
import { findEngine } from '@holdfast/engines/specs';
import { run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { companyCa } from '../support/company-ca.js';
import { holdsSoon } from '../support/holds-soon.js';
import { loseMachine } from '../support/lose-machine.js';
import { askerOf } from '../support/servers/index.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster, stepStarted } from '../support/truth.js';

/** One engine, such as `postgresql`, `mariadb-group` or `valkey-sharded`. */
const CHOSEN = process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql';
const [ENGINE = '', MODE = 'replicated'] = CHOSEN.split('-');
const SHAPE = {
  replicated: { nodes: 2 },
  group: { mode: 'multi-primary', nodes: 3 },
  sharded: { mode: 'sharded', nodes: 6, shards: 3, replicasPerShard: 1 },
}[MODE];
const NAME = `ca-${CHOSEN}`;
const PATH = `/clusters/${NAME}`;
const PATIENCE_MS = 120_000;
const hasPool = ENGINE === 'postgresql';
jest.setTimeout(600_000);

let stack: TestStack;

const shownCa = async (): Promise<string> => String((await stack.api.get(`${PATH}/credentials`)).body['authority']);
const healthy = (): Promise<void> =>
  holdsSoon(async () => {
    const { health, operation } = (await stack.api.get(PATH)).body;
    expect({ state: health['state'], operation }).toEqual({ state: 'healthy' });
  }, PATIENCE_MS);

/** The URL of each node and of the pool, for a client with this CA file. */
const urlsTrusting = async (authority: string): Promise<string[]> => {
  const credentials = { ...(await stack.api.get(`${PATH}/credentials`)).body, authority } as never;
  const { nodes } = await readCluster(stack, NAME);
  const direct = nodes.map(({ address, port }) => Object.assign(new URL(clientUrl(credentials)), { host: `${address}:${port}` }).href);
  return hasPool ? [...direct, clientUrl(credentials, 'pooled')] : direct;
};

const connect = async (url: string): Promise<void> => (await askerOf(ENGINE).connect(url, 'rotated')).close();

const expectTrust = async (accepted: string, refused: string): Promise<void> => {
  for (const url of await urlsTrusting(accepted)) await connect(url);
  for (const url of await urlsTrusting(refused)) await expect(connect(url)).rejects.toThrow(/certificate/);
};

/** No connection of a client that has both CAs may fail meanwhile. */
const whileConnecting = async (work: () => Promise<unknown>): Promise<void> => {
  const [urls, done] = [await urlsTrusting(await shownCa()), new AbortController()];
  const client = async (): Promise<void> => {
    for (; !done.signal.aborted; await delay(50)) for (const url of urls) await connect(url);
  };
  await Promise.all([client(), work().finally(() => done.abort())]);
};

const filesOf = ({ key, certificate }: Identity): string => {
  const [chainFile, keyFile] = ['chain.pem', 'ca.key'].map((name) => join(tmpdir(), name)) as [string, string];
  // As Windows saves them.
  writeFileSync(chainFile, `\ufeff${certificate.replaceAll('\n', '\r\n')}`);
  writeFileSync(keyFile, `\ufeff${key.replaceAll('\n', '\r\n')}`, { mode: 0o600 });
  return `--certificate-file ${chainFile} --key-file ${keyFile}`;
};

const leftSecrets = async (): Promise<unknown[]> => {
  const pattern = `^${secretPrefix((await readCluster(stack, NAME)).id)}(input|next-authority)/`;
  return (await stack.store.pool.query('select reference from secrets.secrets where reference ~ $1', [pattern])).rows;
};

beforeAll(async () => {
  const engine = findEngine(ENGINE);
  stack = await TestStack.start();
  await stack.deploy(NAME, { engine: ENGINE, version: engine && defaultVersionOf(engine), ...SHAPE });
  if (hasPool) await run(stack, `clusters enable-pool ${NAME} --wait`);
});
afterAll(() => stack.stop());

it('refuses a CA that does not match its key, and changes nothing', async () => {
  const former = await shownCa();
  const mixed = { key: companyCa('One').key, certificate: companyCa('Two').certificate };
  await expect(run(stack, `clusters rotate-ca ${NAME} ${filesOf(mixed)} --wait`)).rejects.toThrow('belongs to the key');
  expect(await stack.api.post(`${PATH}/rotate-ca`, { key: mixed.key })).toMatchObject({ status: 400 });
  await expect(run(stack, `clusters retire-ca ${NAME} --confirm ${NAME}`)).rejects.toThrow('only one CA');
  expect([await shownCa(), await leftSecrets()]).toEqual([former, []]);
});

it('replaces the CA although the worker is killed, and refuses no client that has both', async () => {
  const former = await shownCa();
  await run(stack, `clusters rotate-ca ${NAME} --wait`);
  await expect(run(stack, `clusters rotate-ca ${NAME}`)).rejects.toThrow('already being replaced');
  const next = (await shownCa()).replace(former, '');
  await expectTrust(former, next);
  await whileConnecting(async () => {
    const operationId = await stack.api.accepted('POST', `${PATH}/retire-ca`, { confirm: NAME });
    await stepStarted(stack, operationId, 'sign-with-next-ca', PATIENCE_MS);
    await stack.kill('worker');
    await stack.startPart('worker');
    await stack.succeeded(operationId);
  });
  expect([await shownCa(), await leftSecrets()]).toEqual([next, []]);
  await expectTrust(next, former);
  await healthy();
});

it('takes the company’s CA, in place of an unfinished rotation', async () => {
  const former = await shownCa();
  const root = companyCa('Root', { key: 'rsa:2048' });
  const own = MODE === 'replicated' ? companyCa('Databases', { issuer: root, key: 'rsa:2048' }) : root;
  await run(stack, `clusters rotate-ca ${NAME} --wait`);
  await run(stack, `clusters rotate-ca ${NAME} ${filesOf({ ...own, certificate: root.certificate + own.certificate })} --replace-next --wait`);
  await holdsSoon(async () => expect(await run(stack, `clusters show ${NAME}`)).toMatch(/Next CA +O=Example/));
  await whileConnecting(() => run(stack, `clusters retire-ca ${NAME} --confirm ${NAME} --wait`));
  await expectTrust(root.certificate, former);
  expect(await leftSecrets()).toEqual([]);
});

it('lets a restarted node and a new one join, and is still watched', async () => {
  const replica = (await readCluster(stack, NAME)).nodes.at(-1);
  await run(stack, `nodes reboot ${replica?.name} --wait`);
  await healthy();
  if (MODE === 'replicated') await run(stack, `nodes add ${NAME} --wait`);
  await healthy();
  for (const url of await urlsTrusting(await shownCa())) await connect(url);
});

if (MODE === 'replicated') {
  it('keeps the former CA while a node is down, and finishes once that is removed', async () => {
    const former = await shownCa();
    const lost = (await readCluster(stack, NAME)).nodes.at(-1)!;
    await loseMachine(stack, lost, 'local');
    await run(stack, `clusters rotate-ca ${NAME} --wait`);
    const next = (await shownCa()).replace(former, '');
    const retire = `clusters retire-ca ${NAME} --confirm ${NAME} --wait`;
    await expect(run(stack, retire)).rejects.toThrow(`${lost.name} got no certificate`);
    await run(stack, `nodes remove ${lost.name} --lost --confirm ${lost.name} --wait`);
    await expectTrust(former, next);
    await run(stack, retire);
    await expectTrust(next, former);
  });
}
