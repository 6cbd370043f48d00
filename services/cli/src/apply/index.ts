import { cleanName } from '@holdfast/domain/grammar';
import { Option } from 'commander';
import { secondsOf } from '../client/arguments.js';
import { HoldfastApi } from '../client/holdfast-api.js';
import { agree, confirmName, type CliContext } from '../context.js';
import { reasonOption, type Leaf } from '../leaf.js';
import { CliFailure, EXIT, type ExitCode } from '../problem.js';
import { whenIdle, withoutUnrelated, type Watching } from './busy-clusters.js';
import { carryOut, type Run } from './carry-out.js';
import { readClusterFiles, type WantedCluster } from './cluster-files.js';
import { compare, type Compared, type Consent } from './compare.js';
import { refusedFor } from './file-faults.js';
import { count, differs, renderOutcome, renderPlan, reportOf, type ClusterReport, type Report } from './report.js';
import { readSecrets } from './secrets.js';
import { Waiting } from './waiting.js';

interface Options {
  readonly file: readonly string[];
  readonly planOnly?: boolean;
  readonly planHash?: string;
  readonly propose?: boolean;
  readonly confirm?: readonly string[];
  readonly allowDowntime?: boolean;
  readonly allowDataLoss?: boolean;
  readonly allowLockout?: boolean;
  readonly allowSuperuser?: boolean;
  readonly preview?: boolean;
  readonly timeout?: number;
  readonly retryExitCode?: boolean;
  readonly reason?: string;
}

const CONSENTS = {
  allowDowntime: 'downtime',
  allowDataLoss: 'data-loss',
  allowLockout: 'lockout',
  allowSuperuser: 'superuser',
  preview: 'preview',
} as const satisfies Record<string, Consent>;

const repeatable = (text: string, before: readonly string[] = []): string[] => [...before, text];

export const applyCommand: Leaf<Options> = {
  usage: 'apply',
  summary: 'Create and change clusters so that they match a file',
  examples: [
    './holdfast clusters export shop > clusters.yaml',
    './holdfast apply -f clusters.yaml --plan-only',
    './holdfast apply -f clusters.yaml',
    './holdfast apply -f clusters.yaml --plan-hash 9b2e… --confirm shop --reason "pull request 42"',
  ],
  options: [
    new Option('-f, --file <file>', 'a YAML or JSON file; - is standard input; repeatable').argParser(repeatable).makeOptionMandatory(),
    new Option('--plan-only', 'print the changes and their hash without making them; exits with 5 if there are any'),
    new Option('--plan-hash <hash>', 'apply only if the plan still has this hash').conflicts('planOnly'),
    new Option('--propose', 'submit the next change for approval instead of making it').conflicts('planOnly'),
    new Option('--confirm <cluster>', 'a cluster in which databases, users or nodes may be destroyed; asked for in a terminal; repeatable').argParser(
      repeatable,
    ),
    new Option('--allow-downtime', 'accept changes during which a cluster does not serve'),
    new Option('--allow-data-loss', 'accept changes that can lose data'),
    new Option('--allow-lockout', 'accept an allowlist that excludes your own address'),
    new Option('--allow-superuser', 'accept extensions that may let their users become superusers; needs the role admin'),
    new Option('--preview', 'accept a mode or replication that was not tested on this version'),
    new Option('--timeout <seconds>', 'stop after waiting this long in total, such as 90 or 5m; a running operation continues').argParser(secondsOf),
    new Option('--retry-exit-code', 'exit with 4 instead of 2 if only a node, worker or cloud that did not answer is in the way'),
    reasonOption(),
  ],
  run: async (context, _args, options) => {
    const wanted = await readClusterFiles(options.file, context.streams.in);
    const api = new HoldfastApi(context);
    const allow = Object.entries(CONSENTS).flatMap(([option, consent]) => (options[option as keyof typeof CONSENTS] === true ? [consent] : []));
    const waiting = new Waiting(context, api, options.timeout);
    const compared = await plan({ api, allow, waiting }, wanted, options);
    const report = reportOf(compared);
    try {
      const exitCode = await act({ context, api, waiting, allow, options }, compared, report);
      context.document(report);
      return exitCode;
    } catch (failure) {
      if (!(failure instanceof CliFailure)) throw failure;
      const exitCode = options.retryExitCode === true && failure.problem['retryable'] === true ? EXIT.unreachable : failure.exitCode;
      throw new CliFailure(exitCode, { ...failure.problem, ...report }, failure.next);
    }
  },
};

/** A plan that is made during an operation would not hold after it. Only the clusters that were waited for are compared again. */
const plan = async (watching: Watching, wanted: readonly WantedCluster[], { planOnly }: Options): Promise<Compared[]> => {
  const compared: Compared[] = [];
  for (const each of await compare(watching.api, wanted, watching.allow)) compared.push(await withoutUnrelated(watching.api, each));
  const isRefused = compared.some(({ comparison: { result, busyWith } }) => result === 'refused' && busyWith === undefined);
  if (planOnly === true || isRefused) return compared;
  for (const [index, each] of compared.entries()) compared[index] = await whenIdle(watching, each);
  return compared;
};

type Setting = Omit<Run, 'secrets' | 'signal'> & { readonly options: Options };

const act = async (setting: Setting, compared: readonly Compared[], report: Report): Promise<ExitCode> => {
  const { context, options } = setting;
  const hasWork = report.clusters.some(differs);
  // The plan must stand where the question does.
  const willAsk = hasWork && options.planOnly !== true && context.canAsk;
  if (willAsk && !context.atTerminal) context.say(renderPlan(report).trimEnd());
  context.print(renderPlan(report));
  const refusals = report.clusters.flatMap((cluster) => cluster.refusals);
  if (refusals.length > 0) throw refusedFor('refused', 'Changes are refused, so nothing was done', refusals);
  if (options.planOnly === true) return hasWork ? EXIT.differs : EXIT.ok;
  if (options.planHash !== undefined && options.planHash !== report.planHash) {
    const detail = 'The file or a cluster has changed since the plan with this hash was made, so nothing was done.';
    throw new CliFailure(EXIT.refused, { title: 'The plan has changed', code: 'plan-changed', detail }, 'Review the plan again: --plan-only');
  }
  if (!hasWork) return EXIT.ok;
  const secrets = options.propose === true ? new Map<string, string>() : await readSecrets(compared, context.env);
  await confirm(context, report, options);
  const interruption = new AbortController();
  const interrupt = (): void => interruption.abort();
  process.once('SIGINT', interrupt);
  try {
    const run = { ...setting, secrets, signal: interruption.signal };
    for (const [index, each] of compared.entries()) await carryOut(run, each, report.clusters[index] as ClusterReport);
    return EXIT.ok;
  } finally {
    process.removeListener('SIGINT', interrupt);
    context.print(`\n${renderOutcome(report)}`);
  }
};

/** A proposal destroys nothing: whoever approves it types the name. */
const confirm = async (context: CliContext, { clusters }: Report, { confirm: given = [], propose }: Options): Promise<void> => {
  if (propose === true) return;
  const confirmed = new Set(given.map(cleanName));
  const open = clusters.filter(({ name, changes }) => !confirmed.has(name) && changes.some(({ destroys }) => destroys !== undefined)).map(({ name }) => name);
  if (open.length > 0 && !context.canAsk) {
    const detail = `The plan destroys something in ${open.join(', ')}. That must be confirmed by name, and there is no terminal to ask in. Nothing was done.`;
    const next = `Add: ${open.map((name) => `--confirm ${name}`).join(' ')}`;
    throw new CliFailure(EXIT.refused, { title: 'Not confirmed', code: 'confirmation-required', detail }, next);
  }
  for (const name of open) await confirmName(context, 'cluster', name, undefined);
  if (open.length > 0 || (await agree(context, `Make ${count(clusters.flatMap(({ changes }) => changes).length, 'change')}?`))) return;
  throw new CliFailure(EXIT.refused, { title: 'Not confirmed', code: 'not-confirmed', detail: 'Nothing was done.' });
};
