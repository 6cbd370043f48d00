// A plan and what became of it, as text and as the document of `--json`.
import { escapeLine, showDuration } from '../output/format.js';
import { showCost } from '../output/render-cost.js';
import { planHashOf, refusalsOf, type Change, type Compared, type Comparison } from './compare.js';
import { areRetryable, type FileFault } from './file-faults.js';
import { reviewOf } from '../output/render-operation.js';

/** `done-elsewhere`: the difference went away without a request of this run. `started`: the run ended before the outcome was known. */
export type ChangeStatus = 'pending' | 'started' | 'done' | 'done-elsewhere' | 'proposed' | 'failed' | 'stuck';

/** Without the request, which is the client's business. `secrets` holds only references. */
export interface ChangeReport extends Omit<Change, 'request' | 'proposal'> {
  status: ChangeStatus;
  operationId?: string;
  proposalId?: string;
}

export interface ClusterReport extends Omit<Comparison, 'changes' | 'refusals'> {
  readonly changes: readonly ChangeReport[];
  readonly refusals: readonly FileFault[];
}

export interface Report {
  readonly planHash: string;
  readonly clusters: readonly ClusterReport[];
}

export const reportOf = (compared: readonly Compared[]): Report => ({
  planHash: planHashOf(compared),
  clusters: compared.map((each) => {
    const { name, id, result, changes, notes, busyWith, hash } = each.comparison;
    return { name, id, result, changes: changes.map(changeReportOf), refusals: refusalsOf(each), notes, busyWith, hash };
  }),
});

const changeReportOf = (change: Change): ChangeReport => {
  const { key, field, summary, operation, expectedWritePauseMs, cost, warnings, destroys, secrets, isEstimate, plan } = change;
  const { dataAtRisk, undo, opensCluster, changes, dangers, notes } = change;
  const review = { dataAtRisk, undo, opensCluster, changes, dangers, notes };
  return { key, field, summary, operation, expectedWritePauseMs, cost, warnings, ...review, destroys, secrets, isEstimate, plan, status: 'pending' };
};

/** A cluster whose operation the run would wait for cannot be called the same as its file. */
export const differs = ({ result, busyWith }: ClusterReport): boolean => result !== 'unchanged' || busyWith !== undefined;

export const count = (number: number, noun: string): string => `${number} ${noun}${number === 1 ? '' : 's'}`;

const asText = (lines: readonly string[]): string => lines.map((line) => `${escapeLine(line)}\n`).join('');

/** Unchanged clusters are only counted, unless they have notes. */
export const renderPlan = ({ planHash, clusters }: Report): string => {
  const shown = clusters.filter((cluster) => differs(cluster) || cluster.notes.length > 0);
  const tally = (what: string, has: (cluster: ClusterReport) => boolean): string[] => {
    const { length } = clusters.filter(has);
    return length === 0 ? [] : [`${length} ${what}`];
  };
  const totals = [
    ...tally('to create', ({ result }) => result === 'create'),
    ...tally('to change', ({ result }) => result === 'change'),
    ...tally('refused', (cluster) => stateOf(cluster) === 'refused'),
    ...tally('not compared', (cluster) => stateOf(cluster) === 'not compared'),
    ...tally('busy', (cluster) => cluster.result === 'unchanged' && differs(cluster)),
    ...tally('unchanged', (cluster) => !differs(cluster)),
  ];
  const total = clusters.some(differs)
    ? `${count(clusters.length, 'cluster')}: ${totals.join(', ')}.`
    : `Nothing differs in ${count(clusters.length, 'cluster')}.`;
  const hash = clusters.some(({ result }) => result === 'refused') ? [] : [`Plan hash: ${planHash}`];
  return asText([...shown.flatMap(openingLines), ...shown.flatMap(clusterLines), total, ...hash]);
};

/** An export of an open cluster has an empty list, so this change is easily made by accident. */
const openingLines = ({ name, changes }: ClusterReport): string[] =>
  changes.some(({ opensCluster }) => opensCluster)
    ? [`WARNING: This opens ${name} to any address, since the file has an empty allowlist. To keep the present list, remove that field.`]
    : [];

const stateOf = ({ result, busyWith, refusals }: Pick<ClusterReport, 'result' | 'busyWith' | 'refusals'>): string => {
  if (result === 'refused') return areRetryable(refusals) ? 'not compared' : result;
  return result === 'unchanged' && busyWith !== undefined ? 'busy' : result;
};

const clusterLines = ({ name, changes, notes, busyWith, ...rest }: ClusterReport): string[] => [
  `${name}: ${stateOf({ ...rest, busyWith })}`,
  ...(busyWith === undefined ? [] : [`  The operation ${busyWith} is changing it. The plan may be different afterwards.`]),
  ...changes.flatMap(changeLines),
  ...notes.map((note) => `  Note: ${note}`),
  '',
];

const changeLines = (change: ChangeReport, index: number): string[] => {
  const { operation, expectedWritePauseMs, cost, dataAtRisk, undo, destroys, secrets = [], isEstimate } = change;
  const estimated = isEstimate === true ? ' (estimate)' : '';
  return [
    `  ${index + 1}. ${headingOf(change)}${operation === undefined ? '' : ` [${operation}]`}`,
    `     Write pause  ${expectedWritePauseMs === 0 ? 'none' : `about ${showDuration(expectedWritePauseMs)}`}${estimated}`,
    ...(destroys === undefined ? [] : [`     DESTROYS     ${destroys}`]),
    ...(dataAtRisk === undefined || destroys !== undefined ? [] : [`     Data at risk ${dataAtRisk}`]),
    ...(undo === undefined ? [] : [`     How to undo  ${undo}`]),
    ...(cost === undefined || cost.items.length === 0 ? [] : [`     Cost change  ${showCost(cost)}${estimated}`]),
    ...secrets.map(({ field, env, file }) => `     Sends        ${env === undefined ? `the file ${file}` : `the variable ${env}`} as ${field}`),
    ...reviewOf(change).map(([label, text]) => `     ${label.padEnd(13)}${text}`),
  ];
};

/** The summary of parameters joins their values with commas, which values can contain. Each gets a line instead. */
export const headingOf = ({ field, summary, changes = [] }: Pick<Change, 'field' | 'summary' | 'changes'>): string =>
  field === 'parameters' && changes.length > 1 ? `Change ${count(changes.length, 'parameter')}.` : summary;

const WORDS: Readonly<Record<ChangeStatus, string>> = {
  pending: 'not done',
  started: 'started',
  done: 'done',
  'done-elsewhere': 'done elsewhere',
  proposed: 'proposed',
  failed: 'failed',
  stuck: 'stuck',
};

/** What was and was not done. */
export const renderOutcome = ({ clusters }: Report): string => {
  const changes = clusters.flatMap(({ name, changes }) => changes.map((change) => ({ name, ...change })));
  const lines = changes.map(({ name, status, operationId, proposalId, ...change }) => {
    const id = proposalId ?? operationId;
    return `${WORDS[status].padEnd(16)}${name}: ${headingOf(change)}${id === undefined ? '' : ` (${id})`}`;
  });
  const done = changes.filter(({ status }) => status === 'done' || status === 'done-elsewhere');
  return asText([...lines, `Done: ${done.length} of ${count(changes.length, 'change')}.`]);
};
