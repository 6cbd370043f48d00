import { expect, it } from '@jest/globals';
import type { BackupRepositories } from '../ports/backups.js';
import { SecretNotFound } from '../ports/secrets.js';
import { allKeysOf, backupKeyReference, ensureBackupKeys, isKeyUndelivered, readBackupKeys, replacedKeyMark, unneededKey } from './backup-keys.js';
import { backupIdsOf, evolveBackups, NO_BACKUPS, type BackupEvent, type ClusterBackups, type TakenBackup } from './backups.state.js';

const after = (state: ClusterBackups, ...events: BackupEvent[]): ClusterBackups => events.reduce((before, event) => evolveBackups(before, event, 'now'), state);
const place = (backupId: string) => ({ backupId, repositoryId: 'r' });
const started = (id: string): BackupEvent => ({ type: 'BackupStarted', data: place(id) });
const taken = (id: string): BackupEvent => ({ type: 'BackupTaken', data: { backup: { id } as TakenBackup } });
const deleted = (id: string): BackupEvent => ({ type: 'BackupDeleted', data: { ...place(id), cause: 'expired' } });
const purged = (backupId: string): BackupEvent => ({ type: 'BackupPurged', data: { backupId } });
const rotated = (keyId: string): BackupEvent => ({ type: 'BackupKeyRotated', data: { keyId } });
const delivered = (keyId: string): BackupEvent => ({ type: 'BackupKeyDelivered', data: { keyId } });
const unneeded = (state: ClusterBackups): string | undefined => unneededKey(state, backupIdsOf(state));

it('a rotation asks for a new recovery file, and keeps the former key while a node may write with it', () => {
  const state = after({ ...NO_BACKUPS, isRevealed: true }, rotated('a'));
  expect(state).toMatchObject({ keyId: 'a', formerKeys: [{ id: 'first' }], keyRotatedAt: 'now', isRevealed: false });
  expect([NO_BACKUPS, state, after(state, delivered('a'))].map((each) => [isKeyUndelivered(each), unneeded(each)])).toEqual([
    [false, undefined],
    [true, undefined],
    [false, 'first'],
  ]);
});

it('a former key stays until every backup that began before its delivery is purged', () => {
  const state = after(NO_BACKUPS, taken('old'), rotated('a'), started('early'), delivered('a'), taken('early'), taken('late'), deleted('old'), purged('old'));
  expect([state, after(state, deleted('early')), after(state, deleted('early'), purged('early'))].map(unneeded)).toEqual([undefined, undefined, 'first']);
});

it('former keys go oldest first', () => {
  const state = after(NO_BACKUPS, rotated('a'), delivered('a'), taken('b'), rotated('c'), delivered('c'));
  const next = after(state, { type: 'FormerBackupKeyDestroyed', data: { keyId: 'first' } });
  expect([unneeded(state), unneeded(next), next.formerKeys]).toEqual(['first', undefined, [{ id: 'a', neededBy: ['b'] }]]);
});

it('an import has the keys of its file', () => {
  const data = { keyId: 'a', formerKeys: [{ id: 'first' }], lacksNewerKey: true } as const;
  expect(after(NO_BACKUPS, { type: 'BackupsImported', data })).toMatchObject(data);
  expect(after(NO_BACKUPS, { type: 'BackupsImported', data: { keyId: 'a' } }).formerKeys).toEqual([]);
  expect([replacedKeyMark(), replacedKeyMark('a')]).toEqual(['base/replaced-keys/first', 'base/replaced-keys/a']);
});

it('reads the keys that exist, and never makes one beside backups', async () => {
  const stored = new Map([[backupKeyReference('c', 'a'), 'A']]);
  const get = async (reference: string): Promise<string> => stored.get(reference) ?? Promise.reject(new SecretNotFound(reference));
  const ensure = async (reference: string, make?: () => Promise<string>): Promise<string> => get(reference).catch(async () => String(await make?.()));
  const ports = { secrets: { get, ensure }, backups: { repositories: {} as BackupRepositories } };
  const state = { keyId: 'a', formerKeys: [{ id: 'first' }], repositories: [{}] };
  await expect(ensureBackupKeys(ports, 'c', { repositories: [{}] })).rejects.toThrow(SecretNotFound);
  expect(await ensureBackupKeys(ports, 'c', state)).toEqual({ key: 'A', keyId: 'a', formerKeys: [] });
  stored.set('backup/c/key', 'F');
  expect(allKeysOf(await readBackupKeys({ get }, 'c', state)).map(({ key }) => key)).toEqual(['A', 'F']);
  expect(allKeysOf(await readBackupKeys({ get }, 'c', {}))).toEqual([{ id: 'first', key: 'F' }]);
  const failing = (reference: string): Promise<string> => (reference === 'backup/c/key' ? Promise.reject(new Error('away')) : get(reference));
  await expect(readBackupKeys({ get: failing }, 'c', state)).rejects.toThrow('away');
});
