import { once } from 'node:events';
import { existsSync, readdirSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { createClient } from '@redis/client';
import type { EngineNode, Machine } from '@holdfast/domain';
import { RedisEngine, type RedisFlavour } from '@holdfast/engines/redis';
import { credentialsOf, type EngineHarness, type RowClient } from '../engine.harness.js';
import { authorityAt } from '../node-identity.js';
import { eventually } from '../../machines/machine.harness.js';

export const REDIS_CREDENTIALS = { ...credentialsOf(), administrator: { username: 'admin', password: 'of the administrator' } };

export const SERVICE = 'redis';
/** Small enough for three servers beside other tests. */
const MEMORY_BYTES = 64 * 1024 * 1024;
export const PORT = 6379;
export const ROWS = 'row_written';
/** Far above what a test lets a replica be away. */
const WAIT_TIMEOUT_MS = 60_000;

export type Ask = (...command: string[]) => Promise<unknown>;

export interface Connection {
  readonly ask: Ask;
  close(): void;
}

/** A plain connection that breaks when its server does. */
export const connectTo = async (address: { host: string; port: number }, login: { user: string; password: string }): Promise<Connection> => {
  const ca = authorityAt(address.host);
  const socket = { ...address, connectTimeout: 30_000, reconnectStrategy: false as const, ...(ca === undefined ? {} : { tls: true as const, ca }) };
  const client = createClient({ username: login.user, password: login.password, RESP: 2, socket, disableOfflineQueue: true });
  client.on('error', () => undefined);
  await client.connect();
  return { ask: (...command) => client.sendCommand(command), close: () => client.destroy() };
};

/** One question as the superuser, unless told otherwise. */
export const ask = async (node: EngineNode, command: string[], login: { user: string; password: string } = REDIS_CREDENTIALS.superuser): Promise<unknown> => {
  const connection = await connectTo({ host: node.machine.address, port: node.port }, login);
  try {
    return await connection.ask(...command);
  } finally {
    connection.close();
  }
};

/** Creates or changes an account, as the superuser would by hand. */
export const setUser = async (node: EngineNode, { user, password }: { user: string; password: string }, rights: readonly string[] = []): Promise<void> => {
  await ask(node, ['ACL', 'SETUSER', user, 'on', 'resetpass', `>${password}`, ...rights]);
  await ask(node, ['ACL', 'SAVE']);
};

/** Runs writes one after the other, and waits until so many replicas have confirmed them. A refusal is answered as text. */
export const askConfirmed = async (node: EngineNode, replicas: number, writes: readonly string[][]): Promise<string[]> => {
  // WAIT is about what its own connection wrote.
  const connection = await connectTo({ host: node.machine.address, port: node.port }, REDIS_CREDENTIALS.application);
  try {
    const answers: string[] = [];
    for (const write of writes) answers.push(String(await connection.ask(...write).catch(String)));
    const confirmed = Number(await connection.ask('WAIT', String(replicas), String(WAIT_TIMEOUT_MS)));
    if (confirmed < replicas) throw new Error(`${confirmed} replicas of ${node.name} confirmed.`);
    return answers;
  } finally {
    connection.close();
  }
};

const STARTER = 'start-server.sh';
/** Each crash within a minute doubles the time until the machine starts the server again, up to 10 s; the killed primary of a shard waits for 15 s more. */
const RESTART_MS_MAX = 60_000;

/** A power cut takes what the disk did not have yet: the log ends where `lose` began. Answers when the machine has started the server again. */
export const powerCut = async (node: EngineNode, lose: () => Promise<void> = async () => undefined): Promise<void> => {
  const [log, bytes] = endOfLog(node);
  await lose();
  const { pid } = await node.machine.serviceStatus(SERVICE);
  if (pid === undefined) throw new Error(`${node.name} does not run.`);
  // It cannot start before its log is cut.
  const move = (from: string, to: string): Promise<unknown> => node.machine.run({ argv: ['mv', from, to], timeoutMs: RESTART_MS_MAX });
  await move(STARTER, 'away');
  process.kill(pid, 'SIGKILL');
  await eventually('it is dead', async () => (await node.machine.serviceStatus(SERVICE)).pid !== pid, RESTART_MS_MAX);
  truncateSync(log, bytes);
  await node.machine.writeFile('boot', 'before the power cut\n');
  await move('away', STARTER);
  await eventually('it has read its log', async () => String(await ask(node, ['INFO', 'persistence']).catch(() => '')).includes('\nloading:0'), RESTART_MS_MAX);
};

const endOfLog = ({ machine }: EngineNode): [string, number] => {
  const single = join(machine.dataDirectory, 'data/appendonly.aof');
  if (existsSync(single)) return [single, statSync(single).size];
  const folder = join(machine.dataDirectory, 'data/appendonlydir');
  const logs = readdirSync(folder).filter((name) => name.endsWith('.incr.aof')).map((name) => join(folder, name));
  const newest = logs.sort((one, other) => statSync(one).mtimeMs - statSync(other).mtimeMs).at(-1);
  if (newest === undefined) throw new Error(`${folder} holds no log.`);
  return [newest, statSync(newest).size];
};

/**
 * A client that wants certainty: where the cluster is synchronous, a write is acknowledged to it once WAIT says that a replica has
 * it. The server alone would answer before.
 */
const rowsOf = ({ ask: send, close }: Connection): RowClient => {
  let synchronous = false;
  return {
    prepare: async () => {
      synchronous = String(await send('INFO', 'replication')).includes('min_slaves_good_slaves');
    },
    write: async (id) => {
      if (Number(await send('SADD', ROWS, String(id))) !== 1) throw new Error(`Row ${id} is there already.`);
      if (synchronous && Number(await send('WAIT', '1', String(WAIT_TIMEOUT_MS))) < 1) throw new Error('No replica has it.');
    },
    read: async () => ((await send('SMEMBERS', ROWS)) as string[]).map(Number).sort((one, other) => one - other),
    close: async () => close(),
  };
};

/** Valkey or Redis on machines whose processes run on this computer. */
export const redisHarness = (
  flavour: RedisFlavour,
  version: string,
  createMachine: (name: string, port: number) => Promise<Machine>,
  destroy: () => Promise<void>,
): EngineHarness => ({
  engine: new RedisEngine(flavour),
  credentials: REDIS_CREDENTIALS,
  createNode: async (name) => ({ machine: await createMachine(name, PORT), name, port: PORT, engineVersion: version, memoryBytes: MEMORY_BYTES }),
  connect: async (node) => rowsOf(await connectTo({ host: node.machine.address, port: node.port }, REDIS_CREDENTIALS.application)),
  reservationsOn: async (node) => ((await ask(node, ['ACL', 'USERS'])) as string[]).filter((user) => user.startsWith(`${REDIS_CREDENTIALS.replication.user}:`)),
  parameter: { name: 'slowlog-max-len', value: '77', read: async (node) => ((await ask(node, ['CONFIG', 'GET', 'slowlog-max-len'])) as string[])[1] ?? '' },
  // The port takes nothing else.
  connectedInClear: async (node) => (((await ask(node, ['CONFIG', 'GET', 'port'])) as string[])[1] === '0' ? [] : ['whoever comes']),
  greetAs: async (socket, encrypts) => {
    if (encrypts) return;
    await once(socket, 'data');
    socket.write('+OK\r\n');
  },
  freeze: async (node) => {
    const { pid } = await node.machine.serviceStatus(SERVICE);
    if (pid === undefined) throw new Error(`${node.name} does not run.`);
    process.kill(pid, 'SIGSTOP');
    return async () => void process.kill(pid, 'SIGCONT');
  },
  wayAfterDivergence: 'clone',
  wayAfterAbsence: 'clone',
  makeRewindImpossible: async () => undefined,
  midCopyMs: 10,
  leaveHalfCopy: async ({ machine }) => {
    await machine.writeFile('copy-unfinished', '');
    await machine.run({ argv: ['mkdir', '-p', `${machine.dataDirectory}/data/appendonlydir`], timeoutMs: 10_000 });
    await machine.writeFile('data/temp-7.42.rdb', 'half');
    await machine.writeFile('data/appendonlydir/appendonly.aof.manifest', 'file half');
  },
  destroy,
});

/** Servers without certificates, as older clusters have them. For tests whose clients do not know the authority. */
export const clearRedisHarness: typeof redisHarness = (...given) => {
  const harness = redisHarness(...given);
  harness.engine.certify = async () => false;
  return harness;
};
