import type { components } from '@holdfast/client';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { Leaf } from '../leaf.js';
import { escapeLine, showTime } from '../output/format.js';

type Finding = components['schemas']['Findings']['items'][number];

const linesOf = ({ severity, title, node, database, evidence, text, isTextHidden, advice, statement, command }: Finding): string[] => {
  const fields = {
    Where: [node, database === undefined ? undefined : `database ${database}`].filter(Boolean).join(', '),
    Evidence: evidence,
    Text: isTextHidden ? '(needs the permission query.text)' : text?.replaceAll(/\s*\n\s*/g, ' '),
    Remedy: advice,
    Statement: statement,
    Command: command,
  };
  return [`${severity}: ${title}`, ...Object.entries(fields).flatMap(([name, value]) => (value ? [`  ${name.padEnd(11)}${value}`] : [])), ''];
};

export const listFindings: Leaf<object> = {
  usage: 'findings <cluster>',
  summary: 'List trouble inside the databases, with evidence and remedy',
  examples: ['./holdfast clusters findings shop', './holdfast clusters findings shop --json'],
  run: async (context, [cluster = '']) => {
    const answer = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/findings', { params: { path: { cluster } } });
    const { items, omitted, unchecked, checkedAt, databasesCheckedAt } = answer;
    const lines = [
      ...items.flatMap(linesOf),
      ...(items.length === 0 && checkedAt !== undefined
        ? [unchecked.length === 0 ? 'No trouble was found.' : 'No trouble was found in what was checked.']
        : []),
      ...(omitted > 0 ? [`Lesser findings that are left out: ${omitted}.`] : []),
      ...unchecked,
      ...(checkedAt === undefined ? [] : [`Last check: ${showTime(checkedAt, context.atTerminal)}`]),
      ...(databasesCheckedAt === undefined ? [] : [`Keys, bloat and indexes: ${showTime(databasesCheckedAt, context.atTerminal)}`]),
    ];
    context.document(answer);
    context.print(lines.map((line) => `${escapeLine(line)}\n`).join(''));
  },
};
