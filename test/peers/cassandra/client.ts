import cassandra, { type Client } from 'cassandra-driver';
import type { PeersSubject, PeersTarget } from '../peers-client.js';

export const connectTo = async ({ seeds, user, password, authority }: Omit<PeersTarget, 'mode' | 'database'>): Promise<Client> => {
  const client = new cassandra.Client({
    contactPoints: seeds.map(({ host, port }) => `${host}:${port}`),
    localDataCenter: 'datacenter1',
    credentials: { username: user, password },
    ...(authority !== undefined && { sslOptions: { ca: authority, rejectUnauthorized: true } }),
    queryOptions: { consistency: cassandra.types.consistencies.localQuorum, isIdempotent: true },
    protocolOptions: { maxVersion: 4, maxSchemaAgreementWaitSeconds: 60 },
    socketOptions: { readTimeout: 30_000 },
    monitorReporting: { enabled: false },
  });
  try {
    await client.connect();
    return client;
  } catch (error) {
    await client.shutdown();
    throw error;
  }
};

export const SUBJECT: PeersSubject = {
  engine: 'cassandra',
  version: '5',
  mode: 'multi-primary',
  parameter: { name: 'tombstone_warn_threshold', value: '2000' },
  encrypts: true,
  connect: async (target) => {
    const client = await connectTo(target);
    const table = (name: string): string => `${target.database}."${name}"`;
    const run = async (statement: string): Promise<void> => {
      await client.execute(statement);
    };
    return {
      // The keyspace decides the number of copies.
      create: (name) => run(`CREATE TABLE IF NOT EXISTS ${table(name)} (id int PRIMARY KEY)`),
      drop: (name) => run(`DROP TABLE ${table(name)}`),
      write: (name, id) => run(`INSERT INTO ${table(name)} (id) VALUES (${id})`),
      read: async (name) => {
        const ids: number[] = [];
        for await (const row of await client.execute(`SELECT id FROM ${table(name)}`)) ids.push(row['id'] as number);
        return ids;
      },
      close: () => client.shutdown(),
    };
  },
};
