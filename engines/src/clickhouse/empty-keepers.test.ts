// The driver's order, files and refusals. Machines and answers are simulated, so this shows nothing of how Keeper votes.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { jest } from '@jest/globals';
import type { PeerNode, Peers } from '@holdfast/domain';
import { KeeperClient } from './keeper-client.js';
import { FILES } from './layout.js';
import { PEERS_DRIVER as driver } from './peers.js';
import { Sql } from './sql.js';

const WAIT = { signal: new AbortController().signal, onProgress: () => undefined };
const LOGIN = { user: 'u', password: 'p', database: 'app' };

type Member = PeerNode & { files: Map<string, string>; launchedWith: string[] };

const memberOf = (number: number, ...paths: string[]): Member => {
  const [files, launchedWith] = [new Map(paths.map((path) => [path, ''])), [] as string[]];
  const machine = {
    addresses: { bind: '127.0.0.1', peers: '127.0.0.1' },
    fileExists: async (path: string) => files.has(path),
    readFile: async (path: string) => files.get(path),
    writeFile: async (path: string, text: string) => void files.set(path, text),
    removePath: async (path: string) => void files.delete(path),
    run: async () => undefined,
    ensureSoftware: async () => ({ binDirectory: '' }),
    ensureService: async () => void launchedWith.push(files.get(FILES.members) ?? ''),
    serviceStatus: async () => ({ pid: 1 }),
  };
  return { name: `n-${number}`, number, memoryBytes: 2 ** 31, machine, files, launchedWith } as unknown as Member;
};
const withData = (number: number): Member => memberOf(number, FILES.config, FILES.keeper);
const peersOf = (members: Member[], unreachable: Member[] = []): Peers =>
  ({
    mode: 'multi-primary',
    members,
    unreachable,
    parameters: {},
    credentials: { superuser: LOGIN, replication: LOGIN, application: LOGIN },
  }) as unknown as Peers;
const valuesIn = (xml: string | undefined, name: string): string =>
  [...(xml ?? '').matchAll(new RegExp(`<${name}>(\\w+)`, 'g'))].map(([, value]) => value).join();

/** As on a real server, no statement shows the members. */
const keeperHas = (voters: () => string | undefined) => {
  jest.spyOn(KeeperClient.prototype, 'read').mockImplementation(async () => voters()?.replaceAll(/(\d+),?/g, 'server.$1=\n'));
  return jest.spyOn(Sql.prototype, 'run').mockResolvedValue([]);
};

afterEach(() => void jest.restoreAllMocks());

it('starts neither of two empty Keepers, whether or not the one with the data is reachable', async () => {
  const empty = [memberOf(2, FILES.config), memberOf(3)];
  for (const peers of [peersOf([withData(1), ...empty]), peersOf(empty, [withData(1)])]) {
    for (const node of empty) await expect(driver.start(node, peers, 'restart', WAIT)).rejects.toThrow(/missing on n-2, n-3.*outvote/);
  }
  expect(empty.flatMap(({ launchedWith }) => launchedWith)).toEqual([]);
});

it.each([
  ['the one with the data', 'restart', [withData(1), memberOf(2), memberOf(3)]],
  ['one empty Keeper of three', 'restart', [memberOf(1), withData(2), withData(3)]],
  ['a founder after a faster one', 'bootstrap', [memberOf(1), memberOf(2), withData(3)]],
] as const)('starts %s', async (_, why, members) => {
  await driver.start(members[0], peersOf([...members]), why, WAIT);
  expect(members[0].launchedWith).toHaveLength(1);
});

it('starts a new Keeper as a follower, also after a restart, and refuses a second meanwhile', async () => {
  const [old, added] = [[1, 2, 3].map(withData), memberOf(4)];
  expect(await driver.whyUnsafeToAdd?.(peersOf(old))).toBeUndefined();
  for (const why of ['join', 'restart'] as const) await driver.start(added, peersOf([...old, added]), why, WAIT);
  expect(added.launchedWith.map((xml) => valuesIn(xml, 'start_as_follower'))).toEqual(Array(2).fill('false,false,false,true'));
  expect(await driver.whyUnsafeToAdd?.(peersOf([...old, added]))).toMatch(/n-4 has not finished joining/);
});

it('tells no member of a new Keeper while they have no quorum', async () => {
  const [survivor, added] = [withData(1), memberOf(4, FILES.joining)];
  keeperHas(() => undefined);
  await expect(driver.admit(added, peersOf([survivor, added], [withData(2)]), WAIT)).rejects.toThrow(/no quorum/);
  expect(survivor.files.has(FILES.members)).toBe(false);
});

it('adds a successor only after Keeper has agreed that the lost member is gone', async () => {
  const [survivor, added, seen] = [withData(1), memberOf(4, FILES.joining), [] as string[]];
  let agreed = '1,2,3';
  // Keeper follows the file one question later.
  keeperHas(() => {
    const answer = agreed;
    agreed = valuesIn(survivor.files.get(FILES.members), 'id') || agreed;
    seen.push(`${answer} → ${agreed}`);
    return answer;
  });
  await driver.admit(added, peersOf([survivor, withData(2), added]), WAIT);
  expect(seen).toEqual(['1,2,3 → 1,2,3', '1,2,3 → 1,2', '1,2 → 1,2', '1,2 → 1,2,4', '1,2,4 → 1,2,4']);
});

it('drops the lost replica before its successor registers, also when Keeper has already let it go', async () => {
  const [added, run] = [memberOf(4, FILES.joining), keeperHas(() => '1,2,4')];
  await driver.admit(added, peersOf([withData(1), withData(2), added]), WAIT);
  const order = run.mock.calls.flatMap(([statement]) => /DROP REPLICA.*|engine_full/.exec(statement) ?? []);
  expect(order).toEqual(["DROP REPLICA 'node3'", 'engine_full']);
});

it('keeps a machine from starting an empty Keeper by itself', async () => {
  const [node, cwd] = [memberOf(1), mkdtempSync(`${tmpdir()}/keeper-`)];
  const run = ({ argv: [program, ...rest] }) => spawnSync(program, rest, { cwd, encoding: 'utf8' });
  const { ensureService } = Object.assign(node.machine, { run, ensureService: jest.fn() });
  await driver.start(node, peersOf([node]), 'bootstrap', WAIT);
  const boot = () => run({ argv: ensureService.mock.calls[0][0].argv.map((word) => (word === '/clickhouse' ? 'true' : word)) }).status;
  const withFolder = boot();
  rmSync(`${cwd}/${FILES.keeper}`, { recursive: true, force: true });
  expect([withFolder, boot()]).toEqual([0, 1]);
  rmSync(cwd, { recursive: true });
});

it('keeps the command of a running server of an earlier release until that has stopped', async () => {
  const node = withData(1);
  const { ensureService } = Object.assign(node.machine, { ensureService: jest.fn() });
  for (const state of ['running', 'running', 'stopped', 'running']) {
    Object.assign(node.machine, { serviceStatus: async () => ({ state }) });
    await driver.start(node, peersOf([node]), 'restart', WAIT);
  }
  expect(ensureService.mock.calls.map(([{ argv }]) => argv[0])).toEqual(['sh', 'sh']);
});
