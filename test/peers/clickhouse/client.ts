import { ClickHouseLogLevel, createClient, type ClickHouseClient } from '@clickhouse/client';
import type { PeersSubject, PeersTarget } from '../peers-client.js';
import { installStandIn } from './stand-in.js';

// With the variable set, the same suites run on a real server.
process.env['HOLDFAST_CLICKHOUSE'] ||= await installStandIn();

const clientsOf = ({ seeds, user, password, database, authority }: PeersTarget): ClickHouseClient[] =>
  seeds.map(({ host, port }) =>
    createClient({
      url: `${authority === undefined ? 'http' : 'https'}://${host}:${port}`,
      username: user,
      password,
      database,
      request_timeout: 120_000,
      log: { level: ClickHouseLogLevel.OFF },
      ...(authority !== undefined && { tls: { ca_cert: Buffer.from(authority) } }),
    }),
  );

export const SUBJECT: PeersSubject = {
  engine: 'clickhouse',
  version: '26',
  mode: 'sharded',
  parameter: { name: 'max_execution_time', value: '600' },
  encrypts: true,
  portsOfStandIn: [18123, 19000],
  connect: async (target) => {
    const clients = clientsOf(target);
    const first = clients[0] as ClickHouseClient;
    const everywhere = async (...statements: string[]): Promise<void> => {
      for (const client of clients) for (const query of statements) await client.command({ query });
    };
    await first.command({ query: 'SELECT 1' });
    return {
      create: (name) =>
        everywhere(
          `CREATE TABLE ${name}_local (id UInt32) ENGINE = MergeTree ORDER BY id`,
          `CREATE TABLE ${name} AS ${name}_local ENGINE = Distributed(default, currentDatabase(), ${name}_local, id)`,
        ),
      drop: (name) => everywhere(`DROP TABLE ${name} SYNC`, `DROP TABLE ${name}_local SYNC`),
      write: async (table, id) => void (await first.insert({ table, values: [{ id }], format: 'JSONEachRow' })),
      read: async (name) => (await (await first.query({ query: `SELECT id FROM ${name}`, format: 'JSONEachRow' })).json<{ id: number }>()).map(({ id }) => id),
      close: async () => void (await Promise.all(clients.map((client) => client.close()))),
    };
  },
};
