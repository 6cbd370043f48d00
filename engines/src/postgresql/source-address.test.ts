import { expect, it } from '@jest/globals';
import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { renderHba } from './configuration.js';
import { defaultClientNetworks } from './server.js';

const CREDENTIALS = { replication: { user: 'replicator', password: 'secret' } } as EngineCredentials;

// Behind a proxy on a node, every client comes from the server's own address or a peer's.
it.each(['10.0.0.5', '2001:db8::5'])('lets no source address read or change more than another on a server at %s', (address) => {
  const networks = defaultClientNetworks({ machine: { address } } as EngineNode);
  const rules = renderHba(CREDENTIALS, networks, true).trim().split('\n').slice(1);
  // For backups. It needs the password that reads the same from any address.
  expect(rules.pop()).toBe('hostnossl replication "replicator" samehost scram-sha-256');
  expect(new Set(rules.map((rule) => rule.split(' ').slice(3).join(' ')))).toEqual(new Set(['all reject', 'all scram-sha-256']));
  expect(rules.filter((rule) => !/^hostssl |reject$/.test(rule))).toEqual([expect.stringContaining('"holdfast_check"')]);
});
