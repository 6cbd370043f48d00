import { expect, it } from '@jest/globals';
import type { Session } from '../session.js';
import { editOnMember } from './member-accounts.js';

it.each([
  ['leaves a member writable that came online meanwhile', true],
  ['leaves a member read-only that is still recovering', false],
])('an edit of accounts %s', async (_, comesOnline) => {
  const server = { isOnline: false, isReadOnly: true };
  const query = async (sql: string): Promise<object[]> => {
    if (sql.includes("'ONLINE'")) return server.isOnline ? [{}] : [];
    if (sql === 'SET GLOBAL super_read_only = 1') server.isReadOnly = true;
    if (sql === 'SET GLOBAL read_only = 0') server.isReadOnly = false;
    return [{ taken: '1', locked: server.isReadOnly ? '1' : '0' }];
  };
  await editOnMember({ query } as unknown as Session, async () => void Object.assign(server, { isOnline: comesOnline, isReadOnly: !comesOnline }));
  expect(server.isReadOnly).toBe(!comesOnline);
});
