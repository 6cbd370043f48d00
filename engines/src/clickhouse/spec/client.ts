import type { ClientSpec } from '@holdfast/domain';
import { hostAndPort } from '../../kit/spec/values.js';
import { PORTS } from './ports.js';

export const CLIENT: ClientSpec = {
  scheme: 'http',
  encrypted: { scheme: 'https', query: '' },
  snippet: {
    title: 'Node.js, with @clickhouse/client',
    text: ({ seeds, user, password, database }) =>
      [
        "import { readFileSync } from 'node:fs';",
        "import { createClient } from '@clickhouse/client';",
        '',
        `const nodes = ${JSON.stringify(seeds.map(({ host, port }) => `https://${hostAndPort(host, port)}`))};`,
        'const client = createClient({',
        '  url: nodes[0], // This client does not fail over. Use another node before this one is removed.',
        ...Object.entries({ username: user, password, database }).map(([name, value]) => `  ${name}: ${JSON.stringify(value)},`),
        "  tls: { ca_cert: readFileSync('ca.pem') },",
        '});',
      ].join('\n'),
  },
  session: {
    command: ({ host, user, password, database, authorityFile }) => ({
      programs: ['clickhouse'],
      argv: ['client', '--secure', '--host', host, '--port', String(PORTS.native), '--user', user, '--database', database],
      env: { CLICKHOUSE_PASSWORD: password, ...(authorityFile !== undefined && { SSL_CERT_FILE: authorityFile }) },
    }),
    sources: (version) => [['clickhouse', version]],
  },
};
