import type { ClientSpec, SnippetTarget } from '@holdfast/domain';

/** The client has no option for a CA. Go reads these variables, and then trusts no other. */
export const trusting = (authorityFile: string): Record<string, string> => ({ SSL_CERT_FILE: authorityFile, SSL_CERT_DIR: '/nonexistent' });

const snippet = ({ seeds: [seed], user, password, database, isEncrypted }: SnippetTarget): string =>
  [
    ...(isEncrypted ? ['import { readFileSync } from "node:fs";'] : []),
    'import { InfluxDB } from "influx";',
    '',
    'const influx = new InfluxDB({',
    ...Object.entries({ host: seed?.host, port: seed?.port, username: user, password, database }).map(
      ([name, value]) => `  ${name}: ${JSON.stringify(value)},`,
    ),
    ...(isEncrypted ? ['  protocol: "https",', '  options: { ca: readFileSync("ca.pem") },'] : []),
    '});',
  ].join('\n');

export const CLIENT: ClientSpec = {
  scheme: 'http',
  encrypted: { scheme: 'https', query: '' },
  snippet: { title: 'Node.js, with the package influx', text: snippet },
  session: {
    command: ({ host, port, user, password, database, authorityFile }) => ({
      programs: ['influx'],
      argv: ['-host', host, '-port', String(port), '-username', user, '-database', database, ...(authorityFile === undefined ? [] : ['-ssl'])],
      env: { INFLUX_PASSWORD: password, ...(authorityFile !== undefined && trusting(authorityFile)) },
    }),
    // The shell of version 1 serves both versions. The client of version 2 has the same name, and other options.
    fits: (printed) => printed.includes('InfluxDB shell version'),
    sources: () => [['influxdb', '1']],
  },
};
