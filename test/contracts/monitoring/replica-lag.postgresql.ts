import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { PostgresqlEngine } from '@holdfast/engines/postgresql';
import { expect, it } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { PgbouncerPool } from '@holdfast/infra/endpoints/pgbouncer';
import pg from 'pg';
import { connectTo, postgresqlHarness } from '../engines/postgresql/engine-postgresql.harness.js';
import { credentialsOf, deploy, writeRows } from '../engines/engine.harness.js';
import { eventually, request } from '../machines/machine.harness.js';
import type { LocalHarness } from '../machines/machine.local-harness.js';
import { identityFor } from '../engines/node-identity.js';
import { POOLED_PORT, PORTS, type LagScene, type Servers } from './replica-lag.scene.js';

const CREDENTIALS = credentialsOf();
/** The certificates of these servers do not name the endpoint. */
const TLS = { rejectUnauthorized: false };

const clientAt = async (host: string, port: number): Promise<pg.Client> => {
  const client = new pg.Client({ host, port, ssl: TLS, ...CREDENTIALS.application });
  client.on('error', () => undefined);
  await client.connect();
  return client;
};

export const startPostgresql = async (local: LocalHarness): Promise<Servers> => {
  const harness = { ...postgresqlHarness('18', (name, port) => local.provider.create(request([port], name)), local.destroy), credentials: CREDENTIALS };
  const { primary, replicas } = await deploy(harness, 'lag', 2);
  return {
    ...{ engine: 'postgresql', mode: 'primary-replica', credentials: CREDENTIALS },
    nodes: [primary, ...(replicas as [EngineNode, EngineNode])],
    write: (id) => writeRows(harness, primary, [id]),
    addressBehind: async (host, port) => {
      const client = await clientAt(host, port);
      return String((await client.query<{ host: string }>('select host(inet_server_addr())').finally(() => client.end())).rows[0]?.host);
    },
  };
};

/** Runs the statements as the superuser in the application's database; returns the last one's number of rows. */
const ask = async (node: EngineNode, ...statements: readonly string[]): Promise<number> => {
  const client = await connectTo(node, { ...CREDENTIALS.superuser, database: 'app' });
  try {
    let count = 0;
    for (const statement of statements) count = (await client.query(statement)).rows.length;
    return count;
  } finally {
    await client.end();
  }
};

const set = (node: EngineNode, setting: string): Promise<number> => ask(node, `alter system set ${setting}`, 'select pg_reload_conf()');

/** Sends a CancelRequest on a connection of its own: in clear as psql does, or over TLS as libpq 17 can. */
const cancel = async (client: pg.Client, isEncrypted: boolean): Promise<void> => {
  const { processID, secretKey } = client as unknown as { processID: number; secretKey: number };
  const message = (...words: number[]): Buffer => Buffer.from(Int32Array.of(4 + 4 * words.length, ...words).buffer).swap32();
  let socket: Socket = connect(client.port, client.host);
  if (isEncrypted) {
    socket.write(message(80_877_103));
    await once(socket, 'data');
    socket = connectTls({ socket, ...TLS });
  }
  const closed = new Promise((resolve) => socket.on('close', resolve));
  // Servers close such a connection without ending TLS properly.
  socket.on('error', () => socket.destroy());
  socket.resume().write(message(80_877_102, processID, secretKey));
  await closed;
};

const expectCancels = async ({ endpoint, servers }: LagScene, port: number): Promise<void> => {
  for (const isEncrypted of [false, true, false, true]) {
    const client = await clientAt(endpoint.address, port);
    const outcome = client.query('select pg_sleep(20)').then(() => 'it ran to its end', String);
    const sleeping = (): Promise<number[]> => Promise.all(servers.nodes.map((node) => ask(node, "select from pg_stat_activity where wait_event = 'PgSleep'")));
    await eventually('the query runs', async () => (await sleeping()).includes(1));
    await cancel(client, isEncrypted);
    expect(await outcome.finally(() => client.end())).toContain('canceling statement due to user request');
  }
};

export const postgresqlCases = (sceneOf: () => LagScene): void => {
  it('delivers cancel requests, in clear and over TLS, through the read-only address', () => expectCancels(sceneOf(), PORTS.readOnly));

  it('delivers them through the pooled address', async () => {
    const { endpoint, servers } = sceneOf();
    const [primary] = servers.nodes;
    const pool = new PgbouncerPool();
    await new PostgresqlEngine().admitPool(primary, 'pool-secret', CREDENTIALS);
    await pool.open(endpoint, {
      port: POOLED_PORT,
      readWritePort: PORTS.readWrite,
      password: 'pool-secret',
      clients: [],
      identity: await identityFor({ ...primary, machine: endpoint }),
    });
    await expectCancels(sceneOf(), POOLED_PORT).finally(() => pool.close(endpoint));
  });

  it('withholds a replica in a recovery conflict and one with an apply delay, also under another watcher, and takes them back', async () => {
    const scene = sceneOf();
    const [primary, blocked, delayed] = scene.servers.nodes;
    await set(blocked, 'max_standby_streaming_delay = -1');
    const holder = await connectTo(blocked, CREDENTIALS.application);
    await holder.query('begin; select from row_written');
    await ask(primary, 'alter table row_written add column note text');
    await scene.isReported(/^lag-2: .* 3 s behind.*lock that process \d+ holds .*is -1/);
    await scene.readersGoTo(delayed);
    await set(delayed, "recovery_min_apply_delay = '1h'");
    await ask(primary, 'alter table row_written drop column note');
    await scene.isReported(/lag-3: .*recovery_min_apply_delay is 1h/);
    await scene.readersGoTo(primary);

    await scene.restartWatcher();
    await scene.isReported(/lag-2: it fell behind/);
    expect(await scene.readFrom()).toEqual([primary.machine.address]);
    await Promise.all([holder.end(), set(delayed, 'recovery_min_apply_delay = 0')]);
    await scene.readersGoTo(blocked, delayed);
    await scene.watched.isWhole();
  });

  it('withholds a replica whose replay is paused', async () => {
    const scene = sceneOf();
    const [, paused, other] = scene.servers.nodes;
    await ask(paused, 'select pg_wal_replay_pause()');
    await scene.isReported(/^lag-2: .*Cause: replay is paused/);
    await scene.readersGoTo(other);
    await ask(paused, 'select pg_wal_replay_resume()');
    await scene.readersGoTo(paused, other);
  });
};
