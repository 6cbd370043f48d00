import { inspect } from 'node:util';
import { familyOf, type EngineFamily } from '../support/family-of.js';
import { onServer as onMysql } from '../support/servers/mysql-asker.js';
import { onServer as onPostgresql } from '../support/servers/postgresql-asker.js';
import { onRedisServer } from '../support/servers/redis-asker.js';
import type { ServerTarget } from '../support/servers/server-asker.js';
import { within } from './clients.js';

const ANSWER_MS = 5_000;

interface Questions {
  readonly statements: readonly string[];
  ask(target: ServerTarget, statement: string): Promise<unknown>;
}

const QUESTIONS: Readonly<Record<EngineFamily, Questions>> = {
  postgresql: {
    statements: ['table pg_stat_wal_receiver', 'table pg_stat_replication', 'select pid, usename, state, wait_event from pg_stat_activity'],
    ask: (target, sql) => onPostgresql(target, async (client) => (await client.query<object>(sql)).rows),
  },
  mysql: {
    statements: ['show replica status', "show global variables like 'gtid%'", "show global status like 'Rpl%'", 'show processlist'],
    ask: (target, sql) => onMysql(target, async (connection) => (await connection.query(sql))[0]),
  },
  redis: {
    statements: ['INFO replication', 'INFO persistence', 'CLIENT LIST'],
    ask: (target, command) => onRedisServer(target, (ask) => ask(...command.split(' '))),
  },
};

/** What a server says about its replication, its last errors and its sessions. A question without an answer is noted. */
export const replicationStatus = async (engine: string, target: ServerTarget): Promise<string> => {
  const questions = QUESTIONS[familyOf(engine)];
  const answerTo = async (statement: string): Promise<string> => {
    const answer = await within(ANSWER_MS, questions.ask(target, statement)).catch(String);
    return `${statement}\n${typeof answer === 'string' ? answer : inspect(answer, { breakLength: 200, maxArrayLength: null })}\n`;
  };
  return (await Promise.all(questions.statements.map(answerTo))).join('\n');
};
