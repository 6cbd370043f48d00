import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, chownSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { EmbeddedPostgres, locatePostgres, unprivilegedUser } from '@holdfast/infra/toolchain';
import pg from 'pg';
import { eventually } from './api-client.js';
import { startEventStoreServer, toolsDirectory } from './event-store-server.js';
import { freePorts } from './free-ports.js';
import { startRelay, type TcpRelay } from './tcp-relay.js';

const PATIENCE_MS = 120_000;

export type Loss = 'is killed' | 'falls silent';

/** Holdfast's own database on real servers, of which one is the primary and the next its synchronous replica. Clients reach each through a relay. */
export interface DatabaseServers {
  /** Names all hosts, the first primary last. */
  readonly url: string;
  readonly relays: readonly TcpRelay[];
  /** Copies the primary to the next server, and returns when that confirms its commits. */
  addReplica(): Promise<void>;
  losePrimary(how: Loss): Promise<void>;
  promote(): Promise<void>;
  /** Asks the present primary, past its relay. */
  ask(sql: string): Promise<Record<string, unknown>[]>;
  stop(): Promise<void>;
}

export const startDatabaseServers = async (count: number): Promise<DatabaseServers> => {
  const first = await startEventStoreServer();
  const servers: { readonly url: string; kill(): Promise<void> }[] = [first];
  const ports = [Number(new URL(first.url).port), ...(await freePorts(count - 1))];
  const relays = await Promise.all(ports.map((port) => startRelay(port)));
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-replicas-'));
  chmodSync(folder, 0o755);
  let primary = 0;
  const urlOfPrimary = (): string => servers[primary]?.url ?? '';
  const ask = (sql: string): Promise<Record<string, unknown>[]> => askAt(urlOfPrimary(), sql);
  return {
    url: first.url.replace(
      `127.0.0.1:${ports[0]}`,
      relays
        .map(({ port }) => `127.0.0.1:${port}`)
        .reverse()
        .join(','),
    ),
    relays,
    ask,
    addReplica: async () => {
      servers.push(await startReplica(urlOfPrimary(), folder, ports[servers.length] ?? 0));
      await ask(`alter system set synchronous_standby_names = '*'`);
      await ask('select pg_reload_conf()');
      await eventually('the replica confirms commits', PATIENCE_MS, async () => (await ask(`select from pg_stat_replication where sync_state = 'sync'`))[0]);
    },
    losePrimary: async (how) => (how === 'is killed' ? servers[primary]?.kill() : relays[primary]?.fallSilent()),
    promote: async () => {
      primary += 1;
      await ask('select pg_promote()');
    },
    stop: async () => {
      await Promise.all([...relays.map((relay) => relay.close()), ...servers.map((server) => server.kill())]);
      await first.stop();
      rmSync(folder, { recursive: true, force: true });
    },
  };
};

const askAt = async (connectionString: string, sql: string): Promise<Record<string, unknown>[]> => {
  const client = new pg.Client({ connectionString });
  await client.connect();
  return (await client.query<Record<string, unknown>>(sql).finally(() => client.end())).rows;
};

const startReplica = async (primaryUrl: string, folder: string, port: number): Promise<EmbeddedPostgres> => {
  const [programs = '', runAs, directory] = [locatePostgres(toolsDirectory()), unprivilegedUser(), mkdtempSync(join(folder, 'server-'))];
  const { password, port: from } = new URL(primaryUrl);
  const data = join(directory, 'data');
  if (runAs !== undefined) chownSync(directory, runAs.uid, runAs.gid);
  writeFileSync(join(directory, 'password'), password);
  const args = ['-h', '127.0.0.1', '-p', from, '-U', 'holdfast', '-D', data, '--checkpoint=fast', '--no-sync', '--write-recovery-conf'];
  await promisify(execFile)(join(programs, 'pg_basebackup'), args, { cwd: directory, env: { PGPASSWORD: password }, ...runAs });
  const server = new EmbeddedPostgres({
    programs,
    directory,
    host: '127.0.0.1',
    port,
    database: 'holdfast',
    logFile: `${directory}.log`,
    ...(runAs && { runAs }),
  });
  await server.start();
  return server;
};

/** An address in front of a server. A change of `to` leaves the open connections where they are, as a change of a DNS record does. */
export interface Forwarder {
  readonly port: number;
  to: number;
  /** How long a new connection waits before the server sees it, as on a busy computer. */
  delayMs: number;
  close(): void;
}

export const startForwarder = async (to: number): Promise<Forwarder> => {
  const sockets: Socket[] = [];
  const server = createServer((client) => {
    sockets.push(client.on('error', () => client.destroy()));
    const port = forwarder.to;
    setTimeout(() => {
      if (client.destroyed) return;
      const upstream = connect(port, '127.0.0.1').on('error', () => client.destroy());
      client
        .on('close', () => upstream.destroy())
        .pipe(upstream)
        .pipe(client);
    }, forwarder.delayMs);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const close = (): void => {
    for (const socket of sockets) socket.destroy();
    server.close();
  };
  const forwarder: Forwarder = { port: (server.address() as AddressInfo).port, to, delayMs: 0, close };
  return forwarder;
};
