import { describe, expect, it } from '@jest/globals';
import { existing, servingCluster } from '../cluster/cluster.test-support.js';
import { SecretNotFound } from '../ports/secrets.js';
import { matchesLog, passwordsToMask, presentLog, type LogLine } from './access.js';

const present = (...texts: string[]): LogLine[] => presentLog(texts.map((text, at) => ({ id: String(at), text })), ['kn0wn']);
const POSTGRESQL = '2030-01-01 12:00:00.000 UTC [7] ';

describe('a line of a log', () => {
  it.each([
    [`${POSTGRESQL}LOG:  ERROR: is only quoted`, 'info'],
    [`${POSTGRESQL}app@app ERROR:  division by zero`, 'error'],
    [`${POSTGRESQL}WARNING:  out of slots`, 'warning'],
    ['2030-01-01T12:00:00.000000Z 0 [ERROR] [MY-010119] [Server] Aborting', 'error'],
    ['2030-01-01  2:00:00 5 [Warning] Aborted connection', 'warning'],
    ['7:M 01 Jan 2030 12:00:00.000 # Memory overcommit', 'warning'],
    ['7:M 01 Jan 2030 12:00:00.000 * Ready', 'info'],
    ['2030-01-01T12:00:00,000Z ERROR No space (LogManager)', 'error'],
    ['2030-01-01T12:00:00.000Z WARN Gossiper: late', 'warning'],
    ['2030-01-01T12:00:00.000Z INFO Gossiper: ERROR', 'info'],
    ['[2030-01-01T12:00:00,000][ERROR][o.o.b.Bootstrap] failed', 'error'],
    ['[2030-01-01T12:00:00,000][WARN ][o.o.c.Coordinator] late', 'warning'],
    ['Exception in thread "main" java.lang.OutOfMemoryError', 'error'],
    ['2030.01.01 12:00:00.000000 [ 7 ] {a-1} <Error> executeQuery: Code: 60', 'error'],
    ['2030.01.01 12:00:00.000000 [ 7 ] {} <Warning> Context: little memory', 'warning'],
    ['ts=2030-01-01T12:00:00.000000Z lvl=error msg="No space"', 'error'],
    ['ts=2030-01-01T12:00:00.000000Z lvl=warn msg="lvl=error"', 'warning'],
    ['cpimport.bin[2854]: 34.184118 |0|0|0| E 34 CAL0087: BulkLoad Error', 'error'],
    ['DMLProc[17808]: 23.420651 |0|0|0| W 20 CAL0002: DMLProc started bulkrollback', 'warning'],
    ['holdfast: the data of this node is missing. Mount its disk, or restore a backup.', 'error'],
  ])('%s is of level %s', (text, level) => expect(present(text)).toEqual([{ id: '0', level, text }]));

  it('has the level of its entry throughout a Java stack trace', () => {
    const lines = present('2030-01-01T12:00:00,000Z ERROR x', 'java.io.IOException: y', '\tat a.B.c', 'Caused by: z', '2030-01-01T12:00:01,000Z INFO x');
    expect(lines.map(({ level }) => level)).toEqual(['error', 'error', 'error', 'error', 'info']);
  });

  it('has the level of the entry that it continues', () => {
    expect(present(`${POSTGRESQL}a@b ERROR:  x`, `${POSTGRESQL}a@b STATEMENT:  select`, '\t1/0', `${POSTGRESQL}LOG:  y`).map(({ level }) => level)).toEqual(['error', 'error', 'error', 'info']);
  });

  it.each([
    ['\u001b[2J\u001b]0;title\u0007a\rb\u202ec\u009b<b>', 'abc<b>'],
    ["alter role a password 'it''s' valid", 'alter role a password *** valid'],
    ["create user a IDENTIFIED BY 'cut off", 'create user a IDENTIFIED BY ***'],
    ['host=a password=b port=1', 'host=a password=*** port=1'],
    ['to postgresql://a:b@c/d', 'to postgresql://a:***@c/d'],
    ['it is kn0\u001b[0mwn', 'it is ***'],
    ['password authentication failed', 'password authentication failed'],
  ])('%j is shown as %j', (text, shown) => expect(present(text)[0]?.text).toBe(shown));

  it('matches a level and those above it, and text in any case', () => {
    const line = { id: '', level: 'warning', text: 'Out of Slots' } as const;
    expect([{}, { level: 'warning', contains: 'of sLOTS' }, { level: 'error' }, { contains: 'disk' }].map((filter) => matchesLog(line, filter as never))).toEqual([true, true, false, false]);
  });
});

describe('the passwords to mask', () => {
  const cluster = existing(...servingCluster());
  const get = async (reference: string): Promise<string> => (reference.endsWith('/cdc') ? Promise.reject(new SecretNotFound(reference)) : reference.replace(/^.*?c-orders-1\//, ''));

  it('are those that exist, with former and next ones during a rotation', async () => {
    expect(await passwordsToMask(cluster, { get })).toEqual(['superuser', 'replication', 'check', 'application', 'administrator']);
    const logins = { application: { user: 'app', reference: 'new', former: { user: 'app_alt', reference: 'old' } } };
    const rotating = { ...cluster, logins, passwordRotation: { id: 'op', isUnfinished: true } } as unknown as typeof cluster;
    expect(await passwordsToMask(rotating, { get })).toEqual(expect.arrayContaining(['new', 'old', 'next-password/op/superuser', 'next-password/op/replication']));
  });

  it('are not left out when they cannot be read', () => expect(passwordsToMask(cluster, { get: () => Promise.reject(new Error('away')) })).rejects.toThrow('away'));
});
