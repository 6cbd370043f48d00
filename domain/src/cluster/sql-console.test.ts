import { describe, expect, it } from '@jest/globals';
import type { SqlSyntax } from '../catalogue/client-spec.js';
import { dropsDatabase, statementForAudit, whyNotReadOnly } from './sql-console.js';

const STANDARD: SqlSyntax = { nameQuote: '"', lineComment: String.raw`--[^\n\r]*`, databaseWords: ['database'] };
const BACKTICKS: SqlSyntax = { nameQuote: '`', lineComment: String.raw`(?:#|--(?=\s|$))[^\n]*`, databaseWords: ['database', 'schema'] };

describe('a statement in the audit', () => {
  it.each([
    [
      `select "Größe", t1.a from t1\n  where mail = 'ana@example.org' and pin in (4711, 1.5e3, 0xff) -- ana`,
      'select "Größe", t1.a from t1 where mail = ? and pin in (?, ?, ?)',
    ],
    [`select 'it''s', $1, $$a'b$$, $x$ $$ $x$ /* ana's */ from a$b$c`, 'select ??, $1, ?, ? from a$b$c'],
    [String.raw`select E'a\' secret', 1`, 'select E[hidden]'],
    ['select /* /* */ secret */ 1', 'select [hidden]'],
    ['select /* /*/ secret */ */ 1', 'select [hidden]'],
    [`select 'secret`, 'select [hidden]'],
    ['alter role kim password secret', 'alter role kim password [hidden]'],
    [`update people set password = 'secret'`, 'update people set password[hidden]'],
    ['select "a\u001b\u202e"', 'select "a\uFFFD\uFFFD"'],
  ])('has no literal of %s', (text, kept) => expect(statementForAudit(text, STANDARD)).toBe(kept));

  it.each([
    ['select `a b`, "secret" # secret\nfrom t', 'select `a b`, ? from t'],
    [`/*!50000 drop table t */ select 1--2`, '/*!50000 drop table t */ select ?--?'],
    ['create user kim identified by secret', 'create user kim identified [hidden]'],
  ])('follows the engine’s syntax in %s', (text, kept) => expect(statementForAudit(text, BACKTICKS)).toBe(kept));

  it('ends after 2,000 characters', () => expect(statementForAudit(`select ${'a, '.repeat(30_000)}`, STANDARD)).toMatch(/^.{2000}…$/));
});

describe('a read-only session', () => {
  it.each(['SELECT 1', '-- why\n/* and */ ((select 1))', 'with a as (select 1) table a', 'show tables'])('takes %s', (text) =>
    expect(whyNotReadOnly({ text }, BACKTICKS)).toBeUndefined(),
  );
  it.each([
    ...['commit', 'set transaction read write', 'selection', '', '/*!999999 select */ drop table t', '/* /* */ select */ commit', '-- \rselect\ncommit'],
    ...[`select 1 into outfile 'x'`, `select 1 into/*!50000dumpfile*/'x'`],
  ])('refuses %j', (text) => expect(whyNotReadOnly({ text }, BACKTICKS)).toMatch(/^A read-only statement must/));
  it('leaves what follows EXPLAIN to the server', () => expect(whyNotReadOnly({ text: 'delete from t', explain: 'plan' }, STANDARD)).toBeUndefined());
});

it('knows the statements that drop a database', () => {
  const texts = ['/* old */ DROP\nDATABASE x', 'drop schema x', 'select 1'];
  expect([STANDARD, BACKTICKS].map((syntax) => texts.map((text) => dropsDatabase(text, syntax)))).toEqual([
    [true, false, false],
    [true, true, false],
  ]);
});
