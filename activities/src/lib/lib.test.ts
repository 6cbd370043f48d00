import { describe, expect, it } from '@jest/globals';
import {
  CommandFailed,
  DuplicateFact,
  EventStoreUnavailable,
  MachineExists,
  MachineGone,
  MachineUnreachable,
  PortTaken,
  SecretNotFound,
  SoftwareNotAvailable,
  StaleFencingToken,
  VersionConflict,
} from '@holdfast/domain';
import { deterministicUuid, factId, sameJson } from './cluster/cluster-ledger.js';
import { ConditionNotMet, presentable, Refused, toApplicationFailure } from './calls/failures.js';
import { forAll } from './calls/poll.js';

describe('ids from names', () => {
  it('are version 5 of RFC 9562, by its own example', () => {
    expect(deterministicUuid('6ba7b810-9dad-11d1-80b4-00c04fd430c8', 'www.example.com')).toBe('2ed6657d-e927-568b-95e1-2665a8aea6a2');
  });
  it('differ when the parts differ, however they are cut', () => {
    expect(factId('op', 'a', 'b')).toBe(factId('op', 'a', 'b'));
    expect(factId('op', 'ab')).not.toBe(factId('op', 'a', 'b'));
    expect(factId('op', '1')).not.toBe(factId('op', 1));
  });
});

describe('equal JSON', () => {
  it.each([
    [{ a: 1, b: [1, { c: null }] }, { b: [1, { c: null }], a: 1 }, true],
    [{ a: 1, b: undefined }, { a: 1 }, true],
    [{ a: 1 }, { b: 1 }, false],
    [[1, 2], [2, 1], false],
    [[], {}, false],
    [null, {}, false],
    [{ a: null }, { a: 0 }, false],
  ])('%j and %j: %s', (a, b, same) => {
    expect(sameJson(a, b)).toBe(same);
  });
});

class EndpointNotServing extends Error {
  override readonly name = 'EndpointNotServing';
}

class StopTimedOut extends Error {
  override readonly name = 'StopTimedOut';
  readonly nodeName = 'pg-1';
  constructor(readonly logTail: readonly string[] = ['LOG:  received fast shutdown request']) {
    super(`pg-1: it did not stop\n${logTail.join('\n')}`);
  }
}

const command = (tail: string): CommandFailed => new CommandFailed('n1', ['pg_basebackup', '--slot', 'a b'], 1, tail);
const errno = Object.assign(new Error('ENOSPC: no space'), { code: 'ENOSPC' });

describe('errors as failures', () => {
  it.each([
    ['event-store-unavailable', false, new EventStoreUnavailable('away', { cause: errno })],
    ['cluster-in-motion', false, new VersionConflict('cluster-c', 3)],
    ['duplicate-fact', true, new DuplicateFact('cluster-c')],
    ['lock-not-held', true, new Refused({ code: 'lock-not-held', detail: 'no' })],
    ['replica-behind', true, new ConditionNotMet('replica-behind', 'far', 'pg-1', true)],
    ['verification-failed', false, new ConditionNotMet('verification-failed', 'not yet', undefined, false)],
    ['command-failed', false, command('boom')],
    ['disk-full', true, command('could not write: No space left on device')],
    ['disk-full', true, command("E: You don't have enough free space in /var/cache/apt/archives/.")],
    ['disk-full', true, errno],
    ['disk-full', true, new Error('outer', { cause: Object.assign(new Error('could not extend file'), { code: '53100' }) })],
    ['disk-full', true, new StopTimedOut(['FATAL:  No space left on device'])],
    ['software-not-available', true, new SoftwareNotAvailable('postgresql', '9', ['18'])],
    ['port-taken', false, new PortTaken('127.0.0.1', 5432, 'postgres (1)')],
    ['machine-exists', true, new MachineExists('n1')],
    ['machine-gone', true, new MachineGone('removed')],
    ['machine-unreachable', false, new MachineUnreachable('gone')],
    ['host-key-changed', false, new MachineUnreachable('Another key is shown.', { code: 'host-key-changed' })],
    ['stale-fencing-token', true, new StaleFencingToken('n1', 5, 7)],
    ['secret-not-found', false, new SecretNotFound('cluster/c/superuser')],
    ['stop-timed-out', false, new StopTimedOut()],
    ['endpoint-not-serving', false, new EndpointNotServing('no')],
    ['not-a-sync-policy', false, Object.assign(new Error('2 of 1'), { name: 'NotASyncPolicy' })],
    ['unexpected-error', false, Object.assign(new Error('key'), { name: 'KeyFileError' })],
    ['unexpected-error', false, new TypeError('x is not a function')],
    ['unexpected-error', false, 'a text'],
  ])('%s, final: %s', (code, final, error) => {
    const failure = toApplicationFailure(error);
    expect([failure.type, failure.nonRetryable]).toEqual([code, final]);
    expect(toApplicationFailure(failure)).toBe(failure);
  });
  it('tell where, what and the last lines', () => {
    expect(toApplicationFailure(command('line\nlast'), 'other').details).toEqual([{ node: 'n1', command: 'pg_basebackup --slot a b', outputTail: 'line\nlast' }]);
    expect(toApplicationFailure(new StopTimedOut()).details).toEqual([{ node: 'pg-1', outputTail: 'LOG:  received fast shutdown request' }]);
    expect(toApplicationFailure(new MachineUnreachable('gone'), 'n1').details).toEqual([{ node: 'n1' }]);
    expect(toApplicationFailure(new MachineUnreachable('gone')).details).toEqual([]);
    expect(toApplicationFailure(new StaleFencingToken('n1', 5, 7)).details).toEqual([{ node: 'n1', highestToken: 7 }]);
    // Of the nodes that an activity is about, the one that the message names.
    expect(toApplicationFailure(new MachineUnreachable('Machine cl-12ab-n3 does not exist.'), 'cl-12ab-n2').details).toEqual([{ node: 'cl-12ab-n3' }]);
    expect(toApplicationFailure(new MachineUnreachable('gone', { command: 'initdb -D data' }), 'n1').details).toEqual([{ node: 'n1', command: 'initdb -D data' }]);
  });
  it('keep where they came from, and not what must not be told', () => {
    const failure = toApplicationFailure(command("ALTER ROLE app PASSWORD 'canary-1'"));
    expect(failure.cause?.stack).toContain('lib.test.ts');
    const told = [failure.message, JSON.stringify(failure.details), failure.cause?.message, failure.cause?.stack].join('\n');
    expect(told).not.toContain('canary-1');
  });
});

describe('what is shown of an output', () => {
  it.each([
    ['postgresql://app:canary@host/db failed', 'postgresql://app:***@host/db failed'],
    ["host='h' password='can\\'ary' user='u'", "host='h' password=*** user='u'"],
    ["alter role a password 'canary'", 'alter role a password ***'],
    ["passfile PGPASSWORD=canary", "passfile PGPASSWORD=***"],
    ['SCRAM-SHA-256$4096:canary==$x:y', '***'],
    ["ERROR 1062: Duplicate entry 'o'canary' for key 'email'", "ERROR 1062: Duplicate entry *** for key 'email'"],
    ['FATAL:  password authentication failed for user "app"', 'FATAL:  password authentication failed for user "app"'],
    ['a\u001b[31mred\u001b[0m\u0007\nb\tc\r', 'ared\nb\tc'],
  ])('%j', (text, shown) => {
    expect(presentable(text)).toBe(shown);
  });
  it.each([
    'app@app LOG:  statement: insert into person values (\'canary\')',
    'app@app LOG:  execute <unnamed>: select $1',
    "app@app DETAIL:  Parameters: $1 = 'canary'",
    "app@app LOG:  duration: 0.1 ms  execute q: select 'canary'",
    'app@app LOG:  duration: 7 ms  plan:\n\tQuery Text: select canary\n\tResult',
    'app@app ERROR:  invalid input syntax for type integer: "canary"',
    'app@app WARNING:  canary',
    'a user@app LOG:  canary',
    // Of a worker that applies what a publisher sent.
    'ERROR:  invalid input syntax for type integer: "canary"',
    "LOG:  statement: alter role app password\n\t'canary'",
  ])('has nothing of what clients sent: %j', (entry) => {
    const own = ['LOG:  starting PostgreSQL 18.6', 'app@app FATAL:  the database system is starting up', 'FATAL:  could not map anonymous shared memory', 'HINT:  Reduce it.'].map((text) => `2026-12-17 13:00:00.123 UTC [42] ${text}`);
    const [first = '', ...others] = own;
    expect(presentable([first, `2026-12-17 13:00:00.123 UTC [42] ${entry}`, ...others].join('\n'))).toBe(own.join('\n'));
  });
  it('is cut between characters, else facts could not be stored', () => {
    // It refuses half of a surrogate pair.
    expect(() => encodeURIComponent(presentable(`${'\u{1f600}'.repeat(2_000)}.`))).not.toThrow();
  });
  it('has none where only the end of an entry is there, or another server wrote it', () => {
    expect(presentable("pg-1: the server did not start.\n\t'canary');\nlast")).toBe('pg-1: the server did not start.\nlast');
    expect(presentable("Query (0x7f01): insert into t\nvalues ('canary')\n\nConnection ID (thread ID): 5")).toBe('Connection ID (thread ID): 5');
    expect(presentable("Query (7f01): select\n'canary'")).toBe('');
    expect(presentable("argv[1]: 'canary'\n[Warning] Unsafe statement. Statement: select 'canary'\nlast")).toBe('last');
  });
  it('is the end of it', () => {
    expect(presentable(`first ${'x'.repeat(5_000)}last`)).toHaveLength(4_000);
    expect(presentable(`${'x'.repeat(5_000)}last`)).toMatch(/last$/);
  });
});

describe('work on several nodes', () => {
  it('fails only when all of it has ended, so that no undo begins beside it', async () => {
    const ended: string[] = [];
    const work = async (node: string): Promise<void> => {
      if (node === 'broken') throw new Error('No room.');
      await new Promise((resolve) => setImmediate(resolve));
      ended.push(node);
    };
    await expect(forAll(['broken', 'slow'], work)).rejects.toThrow('No room.');
    expect(ended).toEqual(['slow']);
  });
});
