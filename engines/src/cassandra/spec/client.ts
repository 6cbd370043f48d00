import type { ClientSpec } from '@holdfast/domain';

/** The name that Cassandra gives the only data centre of a cluster. */
export const DATA_CENTER = 'datacenter1';

export const CLIENT: ClientSpec = {
  scheme: 'cassandra',
  encrypted: { scheme: 'cassandra', query: '' },
  snippet: {
    title: 'Node.js, with cassandra-driver',
    text: ({ seeds, user, password, database }) =>
      [
        "import { readFileSync } from 'node:fs';",
        "import cassandra from 'cassandra-driver';",
        '',
        'const client = new cassandra.Client({',
        `  contactPoints: ${JSON.stringify(seeds.map(({ host, port }) => `${host.includes(':') ? `[${host}]` : host}:${port}`))},`,
        `  localDataCenter: '${DATA_CENTER}',`,
        `  keyspace: ${JSON.stringify(database)},`,
        `  credentials: { username: ${JSON.stringify(user)}, password: ${JSON.stringify(password)} },`,
        "  sslOptions: { ca: readFileSync('ca.pem'), rejectUnauthorized: true },",
        '  queryOptions: { consistency: cassandra.types.consistencies.localQuorum },',
        '});',
      ].join('\n'),
  },
};
