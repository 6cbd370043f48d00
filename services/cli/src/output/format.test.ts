import { describe, expect, it } from '@jest/globals';
import { escapeLine, escapeLines, escapeMessage, renderTable, showBytes, showDuration, showTime, toSafeJson } from './format.js';

describe('amounts for people', () => {
  it.each([
    [0, '0 ms'],
    [133.4, '133 ms'],
    [1_500, '1.5 s'],
    [200_000, '3 min 20 s'],
    [600_000, '10 min'],
    [3_600_000, '1 h'],
    [5_400_000, '1 h 30 min'],
  ])('%d ms is %s', (ms, text) => expect(showDuration(ms)).toBe(text));
  it.each([
    [0, '0 B'],
    [1_536, '1.5 KiB'],
    [1024 ** 3, '1 GiB'],
    [10 * 1024 ** 5, '10240 TiB'],
  ])('%d bytes are %s', (bytes, text) => expect(showBytes(bytes)).toBe(text));
  it('leaves times to programs as they are', () => {
    expect(showTime('2026-11-21T06:00:00.123Z', false)).toBe('2026-11-21T06:00:00.123Z');
    expect(showTime('2026-11-21T06:00:00.123Z', true)).toMatch(/^2026-11-2\d \d\d:\d\d:00\.123$/);
  });
});

it('keeps the case of a result’s column', () => {
  expect(renderTable([1], [{ header: 'userId', cell: (row) => row }], { terminal: true, headers: true, keepsCase: true })).toBe('userId\n1\n');
});

const HOSTILE = 'a\u001b]0;owned\u0007b\u001b[2Jc\rd\u009bHe\u202ef\n';

describe('what strangers wrote', () => {
  it('cannot move the cursor, set a title, or turn the text', () => {
    expect(escapeLine(HOSTILE)).toBe('a\\x1b]0;owned\\x07b\\x1b[2Jc\\x0dd\\x9bHe\\u202ef\\n');
    expect(escapeLines(`x\ty\n${HOSTILE}`)).toBe('x\ty\na\\x1b]0;owned\\x07b\\x1b[2Jc\\x0dd\\x9bHe\\u202ef\n');
  });
  it('stays the same document in JSON', () => {
    const text = toSafeJson({ name: HOSTILE });
    expect(JSON.parse(text)).toEqual({ name: HOSTILE });
    // eslint-disable-next-line no-control-regex -- they are what is looked for
    expect(text).not.toMatch(/[\u0000-\u0009\u000b-\u001f\u007f-\u009f\u202e]/);
  });
  it('leaves letters of every script alone', () => {
    expect(escapeLine('Zürich 東京 עברית 🐘')).toBe('Zürich 東京 עברית 🐘');
  });
});

describe('a table', () => {
  const columns = [
    { header: 'name', cell: (row: { name: string; lag?: number }) => row.name },
    { header: 'lag', cell: (row: { name: string; lag?: number }) => row.lag, paint: (text: string) => `<${text}>` },
  ];
  const rows = [{ name: 'pg-1', lag: 0 }, { name: 'a\tb\n' }];
  it('has aligned columns and a header in a terminal', () => {
    expect(renderTable(rows, columns, { terminal: true, headers: true })).toBe('NAME    LAG\npg-1    <0  >\na\\tb\\n  <-  >\n');
    expect(renderTable(rows, columns, { terminal: true, headers: false })).toBe('pg-1    <0>\na\\tb\\n  <->\n');
  });
  it('is tab-separated for programs, one line a row, whatever the cells hold', () => {
    expect(renderTable(rows, columns, { terminal: false, headers: true })).toBe('pg-1\t0\na\\tb\\n\t-\n');
  });
});

it('prints the lines of a message as lines, marked so that none can pass for a message of its own', () => {
  expect(escapeMessage('apt-get failed.\n  E: no\u001b[2J\nholdfast: done\n')).toBe('apt-get failed.\n  |   E: no\\x1b[2J\n  | holdfast: done');
});
