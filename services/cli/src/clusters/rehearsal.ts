import type { components } from '@holdfast/client';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { Leaf } from '../leaf.js';
import { escapeLine, showDuration, showTime } from '../output/format.js';

type Statement = components['schemas']['Rehearsal']['statements'][number];

export const queryLines = ({ verdict, database, calls, totalMs, text, error, before = [], after = [] }: Statement): string[] => [
  '',
  `${verdict === 'unknown' ? 'not compared' : verdict}: in ${database}, called ${calls === 1 ? 'once' : `${calls} times`}, ${showDuration(Math.round(totalMs))} in total`,
  `  ${text?.replace(/\s+/g, ' ') ?? 'Its text needs the permission query.text.'}`,
  ...(error === undefined ? [] : [`  error   ${error}`]),
  ...before.map((line) => `  before  ${line}`),
  ...after.map((line) => `  after   ${line}`),
];

export const showRehearsal: Leaf<object> = {
  usage: 'rehearsal <cluster>',
  summary: 'Show the report of the newest rehearsal of an upgrade',
  examples: ['./holdfast clusters rehearsal shop', './holdfast clusters rehearsal shop --json'],
  run: async (context, [cluster = '']) => {
    const report = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/upgrade/rehearsal', { params: { path: { cluster } } });
    const { from, to, method, state, startedAt, failure, phases, statements } = report;
    const lines = [
      `Rehearsal  ${from} to ${to}, ${method}: ${state}`,
      `Started    ${showTime(startedAt, context.atTerminal)}`,
      ...(failure === undefined ? [] : `Failed at  ${failure.phase}: ${failure.message}`.split('\n')),
      '',
      ...phases.map(({ name, durationMs, notice = '' }) => `${name.padEnd(24)}${showDuration(durationMs).padStart(10)}  ${notice}`.trimEnd()),
      ...statements.filter(({ verdict }) => verdict !== 'same').flatMap(queryLines),
    ];
    context.document(report);
    context.print(lines.map((line) => `${escapeLine(line)}\n`).join(''));
  },
};
