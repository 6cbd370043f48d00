import type { ClientSpec, SnippetTarget } from '@holdfast/domain';
import { hostAndPort } from '../../kit/spec/values.js';

const text = ({ seeds, user, password }: SnippetTarget): string =>
  [
    "import { readFileSync } from 'node:fs';",
    "import { Client } from '@opensearch-project/opensearch';",
    '',
    'const client = new Client({',
    `  nodes: [${seeds.map(({ host, port }) => `'https://${hostAndPort(host, port)}'`).join(', ')}],`,
    `  auth: { username: ${JSON.stringify(user)}, password: ${JSON.stringify(password)} },`,
    "  ssl: { ca: readFileSync('ca.pem') },",
    '});',
  ].join('\n');

export const CLIENT: ClientSpec = {
  scheme: 'http',
  encrypted: { scheme: 'https', query: '' },
  snippet: { title: 'Node.js, with @opensearch-project/opensearch', text },
};
