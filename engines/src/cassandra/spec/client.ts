import type { ClientSpec } from '@holdfast/domain';
import { hostAndPort } from '../../kit/spec/values.js';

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
        `  contactPoints: ${JSON.stringify(seeds.map(({ host, port }) => hostAndPort(host, port)))},`,
        `  localDataCenter: '${DATA_CENTER}',`,
        `  keyspace: ${JSON.stringify(database)},`,
        `  credentials: { username: ${JSON.stringify(user)}, password: ${JSON.stringify(password)} },`,
        "  sslOptions: { ca: readFileSync('ca.pem'), rejectUnauthorized: true },",
        '  queryOptions: { consistency: cassandra.types.consistencies.localQuorum },',
        '});',
        '// Only idempotent statements are retried when a node restarts.',
        "const { rows } = await client.execute('SELECT release_version FROM system.local', [], { isIdempotent: true });",
        'console.log(rows);',
        'await client.shutdown();',
      ].join('\n'),
  },
};
