import { type ChildProcess, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient } from '@redis/client';
import type { ServerIdentity } from '@holdfast/domain';
import { findSoftware } from '@holdfast/engines/programs';
import { toolsDirectory } from '../contracts/machines/machine.local-harness.js';
import type { ForeignServer, Login, ShopClient } from './foreign-server.js';
import { freePort } from './free-ports.js';
import { holdsSoon } from './holds-soon.js';

export interface ForeignRedisOptions {
  readonly engine: 'valkey' | 'redis';
  readonly version: string;
  /** Further lines of the configuration file. */
  readonly settings?: readonly string[];
  /** With a certificate, the server accepts only TLS. */
  readonly identity?: ServerIdentity;
}

export interface ForeignRedis extends ForeignServer {
  /** Runs commands as the server's owner, on one connection, and returns the last reply. */
  run(...commands: readonly (readonly (string | Buffer)[])[]): Promise<unknown>;
  /** Removes the files of a server that has crashed. */
  loseData(): void;
}

/** As docs/reference/engines/valkey-migration.md gives them. */
export const MIGRATION_RIGHTS = '%R~* %R~ +@read +select +info +eval_ro +function|list +acl|users +pubsub|numsub +psync +replconf +replicaof +client|kill +config|get +config|set +config|rewrite +command|list ~holdfast_migration_* +set +del +migrate';
export const LIBRARY = "#!lua name=shop\nredis.register_function{function_name='greet', callback=function() return 'hello' end, flags={'no-writes'}}";
/** Not valid as UTF-8. */
export const BINARY_KEY = Buffer.from([0xff, 0, 13, 10, 0x80]);

const SHOP = [
  ['SET', 'motto', 'Grüße "to"\r\nall'],
  ['SET', BINARY_KEY, BINARY_KEY],
  ['SET', 'session', 'of a customer', 'EX', '86400'],
  ['HSET', 'customer:1', 'name', 'Ada', 'town', 'London'],
  ['SADD', 'tags', 'new', 'used', 'rare'],
  ['ZADD', 'prices', '0.1', 'pin', '19.99', 'book', 'inf', 'moon'],
  ['RPUSH', 'queue', 'one', 'two'],
  ['PFADD', 'visitors', 'a', 'b'],
  ['XADD', 'events', '1-1', 'kind', 'opened'],
  ['XADD', 'events', '2-1', 'kind', 'closed'],
  ['XGROUP', 'CREATE', 'events', 'mailers', '0'],
  ['XREADGROUP', 'GROUP', 'mailers', 'first', 'COUNT', '1', 'STREAMS', 'events', '>'],
  ['FUNCTION', 'LOAD', LIBRARY],
  ['SELECT', '3'],
  ['SET', 'elsewhere', 'in another database'],
];
const VALUE_BYTES = 1024;
const KEYS_AT_ONCE = 1_000;

/** Whether each address has answered with TLS. */
const encrypts = new Map<string, boolean>();

/** Connects with or without TLS, whichever the server takes. */
export const connectRedis = async ({ host, port, user, password }: Login): Promise<{ ask: (...command: readonly (string | Buffer)[]) => Promise<unknown>; close: () => void }> => {
  const attempt = async (tls: boolean): ReturnType<typeof connectRedis> => {
    const socket = { host, port, connectTimeout: 30_000, reconnectStrategy: false as const, ...(tls ? { tls, rejectUnauthorized: false } : {}) };
    const client = createClient({ username: user, password, RESP: 2, socket, disableOfflineQueue: true });
    // The running command reports it.
    client.on('error', () => undefined);
    await client.connect();
    encrypts.set(`${host}:${port}`, tls);
    return { ask: (...command) => client.sendCommand([...command]), close: () => (client.isOpen ? client.destroy() : undefined) };
  };
  // A server with TLS closes a plain connection at once. The other way round, it would wait for more.
  const known = encrypts.get(`${host}:${port}`) ?? false;
  return attempt(known).catch((error: unknown) => {
    if (/WRONGPASS|ECONNREFUSED/.test(String(error))) throw error;
    encrypts.delete(`${host}:${port}`);
    if (known) throw error;
    return attempt(true);
  });
};

const connectShop = async (login: Login): Promise<ShopClient> => {
  // The read-write address leads now to a side with TLS, and now to one without.
  encrypts.delete(`${login.host}:${login.port}`);
  const { ask, close } = await connectRedis(login);
  return {
    order: async (number) => void (await ask('RPUSH', 'orders', String(number))),
    orders: async () => ((await ask('LRANGE', 'orders', '0', '-1')) as string[]).map(Number).sort((one, other) => one - other),
    close: async () => close(),
  };
};

/** Starts a server on loopback, with a configuration file and an append-only file. */
export const startForeignRedis = async ({ engine, version, settings = [], identity }: ForeignRedisOptions): Promise<ForeignRedis> => {
  const [{ binDirectory }, port] = await Promise.all([findSoftware(engine, version, toolsDirectory), freePort()]);
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-foreign-'));
  const [config, pem] = [join(folder, 'server.conf'), join(folder, 'server.pem')];
  const at = { host: '127.0.0.1', port };
  const [owner, shop] = [{ ...at, user: 'owner', password: 'owner-secret-8' }, { ...at, user: 'shop', password: 'shop-secret-9' }];
  const source = { ...at, user: 'mover', password: 'a "source\'s" $ecret\\10', databases: [], excludedTables: [] };
  if (identity !== undefined) writeFileSync(pem, identity.key + identity.certificate + identity.authority);
  const listening = identity === undefined ? [`port ${port}`] : ['port 0', `tls-port ${port}`, 'tls-auth-clients no', ...['cert', 'key', 'ca-cert'].map((file) => `tls-${file}-file ${pem}`)];
  const users = ['user default off', `user owner on >${owner.password} ~* &* +@all`, `user shop on >${shop.password} ~* &* +@all -@admin`, `user mover on ${JSON.stringify(`>${source.password}`)} ${MIGRATION_RIGHTS}`];
  writeFileSync(config, ['bind 127.0.0.1', ...listening, `dir ${folder}`, 'logfile server.log', 'appendonly yes', 'save ""', 'repl-diskless-sync-delay 0', ...users, ...settings, ''].join('\n'));

  const run: ForeignRedis['run'] = async (...commands) => {
    const { ask, close } = await connectRedis(owner);
    return (await Promise.all(commands.map((command) => ask(...command))).finally(close)).at(-1);
  };
  let server: ChildProcess | undefined;
  const restart = async (): Promise<void> => {
    server ??= spawn(join(binDirectory, `${engine}-server`), [config], { cwd: folder, stdio: ['ignore', 'ignore', 'inherit'] });
    await holdsSoon(async () => void (await run(['DBSIZE'])));
  };
  const crash = async (): Promise<void> => {
    if (server?.kill('SIGKILL')) await once(server, 'exit');
    server = undefined;
  };
  await restart();
  if (!settings.includes('cluster-enabled yes')) await run(...SHOP);
  let filled = 0;
  return {
    source: { ...source, ...(identity === undefined ? { tls: 'disable' } : { tls: 'verify-full', authority: identity.authority }) },
    shop, run, crash, restart,
    connect: connectShop,
    fill: async (bytes) => {
      for (let left = bytes; left > 0; left -= KEYS_AT_ONCE * VALUE_BYTES) {
        await run(['MSET', ...Array.from({ length: KEYS_AT_ONCE }, () => [`filler:${filled++}`, randomBytes(VALUE_BYTES / 2).toString('hex')]).flat()]);
      }
    },
    leftovers: async () => {
      const set = (await run(['CONFIG', 'GET', 'masteruser', 'masterauth', 'replicaof'])) as string[];
      const keys = (await run(['KEYS', 'holdfast_migration_*'])) as string[];
      const saved = readFileSync(config, 'utf8').split('\n').filter((line) => /holdfast_migration_\w|^replicaof/.test(line));
      const replicas = String(await run(['INFO', 'replication'])).match(/^slave\d+:.*/gm) ?? [];
      return [...set.filter((_, index) => index % 2 === 0 && set[index + 1] !== ''), ...keys, ...saved, ...replicas];
    },
    loseData: () => rmSync(join(folder, 'appendonlydir'), { recursive: true }),
    destroy: async () => {
      await crash();
      rmSync(folder, { recursive: true, force: true });
    },
  };
};
