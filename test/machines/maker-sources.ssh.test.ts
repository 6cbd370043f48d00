// Fresh Debian 12 servers with empty package lists get the default PostgreSQL and a current PgBouncer by the real recipes, from a mirror.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { clientUrl } from '../support/client-url.js';
import { connectTo } from '../support/pooled-clients.js';
import { startSshContainers, type SshContainers } from '../support/ssh-containers.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster, serversSayWhatFactsSay } from '../support/truth.js';
import { startMakerMirror, type MakerMirror } from './maker-mirror.js';

const LIMIT_MS = 600_000;
const folder = mkdtempSync(join(tmpdir(), 'holdfast-hosts-'));
const asTheyWere = new Map<string, readonly string[]>();
let containers: SshContainers;
let mirror: MakerMirror;
let stack: TestStack;

const cli = async (line: string): Promise<string> => {
  const { exitCode, stdout, stderr } = await stack.cli(...line.split(' '));
  expect({ exitCode, stderr }).toMatchObject({ exitCode: 0 });
  return stdout;
};
const operation = async (line: string): Promise<void> =>
  stack.succeeded((JSON.parse(await cli(`${line} --json --no-wait`)) as { operation: { id: string } }).operation.id, LIMIT_MS);
const makersFiles = (address: string): Promise<string> =>
  containers.inside(address, 'find', '/etc/apt', '/var/lib/apt', '-name', '*maker*', '-o', '-name', '*pgdg*');

beforeAll(async () => {
  containers = await startSshContainers();
  const { address: mirrorAddress } = await containers.start();
  mirror = await startMakerMirror({ address: mirrorAddress, pid: await containers.initOf(mirrorAddress) });
  stack = await TestStack.start(mirror.env);
  writeFileSync(join(folder, 'key'), containers.privateKey, { mode: 0o600 });
  for (const { address, user } of await Promise.all([containers.start(), containers.start(), containers.start({ sudo: 'without-password' })])) {
    await containers.inside(address, 'sh', '-c', 'rm -rf /var/lib/apt/lists/*');
    asTheyWere.set(address, await containers.stateOf(address));
    await cli(`hosts add ${address} --user ${user} --key ${join(folder, 'key')}`);
  }
}, 1_200_000);

afterAll(async () => {
  await stack?.stop();
  mirror?.stop();
  await containers?.stop();
  rmSync(folder, { recursive: true, force: true });
}, 200_000);

it(
  'refuses a version that no source has in the plan, with the versions that exist',
  async () => {
    const { exitCode, stderr } = await stack.cli(...'clusters deploy shop --engine valkey --version 9 --provider ssh --nodes 2'.split(' '));
    expect([exitCode, stderr]).toEqual([2, expect.stringMatching(/9.*\b8\b/)]);
  },
  LIMIT_MS,
);

it(
  'deploys the default version, which only the maker has',
  async () => {
    await operation('clusters deploy shop --engine postgresql --provider ssh --nodes 2');
    await serversSayWhatFactsSay(stack, 'shop');
    const { nodes, version } = await readCluster(stack, 'shop');
    expect([version, nodes.length]).toEqual(['18', 2]);
    for (const { address } of nodes) expect(await makersFiles(String(address))).toContain('holdfast-maker-postgresql.sources');
  },
  LIMIT_MS,
);

it(
  "gives it a pool that has named prepared statements, which Debian 12's PgBouncer lacks",
  async () => {
    await operation('clusters enable-pool shop');
    const url = clientUrl((await stack.api.get('/clusters/shop/credentials')).body, 'pooled');
    const clients = [await connectTo(url), await connectTo(url)];
    // Both get the same server connection, on which an old PgBouncer would prepare the name twice.
    for (const client of clients) expect((await client.query({ name: 'same', text: 'select $1::int as n', values: [7] })).rows).toEqual([{ n: 7 }]);
    await Promise.all(clients.map((client) => client.end()));
  },
  LIMIT_MS,
);

it(
  "leaves the servers as they were, without the maker's source",
  async () => {
    await operation('clusters delete shop --confirm shop --no-backup');
    for (const [address, state] of asTheyWere) expect([await containers.stateOf(address), await makersFiles(address)]).toEqual([state, '']);
  },
  LIMIT_MS,
);
