import type { Schemas } from '@holdfast/client';
import { cleanName, dataLossInWords, lossInWords, writesInWords } from '@holdfast/domain/grammar';
import { HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import type { Leaf } from '../leaf.js';
import { escapeLine } from '../output/format.js';
import { malformed } from '../problem.js';

type LossForecast = Schemas['LossForecast'];

const KINDS = ['server', 'zone', 'computer', 'repository', 'holdfast'] as const satisfies readonly LossForecast['kind'][];

const FATES: Readonly<Record<LossForecast['holdfast'], string>> = { runs: '', moves: ' (Holdfast moves to another server)', stops: ' (Holdfast stops)' };

const linesOfCluster = (forecast: LossForecast['clusters'][number]): string[] => {
  const { name, needsPerson, detail, advice } = forecast;
  const verdict = [writesInWords(forecast), dataLossInWords(forecast), needsPerson ? 'needs a person' : 'needs nobody'];
  return [`  ${name}: ${verdict.join('; ')}`, ...[detail, advice].flatMap((text) => (text ? `    ${text}` : []))];
};

const linesOf = (found: LossForecast): string[] => [
  `Without ${lossInWords(found)}${found.kind === 'holdfast' ? '' : FATES[found.holdfast]}:`,
  ...(found.clusters.length === 0 ? ['  There is no cluster.'] : found.clusters.flatMap(linesOfCluster)),
];

const print = (context: CliContext, lines: readonly string[]): void => context.print(lines.map((line) => `${escapeLine(line)}\n`).join(''));

const listSinglePoints = async (context: CliContext): Promise<void> => {
  const answer = await new HoldfastApi(context).GET('/v1/single-points');
  const { items, clustersChecked } = answer;
  context.document(answer);
  print(context, [...items.flatMap((found) => [...linesOf(found), '']), `Single points of failure: ${items.length}. Clusters checked: ${clustersChecked}.`]);
};

export const whatIfCommand: Leaf<object> = {
  usage: 'what-if [kind] [name]',
  summary: 'Say what the loss of a server, zone, computer, repository or holdfast would mean; alone, list the single points of failure',
  examples: [
    './holdfast what-if',
    './holdfast what-if server shop-1',
    './holdfast what-if zone rack-2',
    './holdfast what-if repository s3://backups',
    './holdfast what-if holdfast --json',
  ],
  run: async (context, [given, name]) => {
    if (given === undefined) return listSinglePoints(context);
    const kind = KINDS.find((each) => each === cleanName(given));
    if (kind === undefined) throw malformed(`First say what is lost: ${KINDS.join(', ')}. For example: ./holdfast what-if server shop-1`);
    if (kind === 'holdfast' && name !== undefined) throw malformed('holdfast takes no name. For one of its servers: ./holdfast what-if server ADDRESS');
    if (kind !== 'holdfast' && name === undefined) throw malformed(`Name the ${kind}: ./holdfast what-if ${kind} NAME`);
    const answer = await new HoldfastApi(context).GET('/v1/what-if', { params: { query: { kind, name } } });
    context.document(answer);
    print(context, linesOf(answer));
  },
};
