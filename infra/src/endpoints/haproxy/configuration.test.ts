import { type MemberCheck, type MysqlCheck } from '@holdfast/domain';
import { GROUP_REPLICATION_CHECK, MARIADB_REPLICA_CHECK } from '@holdfast/engines/mysql';
import { REDIS_CHECK } from '@holdfast/engines/redis';
import { POSTGRESQL_CHECK } from '@holdfast/engines/postgresql';
import { describe, expect, it } from '@jest/globals';
import { InvalidRouting, loginPacket, planSlots, postgresqlWords, questionPacket, readState, renderCheck, renderConfig, REPLICA_SLOTS } from './configuration.js';

const PORTS = { readWrite: 5000, readOnly: 5001 };
const backend = (name: string, host: string) => ({ name, host, port: 5432 });
const one = backend('pg-1', '127.5.0.2');
const two = backend('pg-2', '127.5.0.3');
const six = backend('pg-6', '2001:db8::6');

const CHOSEN = '  balance first\n  use-server %[var(txn.reader)] if { var(txn.reader) -m found }\n';
const REMEMBERED = '  tcp-response content sc-set-gpt0(0) srv_id\n';

const GOLDEN = `# holdfast {"ports":{"readWrite":5000,"readOnly":5001},"readWrite":{"name":"pg-1","host":"127.5.0.2","port":5432},"replicas":[{"name":"pg-6","host":"2001:db8::6","port":5432}${',null'.repeat(31)}]}
# Written by Holdfast at every change of routing, and followed at HAProxy's next start: the running one is told directly.
global
  description holdfast-rules-2
  maxconn 10000
  nbthread 1
  no strict-limits
  stats socket unix@admin.sock mode 600 level admin
  stats timeout 30s
  lua-load wait-for-server.lua
  lua-load choose-reader.lua
.if version_atleast(2.6)
  # Nothing uses the HTTP client, and loading the system's CAs for it would take most of a start.
  httpclient.ssl.verify none
.endif

ring connections
  format raw
  size 8388608

defaults
  mode tcp
  log ring@connections local0 info
  option logasap
  log-format "%T client=%ci:%cp port=%fp source=%bi:%bp server=%si:%sp"
  maxconn 10000
  timeout connect 2s
  # The longest that HAProxy allows: listeners, subscribers and long statements are silent for days.
  timeout client 24d
  timeout server 24d
  timeout client-fin 30s
  # Keeps idle connections open through NAT, and frees the locks of a client that has vanished after two minutes.
  option clitcpka
  clitcpka-idle 60s
  clitcpka-intvl 10s
  clitcpka-cnt 6
  option srvtcpka
  srvtcpka-idle 60s
  srvtcpka-intvl 10s
  srvtcpka-cnt 6
  # A server that refuses is tried again each second, on another replica where there is one.
  retries 10
  option redispatch 1

frontend read_write
  bind 127.5.0.1:5000 transparent
  tcp-request inspect-delay 11000ms
  tcp-request content lua.wait_for_server read_write read_write
  default_backend read_write

frontend read_only
  bind 127.5.0.1:5001 transparent
  stick-table type ipv6 size 100k expire 1h store conn_cur,gpt0
  tcp-request connection track-sc0 src
  tcp-request inspect-delay 11000ms
  tcp-request content lua.wait_for_server read_only read_write
  tcp-request content lua.choose_reader loose
  tcp-request content sc-set-gpt0(0) var(txn.reader_id)
  use_backend read_write if { nbsrv(read_only) eq 0 }
  default_backend read_only

# Not checked: whom it leads to is decided by operations, never by HAProxy.
backend read_write
  # A client that is being connected to a dead primary only learns of its successor when the attempt ends.
  timeout connect 500ms
  retries 20
  server primary 127.5.0.2:5432

backend read_only
${CHOSEN}${REMEMBERED}  default-server check inter 1s fall 2 rise 2 on-marked-down shutdown-sessions
  server primary 127.5.0.2:5432 backup
  server replica1 [2001:db8::6]:5432
${Array.from({ length: 31 }, (_, index) => `  server replica${index + 2} 127.0.0.1:1 disabled`).join('\n')}
`;

describe('the configuration of HAProxy', () => {
  it('is this text', () => {
    expect(renderConfig('127.5.0.1', planSlots(PORTS, { readWrite: one, readOnly: [six] }, undefined))).toBe(GOLDEN);
  });
  it('leads nobody to the primary while there is none', () => {
    expect(renderConfig('127.5.0.1', planSlots(PORTS, { readOnly: [] }, undefined))).toContain('  server primary 127.0.0.1:1 disabled\n');
  });
  it('where all take writes, leads writers to one of the others while theirs is away', () => {
    const config = renderConfig('127.5.0.1', planSlots(PORTS, { readWrite: one, readOnly: [six], allTakeWrites: true }, undefined));
    expect(config).toContain('  stick on int(1)\n  default-server check inter 1s fall 5 rise 2 on-marked-down shutdown-sessions\n  server primary');
    expect(config).toContain('  server primary 127.5.0.2:5432 on-marked-up shutdown-backup-sessions\n  server replica1 [2001:db8::6]:5432 backup\n');
  });
  it('asks every member of a group in the same way, and leaves one that refuses at once', () => {
    const config = renderConfig('127.5.0.1', planSlots(PORTS, { readWrite: one, readOnly: [six], allTakeWrites: true, check: GROUP_REPLICATION_CHECK }, undefined));
    const asked = `${renderCheck(GROUP_REPLICATION_CHECK)}  timeout check 2s
  default-server check inter 1s fastinter 200ms fall 5 rise 2 observe layer4 error-limit 1 on-error sudden-death on-marked-down shutdown-sessions
`;
    expect(config).toContain(`  stick on int(1)\n${asked}  server primary 127.5.0.2:5432 `);
    expect(config).toContain(`backend read_only\n${CHOSEN}${REMEMBERED}${asked}  server primary`);
  });
  it('asks replicas whether they follow, and has readers go to the primary and then to any replica while none does', () => {
    const config = renderConfig('127.5.0.1', planSlots(PORTS, { readWrite: one, readOnly: [six], check: REDIS_CHECK }, undefined));
    expect(config).toContain('lua.wait_for_server read_only read_stale\n');
    expect(config).toContain('  use_backend read_stale if { nbsrv(read_only) eq 0 }\n  default_backend read_only\n');
    expect(config).toContain('  retries 20\n  server primary 127.5.0.2:5432\n');
    expect(config).toContain(`backend read_only\n${CHOSEN}${REMEMBERED}${renderCheck(REDIS_CHECK)}  timeout check 1s\n`);
    expect(config).toContain('  server primary 127.5.0.2:5432 backup\n  server replica1 [2001:db8::6]:5432\n');
    expect(config).toContain(`backend read_stale\n${CHOSEN}  default-server check inter 1s fall 2 rise 2 on-marked-down shutdown-sessions\n  server replica1 [2001:db8::6]:5432\n`);
  });
  it('can be read again, and another file cannot', () => {
    for (const routing of [{ readOnly: [] }, { readWrite: one, readOnly: [six, two] }, { readWrite: one, readOnly: [two], allTakeWrites: true as const, check: GROUP_REPLICATION_CHECK }]) {
      const state = planSlots(PORTS, routing, undefined);
      expect(readState(renderConfig('127.5.0.1', state))).toEqual(state);
    }
    expect(() => readState('global\n')).toThrow(/not written by Holdfast/);
  });
});

describe('slots', () => {
  it('stay with their replica, and free ones are given to new replicas', () => {
    const before = planSlots(PORTS, { readOnly: [one, two, six] }, undefined);
    const after = planSlots(PORTS, { readWrite: one, readOnly: [backend('pg-7', '127.5.0.7'), six, two] }, before);
    expect(after.replicas.slice(0, 4).map((slot) => slot?.name)).toEqual(['pg-7', 'pg-2', 'pg-6', undefined]);
  });
  it('are enough for so many replicas and no more', () => {
    const many = Array.from({ length: REPLICA_SLOTS }, (_, index) => backend(`r-${index}`, `127.6.0.${index}`));
    expect(planSlots(PORTS, { readOnly: many }, undefined).replicas).toEqual(many);
    expect(() => planSlots(PORTS, { readOnly: [...many, one] }, undefined)).toThrow(InvalidRouting);
  });
  it('are given once to a replica that is named twice', () => {
    expect(planSlots(PORTS, { readOnly: [one, one] }, undefined).replicas.filter((slot) => slot)).toEqual([one]);
  });
});

const CHECK: MysqlCheck = { protocol: 'mysql', account: 'asks', plugin: 'mysql_native_password', question: 'SELECT 1', yes: 'yes' };

const expected = (): RegExp => new RegExp(/expect rbinary (\S+)$/m.exec(renderCheck(CHECK))?.[1] ?? 'nothing');
const hex = (bytes: Buffer): string => bytes.toString('hex').toUpperCase();
/** As a server says it: number within the exchange, error, and state of SQL where it says one. */
const refusal = (number: number, error: number, state = ''): string => {
  const content = Buffer.concat([Buffer.from([0xff, error & 0xff, error >> 8]), Buffer.from(`${state}some words`)]);
  return hex(Buffer.concat([Buffer.from([content.length, 0, 0, number]), content]));
};
const GREETING = hex(Buffer.concat([Buffer.from([10]), Buffer.from('9.7.4\0'), Buffer.alloc(40, 7)]));

describe('the question to a server in the protocol of MySQL', () => {
  it('introduces itself without a password', () => {
    const bytes = loginPacket(CHECK);
    expect(bytes.readUIntLE(0, 3)).toBe(bytes.length - 4);
    expect(bytes[3]).toBe(1);
    // 4.1 protocol, its passwords, and the name of the plugin; no database, no TLS, no compression.
    expect(bytes.readUInt32LE(4)).toBe(0x8_a201);
    expect(bytes.subarray(36).toString('latin1')).toBe('asks\0\0mysql_native_password\0');
  });
  it('asks by one statement', () => {
    expect(questionPacket(CHECK).toString('latin1')).toBe('\x09\0\0\0\x03SELECT 1');
  });
  it('says all at once, with a goodbye, on lines that HAProxy takes as they are', () => {
    const lines = renderCheck(CHECK).trimEnd().split('\n');
    expect(lines.map((line) => line.trim().split(' ').slice(0, 2).join(' '))).toEqual(['option tcp-check', '# Asked:', 'tcp-check connect', 'tcp-check send-binary', 'tcp-check expect']);
    expect(lines[3]).toBe(`  tcp-check send-binary ${hex(Buffer.concat([loginPacket(CHECK), questionPacket(CHECK)]))}0100000001`);
    expect(lines[3]).toMatch(/ [0-9A-F]+$/);
  });
  it.each([
    ['yes', `${GREETING}${hex(Buffer.from('\x04\0\0\x04\x03yes'))}`],
    ['no such account', `${GREETING}${refusal(2, 1045, '#28000')}`],
    ['no such account, not told', `${GREETING}${hex(Buffer.from('\x2c\0\0\x02\xfesha256_password\0', 'latin1'))}`],
    ['an account that somebody locked', `${GREETING}${refusal(2, 3118, '#HY000')}`],
    ['one that somebody locked in MariaDB', `${GREETING}${refusal(2, 4151, '#HY000')}`],
    ['nobody without TLS', `${GREETING}${refusal(2, 3159, '#08004')}`],
    ['full, said after the login', `${GREETING}${refusal(2, 1040, '#08004')}`],
    ['full, said instead of a greeting', refusal(0, 1040)],
    ['too many connections of the account', `${GREETING}${refusal(2, 1226, '#42000')}`],
    ['too many at one time', `${GREETING}${refusal(2, 1203, '#42000')}`],
  ])('is led to: %s', (_, answer) => expect(answer).toMatch(expected()));
  it.each([
    ['nothing', ''],
    ['a greeting alone', GREETING],
    ['the end of columns and no answer', `${GREETING}${hex(Buffer.from('\x05\0\0\x02\xfe\0\0\x02\0', 'latin1'))}`],
    ['no', `${GREETING}${hex(Buffer.from('\x03\0\0\x04\x02no'))}`],
    ['a refusal of the question', `${GREETING}${refusal(1, 1047, '#08S01')}`],
    ['a server that stops', `${GREETING}${refusal(2, 1053, '#08S01')}`],
    ['an account that may not ask', `${GREETING}${refusal(1, 1142, '#42000')}`],
  ])('is not led to: %s', (_, answer) => expect(answer).not.toMatch(expected()));
});

/** What the rules of a check expect, to be tried on a whole answer. */
const isLedTo = (check: MemberCheck, answer: string): boolean =>
  new RegExp(/expect rbinary (\S+)$/m.exec(renderCheck(check))?.[1] ?? 'nothing').test(hex(Buffer.from(answer, 'latin1')));

describe('the question to a replica in the protocol of MySQL', () => {
  const end = (number: number): string => `\x05\0\0${String.fromCharCode(number)}\xfe\0\0\x02\0`;
  const row = (receives: string, applies: string): string => `${end(7)}\x20\0\0\x08${[receives, applies].map((word) => `${String.fromCharCode(word.length)}${word}`).join('')}${end(9)}`;
  it('is answered by one that gets and applies, and by a server that is none', () => {
    expect([row('Yes', 'Yes'), `${end(7)}${end(8)}`].map((answer) => isLedTo(MARIADB_REPLICA_CHECK, answer))).toEqual([true, true]);
    expect([row('Connecting', 'Yes'), row('Yes', 'No'), row('No', 'No')].map((answer) => isLedTo(MARIADB_REPLICA_CHECK, answer))).toEqual([false, false, false]);
  });
});

describe('the question to a server in the protocol of PostgreSQL', () => {
  const error = (state: string): string => `E\0\0\0\x50SFATAL\0VFATAL\0C${state}\0Msome words\0\0`;
  it('is a startup, the statement and a goodbye, each with its length', () => {
    const words = postgresqlWords({ protocol: 'postgresql', account: 'asks', database: 'db', question: 'SELECT 1', yes: 'yes' });
    expect(words.readUInt32BE(0)).toBe(words.indexOf('Q'));
    expect(words.subarray(words.indexOf('Q')).toString('latin1')).toBe('Q\0\0\0\x0dSELECT 1\0X\0\0\0\x04');
    const withPassword = postgresqlWords({ protocol: 'postgresql', account: 'asks', database: 'db', password: 'secret', question: 'SELECT 1', yes: 'yes' });
    expect(withPassword.subarray(words.indexOf('Q')).toString('latin1')).toBe('p\0\0\0\x0bsecret\0Q\0\0\0\x0dSELECT 1\0X\0\0\0\x04');
  });
  it('is answered by yes, or by what says nothing about replication', () => {
    const answers = ['D\0\0\0\x16\0\x01\0\0\0\x0choldfast-yes', error('28000'), error('28P01'), error('53300')];
    expect(answers.map((answer) => isLedTo(POSTGRESQL_CHECK, answer))).toEqual([true, true, true, true]);
    expect(['', 'D\0\0\0\x15\0\x01\0\0\0\x0bholdfast-no', error('57P03')].map((answer) => isLedTo(POSTGRESQL_CHECK, answer))).toEqual([false, false, false]);
  });
});

describe('the question to a server in the protocol of Valkey and Redis', () => {
  const replica = (link: string): string => `+OK\r\n*5\r\n$5\r\nslave\r\n$9\r\n127.0.0.2\r\n:6379\r\n$${link.length}\r\n${link}\r\n:42\r\n+OK\r\n`;
  it('is answered by a primary, a replica that is linked, and by what says nothing about replication', () => {
    const answers = ['+OK\r\n*3\r\n$6\r\nmaster\r\n:42\r\n*0\r\n', replica('connected'), '-WRONGPASS invalid', '-ERR max number of clients reached\r\n'];
    expect(answers.map((answer) => isLedTo(REDIS_CHECK, answer))).toEqual([true, true, true, true]);
    expect(['', replica('connect'), replica('connecting'), replica('sync'), '-LOADING the dataset'].map((answer) => isLedTo(REDIS_CHECK, answer))).toEqual([false, false, false, false, false]);
  });
});
