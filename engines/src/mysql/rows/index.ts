// How MySQL and MariaDB give rows back. Their triggers run as their definers.
import type { RowRestorer } from '@holdfast/domain';
import { type Column, type RowsSql, STAGE_DATABASES, StatementFailed } from '../../kit/rows/dialect.js';
import { rowRestorer } from '../../kit/rows/index.js';
import type { Dialect } from '../dialect.js';
import { cell, quoted } from '../migration/servers.js';
import { Server } from '../server.js';
import { withSession } from '../session.js';
import { defineTable, describeTable, lastValueOf, type MysqlShape } from './catalog.js';
import { clientOf, requireDatabase, stageDatabaseOf, withWriter } from './writer.js';

const isLong = ({ type }: Column): boolean => /^(?:\w*(?:blob|text)|json)\b/.test(type);

/** The text of a FLOAT has only six of its digits. A cast of a value that is larger than `max_allowed_packet` gives NULL. */
const bytesOf = (column: Column): string => {
  const [name, { type }] = [`t.${quoted(column.name)}`, column];
  if (type === 'json') return `CAST(${name} AS CHAR CHARACTER SET utf8mb4)`;
  return isLong(column) ? name : `CAST(${name}${type.startsWith('float') ? ' + 0e0' : type.startsWith('bit') ? ' + 0' : ''} AS BINARY)`;
};

/** CONCAT gives NULL if any part does, so a value that is too large is never taken for a null. */
const joined = (columns: readonly Column[], textOf: (column: Column) => string): string =>
  `CONCAT(${columns.map((column) => `IF(t.${quoted(column.name)} IS NULL, '', CONCAT('x', ${textOf(column)}))`).join(`, ',', `)})`;

/** With its column's type, a value compares exactly, and finds its row by the index. */
const decode = ({ type }: Column, field: string): string => {
  const bytes = `UNHEX(SUBSTRING(NULLIF(${field}, ''), 2))`;
  const text = `CONVERT(${bytes} USING ascii)`;
  const [, charset, collation] = / CHARACTER SET (\w+) COLLATE (\w+)$/.exec(type) ?? [];
  if (charset !== undefined && charset !== 'binary') return `CONVERT(${bytes} USING ${charset}) COLLATE ${collation}`;
  if (type === 'json') return `CONVERT(${bytes} USING utf8mb4)`;
  if (/^(?:(?:tiny|small|medium|big)?int|bit|year)\b/.test(type)) return `CAST(${text} AS ${/unsigned|^bit/.test(type) ? 'UNSIGNED' : 'SIGNED'})`;
  if (/^(?:float|double)/.test(type)) return `(${text} + 0e0)`;
  const exact = /^(?:decimal\(.*?\)|date(?:time)?\b(?:\(\d\))?|time(?:stamp)?\b(?:\(\d\))?)/.exec(type)?.[0];
  return exact === undefined ? bytes : `CAST(${text} AS ${exact.replace('timestamp', 'datetime')})`;
};

const sqlOf = ({ software }: Dialect): RowsSql => ({
  quote: (name) => quoted(name),
  encode: (columns, bytesMax) =>
    joined(columns, (column) => `HEX(${bytesMax === undefined ? bytesOf(column) : `LEFT(CAST(${bytesOf(column)} AS BINARY), ${bytesMax})`})`),
  field: (encoded, position) => `SUBSTRING_INDEX(SUBSTRING_INDEX(${encoded}, ',', ${position}), ',', -1)`,
  decode,
  hash: (columns) =>
    `CONVERT(LEFT(SHA2(${joined(columns, (column) => (isLong(column) ? `SHA2(${bytesOf(column)}, 256)` : `HEX(${bytesOf(column)})`))}, 256), 32) USING ascii)`,
  streamed: ['', ''],
  rowWord: software === 'mysql' ? 'ROW' : '',
  lookUp: 'STRAIGHT_JOIN',
  upsert: (column) => `ON DUPLICATE KEY UPDATE ${column} = VALUES(${column})`,
  indexKeys: (stage) => `ALTER TABLE ${stage} ADD INDEX (row_key(255))`,
  overriding: '',
  firing: (statement) => statement,
  update: (table, stage, assignments, where) =>
    `UPDATE ${stage} AS s STRAIGHT_JOIN ${table} SET ${assignments.map(([column, value]) => `t.${column} = ${value}`).join(', ')} WHERE ${where}`,
  delete: (table, stage, where) => `DELETE t FROM ${stage} AS s STRAIGHT_JOIN ${table} WHERE ${where}`,
});

/** A table that another refers to. */
const IS_REFERENCED = ['1217', '1451', '3730'];

export const mysqlRows = (dialect: Dialect): RowRestorer => {
  const server = new Server(dialect);
  return rowRestorer({
    sql: sqlOf(dialect),
    describe: (job, node, table) => describeTable(dialect, job, node, table),
    define: (job, copy, table) => defineTable(dialect, job, copy.server, table),
    // Reading a table calls no function of a user.
    readerOf: (job, copy) => clientOf(server, copy.server, copy.server, job.credentials.superuser),
    withWriter: (job, table, work) =>
      withWriter(server, job, { written: [job.database, stageDatabaseOf(job)], related: (table as MysqlShape).databases }, (writer) =>
        requireDatabase(writer, job).then(() => work(writer)),
      ),
    stageOf: (job, _, position) => `${stageDatabaseOf(job)}.table_${position}`,
    makeStage: async (job, writer, stage, columns) => {
      await writer.query(`CREATE DATABASE IF NOT EXISTS ${stageDatabaseOf(job)}`);
      await writer.query(`DROP TABLE IF EXISTS ${stage}`);
      await writer.query(`CREATE TABLE ${stage} (${columns('LONGTEXT')}) ENGINE = InnoDB CHARACTER SET ascii`);
    },
    advance: async (writer, { quoted: table, lastValue }) => {
      if ((await lastValueOf(writer, table)) < BigInt(lastValue)) await writer.query(`ALTER TABLE ${table} AUTO_INCREMENT = ${BigInt(lastValue) + 1n}`);
    },
    dropIfEmpty: async (writer, table) => {
      const isEmpty = async (): Promise<boolean> => (await writer.query(`SELECT 1 FROM ${table.quoted} LIMIT 1`)).length === 0;
      if (!(await isEmpty())) return;
      // The lock ends with the writer's session.
      await writer.query(`LOCK TABLES ${table.quoted} WRITE`);
      if (!(await isEmpty())) return;
      await writer.query(`DROP TABLE ${table.quoted}`).catch((error: unknown) => {
        if (!(error instanceof StatementFailed) || !IS_REFERENCED.includes(error.code)) throw error;
      });
    },
    discard: async (job) => {
      const listing = `SELECT SCHEMA_NAME AS name FROM information_schema.SCHEMATA WHERE SCHEMA_NAME REGEXP '${STAGE_DATABASES}'`;
      const names = (await withSession(dialect, job.primary, job.credentials.superuser, (session) => session.query(listing))).map((row) => cell(row, 'name'));
      await withWriter(server, job, { written: names, related: [] }, async (writer) => {
        for (const name of names) await writer.query(`DROP DATABASE IF EXISTS ${name}`);
      });
    },
  });
};
