import { describe, expect, it } from '@jest/globals';
import { MYSQL_GRAMMAR } from '../mysql/schema/grammar.js';
import { POSTGRESQL_GRAMMAR } from '../postgresql/schema/grammar.js';
import { splitScript, type ScriptGrammar } from './sql-script.js';

const unitsIn = (grammar: ScriptGrammar) => (_: string, file: string, expected: string[][]) =>
  expect(splitScript(file, grammar).map(({ statements }) => statements.map(({ text }) => text))).toEqual(expected);
const alone = (name: string, text: string): [string, string, string[][]] => [name, `${text};\nselect 1`, [[text], ['select 1']]];
const sessionsIn = (grammar: ScriptGrammar) => (text: string, session: string | undefined) =>
  expect(splitScript(text, grammar)[0].statements[0].session).toBe(session);

describe.each([
  ['PostgreSQL', POSTGRESQL_GRAMMAR],
  ['MySQL', MYSQL_GRAMMAR],
])('a file for %s', (_, grammar) => {
  it.each([
    ['a byte order mark and CRLF', '\uFEFFselect 1;\r\n-- a;b\r\nselect\r\n 2;\r\n', [['select 1'], ['select\r\n 2']]],
    ['empty statements and comments', ';; /* a;b */ select /* c; */ 1 -- d;\n;', [['select /* c; */ 1']]],
    [
      'a transaction',
      'BEGIN; savepoint a; rollback to savepoint a; COMMIT; select 2; commit; begin; commit',
      [['savepoint a', 'rollback to savepoint a'], ['select 2']],
    ],
    alone('quotes', `select 'a;''b', "c;""d"`),
    alone('a long value', `select '${'x'.repeat(240_000)}'`),
  ])('is split with %s', unitsIn(grammar));

  it('keeps the lines of its statements', () => {
    expect(splitScript('\r\n-- a\r\nselect\r\n1;\r\n\r\nselect 2', grammar).map(({ statements }) => statements[0].line)).toEqual([3, 6]);
  });

  it.each([
    ['-- nothing', 'no statement'],
    ['select 1;\n\\i other.sql', 'Line 2 of the file is a command of the client'],
    ['select 1 \\gset', 'command of the client'],
    [`select\n'${'x'.repeat(100_000)}`, 'Line 2 of the file opens a quote'],
    ['select 1 /* a', 'opens a comment'],
    ['begin; select 1;', 'has no COMMIT'],
    ['begin; begin;', 'inside that of line 1'],
    ['begin; select 1; rollback;', 'another way than a plain COMMIT'],
    ['begin; select 1; commit and chain;', 'another way than a plain COMMIT'],
    ['DROP /* x */ DATABASE shop', 'databases drop'],
    [`select 'M\uFFFDller'`, 'not UTF-8'],
    ['select 1;'.repeat(201), 'has 201 statements'],
  ])('is refused: %#', (file, cause) => expect(() => splitScript(file, grammar)).toThrow(cause));
});

describe('PostgreSQL', () => {
  it.each([
    alone('dollar quotes', 'create function f() returns int as $body$ begin perform $$;$$; return 1; end $body$ language plpgsql'),
    alone('a dollar in a name, and a parameter', 'prepare a$b$ as select $1, $2'),
    alone('backslashes', String.raw`select 'a\', E'b\';''c'`),
    alone('nested comments', 'select /* a /* b; */ c; */ 1'),
    alone('a body in SQL', 'create function f() returns int begin atomic select case when true then 1 end; select 2; end'),
    alone('a rule', 'create rule r as on insert to a do (delete from b; delete from c)'),
    ['the guards of pg_dump', '\\restrict abc\nselect 1;\n\\unrestrict abc\n', [['select 1']]],
  ])('splits %s', unitsIn(POSTGRESQL_GRAMMAR));

  it.each([
    ['copy a (b) from stdin;\n1\n\\.', 'from or to the client'],
    ['do $$ begin', 'opens a quote'],
    ['select (1; select 2;', 'not closed'],
    ['discard all', 'resets the session'],
    ['DELIMITER //', 'command of the client'],
  ])('refuses %s', (file, cause) => expect(() => splitScript(file, POSTGRESQL_GRAMMAR)).toThrow(cause));

  it.each([
    ['SET search_path = shop', 'setting'],
    [`SELECT pg_catalog.set_config('search_path', '', false)`, 'setting'],
    ['set local work_mem = 1', undefined],
    ['create temp table a (b int)', 'leaves'],
    [`do $$ begin perform set_config('search_path', 'a', false); end $$`, 'leaves'],
    [`insert into a values (currval('s'))`, 'reads'],
  ])('knows what %s means for a new session', sessionsIn(POSTGRESQL_GRAMMAR));
});

describe('MySQL', () => {
  const trigger = 'create trigger t before insert on a for each row begin set new.b = 1; end';
  it.each([
    ['DELIMITER', `DELIMITER $$\r\n${trigger}$$\r\ndelimiter ;\r\nselect 1;`, [[trigger], ['select 1']]],
    ['the triggers of mysqldump', `DELIMITER ;;\n/*!50003 ${trigger} */;;\nDELIMITER ;\n`, [[`/*!50003 ${trigger} */`]]],
    ['the first line of mariadb-dump', '/*M!999999\\- enable the sandbox mode */ \nselect 1', [['/*M!999999\\- enable the sandbox mode */ \nselect 1']]],
    alone('backslashes and backticks', "select 'a\\';', `b;\\`, 1--1"),
    ['a transaction that a definition commits', 'start transaction; do 1; do 2; drop table a; do 3; commit', [['do 1', 'do 2'], ['drop table a'], ['do 3']]],
    ['a transaction with a call', 'begin; call a(); create temporary table b (c int); commit', [['call a()', 'create temporary table b (c int)']]],
  ])('splits %s', unitsIn(MYSQL_GRAMMAR));

  it.each([
    ['source other.sql', 'command of the client'],
    ['set autocommit = 0', 'BEGIN and COMMIT'],
    ['insert into a values (row_count())', 'ROW_COUNT'],
    ['LOCK TABLES a WRITE', 'skip-add-locks'],
    [`load data local infile 'a' into table b`, 'file of the client'],
    ['/*!40000 DROP SCHEMA shop */', 'databases drop'],
  ])('refuses %s', (file, cause) => expect(() => splitScript(file, MYSQL_GRAMMAR)).toThrow(cause));

  it.each([
    ['/*!40014 SET @OLD = @@FOREIGN_KEY_CHECKS, FOREIGN_KEY_CHECKS = 0 */', 'setting'],
    ['set @id = (select max(id) from a)', 'leaves'],
    ['update a set b = (@n := @n + 1)', 'leaves'],
    ['set global max_connections = 9', undefined],
    ['set statement max_statement_time = 1 for delete from a', undefined],
    ['insert into a values (last_insert_id())', 'reads'],
  ])('knows what %s means for a new session', sessionsIn(MYSQL_GRAMMAR));
});
