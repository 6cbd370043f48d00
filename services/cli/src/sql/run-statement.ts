import { text as readText } from 'node:stream/consumers';
import { Option } from 'commander';
import type { Schemas } from '@holdfast/client';
import { HoldfastApi, listOptions } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { reasonOption, type Leaf } from '../leaf.js';
import { escapeLine, escapeLines, millisecondsOf, renderTable, showDuration, toSafeJson } from '../output/format.js';
import { EXIT, malformed } from '../problem.js';

type Options = Pick<Schemas['StatementBody'], 'user' | 'database' | 'node' | 'write' | 'explain' | 'limit' | 'reason'> & { readonly timeout?: number };

/** Above the longest time limit that the API takes. */
const ANSWER_MS = 6 * 60_000;
const STILL_RUNNING = { text: 'The statement is still running …', afterMs: 15_000 };

export const runStatement: Leaf<Options> = {
  usage: 'run <cluster> [statement]',
  summary: 'Run one SQL statement through Holdfast, read-only unless --write; each use is audited',
  examples: [
    './holdfast queries run shop "select count(*) from orders"',
    './holdfast queries run shop --user reports --database statistics --explain analyze < report.sql',
    './holdfast queries run shop --write "vacuum orders" --timeout 5m',
  ],
  options: [
    new Option('--user <user>', 'as this database user (default: app)'),
    new Option('--database <database>', 'in this database (default: app)'),
    new Option('--node <node>', 'on this node (default: the primary)'),
    new Option('--write', 'let the statement write, and commit it'),
    new Option('--explain <mode>', 'show the plan; analyze also runs the statement').choices(['plan', 'analyze']),
    ...listOptions().filter(({ long }) => long === '--limit'),
    new Option('--timeout <duration>', 'stop the statement after this time (default: 30s; at most 5m)').argParser(millisecondsOf),
    reasonOption(),
  ],
  run: async (context, [cluster = '', given], { user, database, node, write, explain, limit, timeout: timeoutMs, reason }) => {
    if (given === undefined && context.streams.in.isTTY === true) throw malformed('Give the statement as an argument, or on standard input.');
    const statement = given ?? (await readText(context.streams.in));
    // The API would close the connection in the middle of a huge request.
    const most = (await import('@holdfast/domain')).CONSOLE_LIMITS.statementCharacters;
    if (statement.length > most) throw malformed(`A statement can have at most ${most} characters. Run a longer one with ./holdfast psql.`);
    const body = { statement, user, database, node, write, explain, limit, timeoutMs, reason };
    const result = await new HoldfastApi(context, ANSWER_MS, STILL_RUNNING).POST('/v1/clusters/{cluster}/statements', { params: { path: { cluster } }, body });
    // Not `context.document` or `context.rows`, which rewrite the commands that a text mentions.
    if (context.options.json === true) context.streams.out.write(`${toSafeJson(result)}\n`);
    else printResult(context, result, explain !== undefined);
    return result.error === undefined ? EXIT.ok : EXIT.failed;
  },
};

const printResult = (context: CliContext, result: Schemas['StatementResult'], isPlan: boolean): void => {
  const { columns, rows, cutAt, cutValues, changedRows, notices, error, durationMs, node } = result;
  const terminal = context.atTerminal;
  const cells = columns.map((name, at) => ({ header: escapeLine(name), cell: (row: (string | null)[]) => (row[at] === '' ? "''" : (row[at] ?? 'NULL')) }));
  if (isPlan && columns.length === 1) context.printData(rows.map(([line]) => `${escapeLines(line ?? '')}\n`).join(''));
  else if (columns.length > 0) context.printData(renderTable(rows, cells, { terminal, headers: context.options.headers !== false, keepsCase: true }));
  for (const notice of notices) context.say(escapeLine(notice));
  if (cutAt !== undefined) context.say(`Further rows are left out: ${cutAt === 'rows' ? 'raise --limit' : 'a result has at most 1 MiB'}.`);
  if (cutValues > 0) context.say(`Long values are cut: ${cutValues}.`);
  if (error !== undefined) context.say(`Error ${escapeLine(error.code)}: ${escapeLines(error.message)}`);
  else if (terminal)
    context.say(`${changedRows === undefined ? `Rows: ${rows.length}` : `Rows changed: ${changedRows}`}. ${showDuration(durationMs)} on ${node}.`);
};
