import { describe, expect, it } from '@jest/globals';
import type { EngineCredentials } from '@holdfast/domain';
import { furtherUsers, renderUsers, replicaNameOf, replicaUser } from './users.js';

const CREDENTIALS: EngineCredentials = {
  superuser: { user: 'holdfast', password: 'one' },
  replication: { user: 'holdfast_replication', password: 'two' },
  application: { user: 'app', password: 'three', database: 'app' },
};

describe('the users of a Valkey or Redis server', () => {
  it('are written with hashes only, and nobody comes in without a name', () => {
    const text = renderUsers(CREDENTIALS);
    expect(text).toMatch(/^user default reset off ~\* [^#\n]*\nuser holdfast_check reset on nopass \+role\nuser holdfast reset on #[0-9a-f]{64} ~\* &\* \+@all\nuser app reset on #[0-9a-f]{64} .* -@admin -@dangerous /);
    expect(text).not.toMatch(/one|two|three/);
  });
  it('are backed up by Valkey 9.1 in words that 9.0 knows', () => {
    expect(furtherUsers('user reports on ~* alldbs +get (~a alldbs +set)', CREDENTIALS)).toBe('user reports on ~* +get (~a +set)\n');
  });
  it('keep the replicas that were let in, and those of people with their passwords', () => {
    const kept = ['user holdfast_replication:vk-2 on #aa +psync\n', 'user app on #bb ~* +@all\n', 'user reports on #cc ~* +@read\n'];
    const text = renderUsers(CREDENTIALS, `${kept.join('')}user default on nopass +@all\nuser holdfast on #dd +@all\nuser holdfast_backdoor on nopass +@all\n`);
    for (const line of kept) expect(text).toContain(line);
    expect(text.match(/^user app /gm)).toHaveLength(1);
    for (const word of ['#dd', 'backdoor', 'default on']) expect(text).not.toContain(word);
  });
  it('have an administrator where one is wanted', () => {
    expect(renderUsers(CREDENTIALS)).not.toContain('user admin ');
    expect(renderUsers({ ...CREDENTIALS, administrator: { username: 'admin', password: 'four' } })).toMatch(/^user admin reset on #[0-9a-f]{64} .* -@admin -@dangerous .*\+slowlog/m);
  });
  it('share one for replication where data is spread over shards', () => {
    expect(renderUsers(CREDENTIALS, '', true)).toMatch(/^user holdfast_replication reset on #[0-9a-f]{64} \+psync .*\+restore/m);
  });
  it('tell a replica by its user', () => {
    expect(replicaNameOf(CREDENTIALS, replicaUser(CREDENTIALS, 'vk-3'))).toBe('vk-3');
    expect(replicaNameOf(CREDENTIALS, 'app')).toBeUndefined();
  });
});
