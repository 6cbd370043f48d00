import type { ClientSpec } from '@holdfast/domain';
import { assignments } from '../../kit/spec/connection-texts.js';

export const clientOf = (software: string): ClientSpec => ({
  scheme: 'redis',
  encrypted: { scheme: 'rediss', query: '' },
  formats: [
    {
      driver: 'env',
      title: '.env',
      text: ({ host, port, user, password }) => assignments({ REDIS_HOST: host, REDIS_PORT: port, REDIS_USER: user, REDIS_PASSWORD: password }).join('\n'),
    },
  ],
  session: {
    command: ({ host, port, user, password, authorityFile, isSeed }) => ({
      programs: ['valkey-cli', 'redis-cli'],
      argv: [
        '-h',
        host,
        '-p',
        String(port),
        '--user',
        user,
        ...(authorityFile === undefined ? [] : ['--tls', '--cacert', authorityFile]),
        ...(isSeed ? ['-c'] : []),
      ],
      env: { REDISCLI_AUTH: password },
    }),
    // Not every package of this family holds the client; that of Valkey 8 does.
    sources: (version) => [
      [software, version],
      ['valkey', '8'],
    ],
  },
});
