import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from '@jest/globals';
import * as fc from 'fast-check';
import { readScript } from '@holdfast/infra/scripts';
import { bytes, counted, event, logOf, type Piece, query, squeezed, zeros } from '../binlog.test-support.js';

const TEST_MS = 600_000;
const folder = mkdtempSync(join(tmpdir(), 'holdfast-binlog-'));
afterAll(() => rmSync(folder, { recursive: true }));

/** Reads each log, and prints in hexadecimal what the follower is told. The follower has every table. */
const PROGRAM = String.raw`use strict; use warnings;
${readScript(import.meta.url, 'scripts/binlog-events.pl')}
my %kept;
sub begin {}
sub commit {}
sub tell_client {
  for (split /;\n/, $_[0]) {
    if (/^INSERT INTO prepared VALUES \('', (\d+), '(.*)'\)\z/s) { my $part = $1; $kept{''}[$part] = $2 =~ s/''/'/gr }
    elsif (/UPDATE prepared SET xid = '([\w,]+)' WHERE xid = ''\z/) { $kept{''}[0] = ''; $kept{$1} = delete $kept{''} }
    elsif (/^DELETE FROM prepared WHERE xid = '([\w,]*)'\z/) { delete $kept{$1} }
    else { print unpack('H*', $_), ' ' }
  }
}
sub ask { my ($id, $part) = $_[0] =~ /xid = '([\w,]+)' AND part > (-?\d+)/ or return 1; defined $kept{$id}[++$part] ? "$part $kept{$id}[$part]" : 'end' }
($writer, $server, $packet_max, $prepared, $scratch, %is_chosen) = ('source', 1, 2 ** 30, 'prepared', 'payload', shop => 1);
%is_excluded = ('shop.cache' => 1);
for my $path (@ARGV) {
  open(my $log, '<:raw', $path) or die $!;
  ($has_checksums, %kept) = (0);
  reset_events();
  eval { while (defined(my $event = read_event($log))) { on_logged(unpack('x4 C', $event), $event) } };
  print unpack('H*', $@), "\n";
}`;

interface Outcome {
  readonly statements: string[];
  /** Why replication stops; empty if it does not. */
  readonly problem: string;
}

/** Fails on a warning, a crash, a minute of work, or 300 MB of memory. */
const apply = (logs: readonly Buffer[]): Outcome[] => {
  logs.forEach((log, at) => writeFileSync(join(folder, String(at)), log));
  const argv = ['-c', 'ulimit -v 300000; exec perl - "$@"', 'sh', ...logs.map((_, at) => String(at))];
  const { status, stdout, stderr } = spawnSync('sh', argv, { cwd: folder, input: PROGRAM, encoding: 'latin1', timeout: 60_000, maxBuffer: 2 ** 28 });
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
  return stdout
    .split('\n')
    .slice(0, -1)
    .map((line) => {
      const statements = line.split(' ').map((hex) => Buffer.from(hex, 'hex').toString());
      return { problem: statements.pop() ?? '', statements };
    });
};

const change = fc.record({
  table: fc.constantFrom('shop.orders', 'shop.cache', 'other.orders'),
  size: fc.oneof({ arbitrary: fc.nat(50), weight: 200 }, fc.constant(400_000)),
});
const transaction = fc.record({
  changes: fc.array(change, { maxLength: 4 }),
  end: fc.constantFrom('xid', 'COMMIT', 'ROLLBACK', 'XA COMMIT', 'XA ROLLBACK', 'one phase', 'prepared'),
  isCompressed: fc.boolean(),
});
const history = fc.record({ transactions: fc.array(transaction, { maxLength: 6 }), isMariadb: fc.boolean(), hasChecksums: fc.boolean() });
type History = typeof history extends fc.Arbitrary<infer T> ? T : never;

/** Returns the log, and the rows that the follower must get. The outcomes of prepared transactions come last. */
const write = ({ transactions, isMariadb, hasChecksums }: History): { log: Buffer; rows: string[] } => {
  const gtid = (flags: number): Buffer => (isMariadb ? event(162, zeros(12), [flags], zeros(6)) : event(33, zeros(42)));
  const [events, rows]: [Buffer[][], string[][]] = [
    [[], []],
    [[], []],
  ];
  transactions.forEach(({ changes, end, isCompressed }, at) => {
    const [xid, isXa] = [`X'0${at}',X'',1`, !['xid', 'COMMIT', 'ROLLBACK'].includes(end)];
    const body = changes.flatMap(({ table, size }, index) => {
      const row = `row ${at}.${index} ${'x'.repeat(size)}`;
      if (table === 'shop.orders' && /xid|COMMIT|one/.test(end)) rows[Number(end === 'XA COMMIT')]?.push(row);
      const head = bytes([index], zeros(5), [1, 0, 1, 1]);
      const map = event(19, [index], zeros(7), ...table.split('.').map(counted), [1, 15]);
      return [map, isCompressed && isMariadb ? event(166, head, squeezed(bytes(row))) : event(23, head, row)];
    });
    const ending = isXa
      ? [query(`XA END ${xid}`), event(38, [Number(end === 'one phase')], zeros(12))]
      : [end === 'xid' ? event(16, zeros(8)) : query(end, isMariadb && isCompressed)];
    const all = [...(isMariadb ? [] : [query(isXa ? `XA START ${xid}` : 'BEGIN')]), ...body, ...ending];
    events[0]?.push(gtid(isXa ? 64 : 0), ...(isCompressed && !isMariadb ? [event(40, [2, 3, 252, 255, 0, 0], ...all)] : all));
    if (end.startsWith('XA')) events[1]?.push(gtid(129), query(`${end} ${xid}`));
  });
  return { log: logOf(events.flat(), isMariadb, hasChecksums), rows: rows.flat() };
};

const rowsAfter = (statements: readonly string[]): string[] => {
  const rows: string[] = [];
  let mark = 0;
  for (const statement of statements) {
    if (statement === 'SAVEPOINT holdfast') mark = rows.length;
    if (statement === 'ROLLBACK TO holdfast') rows.length = mark;
    const events = Buffer.from(/^BINLOG '(.*)'$/.exec(statement)?.[1] ?? '', 'base64');
    for (let at = 0; at < events.length; at += events.readUInt32LE(at + 9)) {
      if (events[at + 4] === 23) rows.push(events.toString('latin1', at + 29, at + events.readUInt32LE(at + 9)));
    }
  }
  return rows;
};

const NAME = '`(?:[^`]|``)+`';
const TRUNCATION = `(TRUNCATE TABLE \`shop\`\\.${NAME}|ALTER TABLE \`shop\`\\.${NAME} TRUNCATE PARTITION (ALL|${NAME}(, ${NAME})*))`;
const ALLOWED = new RegExp(
  `^(BINLOG '[\\w+/=]+'|(SAVEPOINT|ROLLBACK TO) \\w+|SET gtid_next = 'AUTOMATIC'|SET foreign_key_checks = 0; ${TRUNCATION}; SET foreign_key_checks = 1)$`,
);

const expectHarmless = (logs: readonly Buffer[]): void => {
  for (const { statements, problem } of apply(logs)) {
    expect(statements.filter((statement) => !ALLOWED.test(statement))).toEqual([]);
    expect(problem).toMatch(/^(The (source|binary log) .*\n)?$/s);
  }
};

const alone = (text: Piece, database?: string): Buffer => logOf([event(162, zeros(12), [1], zeros(6)), query(text, false, database)]);
/** Each run starts one program for many logs. */
const RUNS = { numRuns: fc.readConfigureGlobal().numRuns ?? 10 };
const many = <T>(arbitrary: fc.Arbitrary<T>): fc.Arbitrary<T[]> => fc.array(arbitrary, { minLength: 1, maxLength: 50, size: 'max' });

describe('the events of a binary log', () => {
  it(
    'give the follower the committed rows of the migrated tables, once and in order',
    async () => {
      await fc.assert(
        fc.property(many(history), (histories) => {
          const written = histories.map(write);
          const applied = apply(written.map(({ log }) => log)).map(({ statements, problem }) => ({ problem, rows: rowsAfter(statements) }));
          expect(applied).toEqual(written.map(({ rows }) => ({ problem: '', rows })));
        }),
        RUNS,
      );
    },
    TEST_MS,
  );

  it(
    'that are damaged stop replication with a reason, or lead only to the usual statements',
    async () => {
      const damage = fc.array(fc.tuple(fc.nat(), fc.oneof(fc.nat(255), fc.constantFrom(0, 19, 40, 165, 255))), { minLength: 1, maxLength: 6 });
      const damaged = fc.tuple(history, damage).map(([one, changes]) => {
        const { log } = write(one);
        for (const [at, value] of changes) log[at % log.length] = value;
        return log;
      });
      const type = fc.oneof(fc.nat(255), fc.constantFrom(2, 15, 18, 19, 23, 38, 40, 162, 165, 167, 169));
      const body = fc.array(fc.oneof(fc.nat(255), fc.nat(3)), { maxLength: 60, size: 'max' });
      const arbitrary = fc.array(fc.tuple(type, body), { maxLength: 3 }).map((events) => logOf(events.map((parts) => event(...parts))));
      await fc.assert(fc.property(many(fc.oneof(damaged, arbitrary)), expectHarmless), RUNS);
    },
    TEST_MS,
  );
});

describe('a logged statement', () => {
  it(
    'is never run as it is, whatever its text',
    async () => {
      const starts = [
        'TRUNCATE ',
        'ALTER TABLE ',
        'DROP TABLE ',
        'CREATE ',
        'RENAME TABLE ',
        'SAVEPOINT ',
        'XA COMMIT X',
        'ALTER TABLE t TRUNCATE PARTITION ',
        '',
      ];
      const words = ['shop', 'other', 'TABLE ', ' TO ', 'IF EXISTS ', '/*', '*/', '/*!', '-- ', 'é', ...'`"\'\\.,;# \n\0t'];
      const piece = fc.oneof(
        { arbitrary: fc.constantFrom(...words), weight: 40 },
        fc.array(fc.nat(255)),
        fc.constantFrom(...words).map((word) => word.repeat(40_000)),
      );
      const text = fc.tuple(fc.constantFrom(...starts), fc.array(piece, { maxLength: 8 })).map(([start, rest]) => alone(bytes(start, ...rest)));
      await fc.assert(fc.property(many(text), expectHarmless), RUNS);
    },
    TEST_MS,
  );

  it(
    'that truncates a table does so with any name, quotes and comments',
    async () => {
      const gap = fc.constantFrom(' ', '\n\t', ' /* `a`; */ ', " -- it's\n", ' # "\n');
      const name = fc.string({ unit: fc.constantFrom(...'a.`"\'\\/*-; é表'), minLength: 1 });
      await fc.assert(
        fc.property(many(fc.tuple(name, fc.constantFrom('`', '"'), gap, gap)), (cases) => {
          const quoted = (text: string, quote: string): string => `${quote}${text.replaceAll(quote, quote + quote)}${quote}`;
          const outcomes = apply(cases.map(([table, quote, one, two]) => alone(`${one}truncate${two}shop.${quoted(table, quote)}${one}`, 'other')));
          expect(outcomes.map(({ statements }) => statements.at(-1))).toEqual(
            cases.map(([table]) => `SET foreign_key_checks = 0; TRUNCATE TABLE \`shop\`.${quoted(table, '`')}; SET foreign_key_checks = 1`),
          );
        }),
        RUNS,
      );
    },
    TEST_MS,
  );

  it.each([
    ['RENAME TABLE other.a TO other.b, other.c TO d', true],
    ['ALTER TABLE other.a RENAME TO b', true],
    ['ALTER TABLE other.a EXCHANGE PARTITION p WITH TABLE b', true],
    ['DROP TABLE IF EXISTS other.a, orders', true],
    ['ALTER TABLE orders FORCE, ADD a INT', true],
    ['CREATE UNIQUE INDEX i ON orders (id)', true],
    ['ALTER DATABASE CHARACTER SET latin1', true],
    ['DROP DATABASE IF EXISTS `shop`', true],
    ['ALTER TABLE other.a RENAME COLUMN b TO c', false],
    ['CREATE ALGORITHM=UNDEFINED DEFINER=`a`@`%` SQL SECURITY DEFINER VIEW `other`.`v` AS SELECT * FROM shop.orders', false],
    ['CREATE INDEX i ON other.a (id)', false],
    ['DROP /*!40005 TEMPORARY */ TABLE IF EXISTS `scratch`', false],
    ['TRUNCATE cache', false],
  ])('such as %s, run in a migrated database, stops replication: %s', (text, stops) => {
    const [{ problem, statements }] = apply([alone(text)]) as [Outcome];
    expect([problem.includes('changed a definition'), statements.length]).toEqual([stops, 1]);
  });
});
