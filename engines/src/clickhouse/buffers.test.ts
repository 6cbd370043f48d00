// What the library cannot show: replicas, queue tables, and flushes that hang. Machines and answers are simulated.
import { jest } from '@jest/globals';
import type { PeerNode, Peers } from '@holdfast/domain';
import { NodeNotAnswering } from '../kit/node-errors.js';
import { changeAccess } from './access.js';
import { FILES } from './layout.js';
import { PEERS_DRIVER as driver } from './peers.js';
import { Sql, StatementFailed } from './sql.js';

const LOGIN = { user: 'u', password: 'p', database: 'app' };
const WAIT = { signal: new AbortController().signal, onProgress: () => undefined };
const BUFFERS = Array.from({ length: 20 }, (_, at) => ({ database: 'app', table: `buffer${at}` }));

const replica = () => {
  const [files, stopService] = [new Map<string, string>(), jest.fn()];
  const machine = {
    addresses: { peers: '127.0.0.1' },
    fileExists: async (path: string) => files.has(path),
    readFile: async (path: string) => files.get(path),
    writeFile: async (path: string, text: string) => void files.set(path, text),
    stopService,
  };
  const node = { name: 'n-1', number: 1, machine } as unknown as PeerNode;
  const credentials = { superuser: LOGIN, replication: LOGIN, application: LOGIN };
  return { files, stopService, node, peers: { mode: 'multi-primary', members: [node], unreachable: [], credentials } as unknown as Peers };
};

afterEach(() => void jest.restoreAllMocks());

it('makes the server’s own inserts wait for their shard and for a quorum', async () => {
  const { files, node, peers } = replica();
  await changeAccess(node, peers.credentials, { isReplicated: true });
  // Servers that were configured without `buffer_profile` flush with this one.
  expect(/<holdfast>.*?<\/holdfast>/s.exec(files.get(FILES.users) ?? '')?.[0]).not.toContain('foreground');
  const profile = /<holdfast_system>.*?<\/holdfast_system>/s.exec(files.get(FILES.users) ?? '')?.[0];
  expect(profile).toContain('<distributed_foreground_insert>1<');
  expect(profile).toContain('<insert_quorum>auto<');
});

it('stops a server after 30 s of flushes that hang', async () => {
  const { stopService, node, peers } = replica();
  let nowMs = 0;
  jest.spyOn(performance, 'now').mockImplementation(() => nowMs);
  jest.spyOn(Sql.prototype, 'run').mockImplementation(async (statement, timeoutMs = Infinity) => {
    if (statement.startsWith('SELECT')) return BUFFERS;
    nowMs += timeoutMs;
    throw new NodeNotAnswering(node.name, '127.0.0.1', 'no response', 'ETIMEDOUT');
  });
  await driver.stop(node, peers.credentials, 120_000);
  expect([nowMs, stopService.mock.calls.length]).toEqual([30_000, 1]);
});

it('keeps a leaving replica running while a Buffer table cannot be flushed', async () => {
  const { stopService, node, peers } = replica();
  jest.spyOn(Sql.prototype, 'run').mockImplementation(async (statement) => (statement.includes("'Buffer'") ? BUFFERS : []));
  jest.spyOn(Sql.prototype, 'runLong').mockRejectedValue(new StatementFailed(node.name, 'cannot flush'));
  await expect(driver.drain?.(node, peers, WAIT)).rejects.toThrow('cannot flush');
  await expect(driver.decommission(node, peers, WAIT)).rejects.toThrow('cannot flush');
  expect(stopService).not.toHaveBeenCalled();
});

it('keeps a leaving replica whose flush has filled a table that is not replicated', async () => {
  const { stopService, node, peers } = replica();
  const table = { database: 'app', table: 'own', engine: 'MergeTree', rows: 0 };
  const rowsOf = (statement: string) => (statement.includes("'Buffer'") ? BUFFERS : statement.includes('total_rows') ? [table] : []);
  jest.spyOn(Sql.prototype, 'run').mockImplementation(async (statement) => rowsOf(statement));
  jest.spyOn(Sql.prototype, 'runLong').mockImplementation(async () => void (table.rows = 1));
  await expect(driver.decommission(node, peers, WAIT)).rejects.toThrow('only copy of its rows in app.own');
  expect(stopService).not.toHaveBeenCalled();
});
