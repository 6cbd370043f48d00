import { effectsInWords } from '@holdfast/domain/grammar';
import type { Command } from 'commander';
import { HoldfastApi } from '../client/holdfast-api.js';
import { queryLines } from '../clusters/rehearsal.js';
import type { Leaf, Running } from '../leaf.js';
import { addWithOperations } from '../operations/add-with-operations.js';
import { escapeLine, showDuration, showTime } from '../output/format.js';

const SUMMARY = 'Schema changes: rehearse, show, apply';

const showReport: Leaf<object> = {
  usage: 'show <cluster>',
  summary: 'Show the newest rehearsal of a schema change, and how far it is applied',
  examples: ['./holdfast schema show shop', './holdfast schema show shop --json'],
  run: async (context, [cluster = '']) => {
    const report = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/schema/rehearsal', { params: { path: { cluster } } });
    const { id, at, sha256, user, database, state, failure, statements, queries } = report;
    const lines = [
      `State      ${state}`,
      `Rehearsal  ${id}, ${showTime(at, context.atTerminal)}`,
      `File       SHA-256 ${sha256}, as ${user} in ${database}`,
      ...statements.flatMap((statement) => [
        '',
        `Line ${statement.line}: ${showDuration(statement.durationMs)}, ${statement.state}`,
        ...[...(statement.text ?? statement.summary).split(/\r?\n/), ...effectsInWords(statement).map((effect) => `- ${effect}`)].map((line) => `  ${line}`),
      ]),
      ...(failure === undefined ? [] : ['', ...`Line ${failure.line} failed with the code ${failure.code}. ${failure.message ?? ''}`.split('\n')]),
      ...queries.filter(({ verdict }) => verdict !== 'same').flatMap(queryLines),
      ...(state === 'rehearsed' || state === 'begun' ? ['', `Next: ./holdfast schema apply ${cluster}`] : []),
    ];
    context.document(report);
    context.print(lines.map((line) => `${escapeLine(line)}\n`).join(''));
  },
};

export const addSchemaCommands = (program: Command, running: Running, verb?: string): Promise<void> =>
  addWithOperations(program.command('schema').summary(SUMMARY).description(`${SUMMARY}.`), running, verb, [showReport]);
