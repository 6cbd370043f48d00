import { isCloudProvider, PROVIDERS } from '@holdfast/domain';
import { Option } from 'commander';
import { HoldfastApi } from '../client/holdfast-api.js';
import { cliVersion } from '../client/version.js';
import { insist, type CliContext } from '../context.js';
import type { Leaf } from '../leaf.js';
import { escapeLine } from '../output/format.js';
import { showCost } from '../output/render-cost.js';
import { EXIT, type ExitCode } from '../problem.js';
import { checksOf, type Check } from './checks.js';
import { copyOf, expectNoResources, findTestClusters, removeClusters } from './clean-up.js';
import { announcementOf, planTest, refused, requireRightToCleanUp, type Choices } from './preparation.js';
import { Records } from './records.js';
import { outcomeOf, renderReport, runCheck, type CheckResult, type Report } from './report.js';
import { REAL_CLOCK, Session, type Clock } from './session.js';

type Options = Choices & { readonly cleanUp?: boolean };

/** Plans and lists of resources wait for the cloud. */
const ANSWER_MS = 120_000;
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

interface Work {
  readonly setup: Report['setup'];
  readonly checks: readonly Check[];
  /** To be deleted at the end. */
  readonly clusters: readonly string[];
  readonly accounts: readonly string[];
}

const prepareTest = async (session: Session, options: Options, others: readonly string[]): Promise<Work> => {
  const { context, api } = session;
  if (others.length > 0) {
    context.say(`Warning: another self-test is running, or has left ${others.join(', ')}.`);
    context.say(`  To delete that: ./holdfast selftest --provider ${options.provider} --clean-up`);
  }
  const planned = await planTest(api, options);
  for (const line of announcementOf(planned)) context.say(escapeLine(line));
  await insist(context, 'Run the self-test?');
  const { deployment, plan } = planned;
  const [machine] = plan.machines ?? [];
  return {
    setup: { region: machine?.region, size: machine?.size, engine: deployment.engine, version: deployment.version, cost: plan.cost && showCost(plan.cost) },
    checks: checksOf(session, await Records.open(session, deployment), deployment),
    clusters: [deployment.name, copyOf(deployment.name)],
    accounts: machine === undefined ? [] : [machine.accountId],
  };
};

const prepareCleanUp = async ({ context, api }: Session, { provider }: Options, clusters: readonly string[]): Promise<Work> => {
  if (clusters.length > 0) await insist(context, `Delete ${clusters.join(', ')} and all backups? A self-test that is still running will fail.`);
  const { items } = isCloudProvider(provider) && clusters.length > 0 ? await api.GET('/v1/cloud-accounts') : { items: [] };
  const accounts = items.filter((account) => account.provider === provider).map(({ name }) => name);
  return { setup: { clusters: clusters.join(', ') || 'none found' }, checks: [], clusters, accounts };
};

export const runSelftest = async (context: CliContext, options: Options, clock: Clock, signals: NodeJS.EventEmitter): Promise<ExitCode> => {
  if (context.options.idempotencyKey !== undefined) throw refused('The self-test makes many requests, so it takes no --idempotency-key.');
  const { provider } = options;
  const api = new HoldfastApi(context, ANSWER_MS);
  const [endTest, endCleanUp] = [new AbortController(), new AbortController()];
  const [testing, cleaning] = [new Session(context, api, clock, endTest.signal), new Session(context, api, clock, endCleanUp.signal)];
  await requireRightToCleanUp(api);
  const work = await (options.cleanUp === true ? prepareCleanUp : prepareTest)(testing, options, await findTestClusters(api, provider));

  let interruptedAt = Infinity;
  const interrupt = (): void => {
    // A wrapper such as npx passes on the signal that the terminal has sent to both.
    if (clock.now() - interruptedAt > 1_000) return endCleanUp.abort(new Error('The cleanup was interrupted.'));
    interruptedAt = Math.min(interruptedAt, clock.now());
    context.sayOnce('Cleaning up. Another Ctrl-C stops that, and may leave machines behind.');
    endTest.abort(new Error('The self-test was interrupted.'));
  };
  for (const signal of SIGNALS) signals.on(signal, interrupt);
  const checks: CheckResult[] = [];
  for (const check of work.checks) checks.push(outcomeOf(checks) === 'passed' ? await runCheck(testing, check) : { name: check[0], outcome: 'not-run' });
  checks.push(await runCheck(cleaning, ['clean up', () => removeClusters(cleaning, work.clusters, provider)]));
  for (const account of work.accounts) checks.push(await runCheck(cleaning, ['nothing left', () => expectNoResources(cleaning, account, work.clusters)]));
  for (const signal of SIGNALS) signals.off(signal, interrupt);

  const setup = { cli: cliVersion(), server: api.serverVersion, date: new Date().toISOString(), provider, ...work.setup };
  const report: Report = { outcome: outcomeOf(checks), setup, checks };
  context.document(report);
  context.print(renderReport(report));
  return report.outcome === 'passed' ? EXIT.ok : EXIT[report.outcome];
};

export const selftestCommand: Leaf<Options> = {
  usage: 'selftest',
  summary: "Test a provider: state the cost, run a temporary cluster's life, delete it, and print a report",
  examples: [
    './holdfast selftest --provider digitalocean --region fra1',
    './holdfast selftest --provider ssh --address 10.0.0.100 --yes > report.md',
    './holdfast selftest --provider hetzner --clean-up',
  ],
  options: [
    new Option('--provider <provider>', 'the provider to test').choices(PROVIDERS.map(({ id }) => id)).makeOptionMandatory(),
    new Option('--account <account>', "clouds: the cloud account (default: the project's only one for the provider)"),
    new Option('--region <region>', 'clouds: the region'),
    new Option('--size <size>', 'clouds: the machine type (default: the cheapest that fits the plan)'),
    new Option('--plan <plan>', 'the machine size, as for a deployment'),
    new Option('--address <address>', 'ssh and docker: a spare address, to test a floating one'),
    new Option('--engine <engine>', 'the engine (default: PostgreSQL)'),
    new Option('--version <version>', "its version (default: the engine's default, or the newest that the provider has)"),
    new Option('--clean-up', 'only delete the clusters that other self-tests have left on the provider').conflicts(['account', 'region']),
  ],
  run: (context, _args, options) => {
    // The cleanup must go on when the terminal or the pipe is closed.
    process.stderr.on('error', () => undefined);
    return runSelftest(context, options, REAL_CLOCK, process);
  },
};
