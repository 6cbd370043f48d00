import { expect, it } from '@jest/globals';
import type { RepositoryLogin } from '../ports/backups.js';
import { withNewLogin } from './backups.rules.js';
import { evolveBackups, NO_BACKUPS, type ClusterBackups } from './backups.state.js';
import { keepingConfinement, nodeAccessOf } from './confinement.js';

const KEY = { accessKeyId: 'new' };
const NODE_KEY = { nodeAccessKeyId: 'node', nodeSecretAccessKey: 'secret' };

it.each<[RepositoryLogin, RepositoryLogin, RepositoryLogin]>([
  [KEY, {}, KEY],
  [KEY, { confineNodes: true }, { ...KEY, confineNodes: true }],
  [KEY, NODE_KEY, { ...KEY, ...NODE_KEY, confineNodes: true }],
  [{ confineNodes: false }, NODE_KEY, { confineNodes: false }],
  [{ nodeSecretAccessKey: 'half' }, NODE_KEY, { nodeSecretAccessKey: 'half' }],
])('the login %j after %j is %j', (given, former, kept) => expect(keepingConfinement(given, former)).toEqual(kept));

it.each([
  ['s3', 'append-only'],
  ['borg', 'own-cluster'],
] as const)('each login of %s decides what the nodes reach', (kind, best) => {
  const location = { kind, url: 'somewhere' };
  let state: ClusterBackups = { ...NO_BACKUPS, repositories: [{ id: 'r', location }] };
  const accesses = [{ confineNodes: true }, KEY, NODE_KEY].map((login) => {
    for (const event of withNewLogin(state, location, login)?.events ?? []) state = evolveBackups(state, event, '');
    return nodeAccessOf(location, state.repositories[0]?.hasConfinedNodes);
  });
  expect(accesses).toEqual([best, 'shared', best]);
});
