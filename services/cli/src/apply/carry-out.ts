// Carries out a plan: one change, then a new comparison. Only changes of the plan are run, each at most once, so two runs cannot undo each other for ever.
import { randomUUID } from 'node:crypto';
import type { AcceptedOperation, HoldfastApi } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { escapeLine } from '../output/format.js';
import { CliFailure, EXIT } from '../problem.js';
import type { WantedCluster } from './cluster-files.js';
import { compare, digestOf, refusalsOf, type Change, type Compared, type Comparison, type Consent } from './compare.js';
import { refusedFor } from './file-faults.js';
import type { ChangeReport, ClusterReport } from './report.js';
import { bodyOf, type SecretValues } from './secrets.js';
import { REPEAT, type Waiting } from './waiting.js';

export interface Run {
  readonly context: CliContext;
  readonly api: HoldfastApi;
  readonly waiting: Waiting;
  readonly allow: readonly Consent[];
  readonly secrets: SecretValues;
  readonly options: { readonly reason?: string; readonly propose?: boolean; readonly planHash?: string };
  /** Aborted by Ctrl-C. */
  readonly signal: AbortSignal;
}

/** Somebody else was faster, and the request changed nothing. */
const OUT_OF_DATE = ['cluster-changed', 'plan-changed', 'cluster-busy'];
const LOST_RACES_MAX = 5;

/** Brings one cluster to its document, and notes each change's outcome in `report`. Throws CliFailure if it stops before that. */
export const carryOut = async (run: Run, { wanted, comparison: shown }: Compared, report: ClusterReport): Promise<void> => {
  let [comparison, lostRaces] = [shown, 0];
  for (let [change] = comparison.changes; change !== undefined; [change] = comparison.changes) {
    if (run.signal.aborted) throw new CliFailure(EXIT.interrupted, { title: 'Interrupted', code: 'interrupted', detail: 'The run was interrupted.' }, REPEAT);
    const entry = plannedAs(report, change) as ChangeReport;
    const lost = await attempt(run, wanted, report.name, change, entry);
    const isPlanStale = lost !== undefined && comparison === shown && lost.problem.code !== 'cluster-busy';
    if (isPlanStale && run.options.planHash !== undefined) throw changedByOthers(report.name, '');
    if (lost !== undefined && ++lostRaces > LOST_RACES_MAX + report.changes.length) throw new CliFailure(lost.exitCode, lost.problem, REPEAT);
    comparison = await compareWhenIdle(run, wanted);
    const unplanned = comparison.changes.find((each) => plannedAs(report, each) === undefined);
    if (unplanned !== undefined)
      throw changedByOthers(report.name, ` It now needs a change that is not in the plan, or was already made: ${unplanned.summary}`);
    const keys = new Set(comparison.changes.map(({ key }) => key));
    const gone = report.changes.filter(({ key, status }) => status === 'pending' && !keys.has(key));
    for (const each of gone) each.status = 'done-elsewhere';
    // Another run of the same file would have made a planned change. Going on could overwrite what the plan did not show.
    if (isPlanStale && lost.problem.code === 'cluster-changed' && gone.length === 0) throw changedByOthers(report.name, '');
  }
};

/** Returns undefined for a change that was not shown, was already run, or destroys something without having said so. */
const plannedAs = ({ changes }: ClusterReport, { key, destroys }: Change): ChangeReport | undefined =>
  changes.find((each) => each.key === key && each.status === 'pending' && (destroys === undefined || each.destroys !== undefined));

const changedByOthers = (name: string, more: string): CliFailure =>
  new CliFailure(
    EXIT.refused,
    { title: 'The cluster was changed', code: 'cluster-changed', detail: `The cluster ${name} was changed by somebody else.${more}` },
    `See who: ./holdfast audit --cluster ${name}   Then review the plan again: --plan-only`,
  );

const compareWhenIdle = async ({ api, allow, waiting }: Run, wanted: WantedCluster): Promise<Comparison> => {
  for (;;) {
    const compared = (await compare(api, [wanted], allow))[0] as Compared;
    const { name, busyWith, result } = compared.comparison;
    if (busyWith !== undefined) await waiting.forOther(name, busyWith);
    else if (result === 'refused') throw refusedFor('refused', `The remaining changes of ${name} are refused`, refusalsOf(compared));
    else return compared.comparison;
  }
};

/** Runs or proposes the change. Returns the API's refusal if the comparison was out of date. */
const attempt = async (run: Run, wanted: WantedCluster, name: string, change: Change, entry: ChangeReport): Promise<CliFailure | undefined> => {
  try {
    if (run.options.propose !== true && (await perform(run, wanted, name, change, entry))) return undefined;
    throw await propose(run, name, change, entry);
  } catch (failure) {
    if (!(failure instanceof CliFailure)) throw failure;
    if (entry.status === 'pending' && OUT_OF_DATE.includes(failure.problem.code)) return failure;
    if (failure.problem.code === 'operation-failed') entry.status = 'failed';
    if (failure.problem.code === 'operation-stuck') entry.status = 'stuck';
    if (failure.problem['outcome'] !== 'unknown') throw failure;
    // The key of one request is of no use on the command line, and a new comparison shows what has happened.
    entry.status = 'started';
    throw new CliFailure(failure.exitCode, { ...failure.problem, idempotencyKey: undefined }, REPEAT);
  }
};

/** Returns false if the change needs approval. */
const perform = async (run: Run, wanted: WantedCluster, name: string, change: Change, entry: ChangeReport): Promise<boolean> => {
  run.context.say(escapeLine(`${name}: ${change.summary}`));
  let answer: Partial<AcceptedOperation> | undefined;
  try {
    answer = await send(run, name, change, change.request, bodyOf(wanted, change, run.secrets));
  } catch (failure) {
    if (failure instanceof CliFailure && failure.problem.code === 'approval-required') return false;
    throw failure;
  }
  // The answer to a change of settings is the cluster, whose `operation` is somebody else's.
  if (change.operation !== undefined && answer?.operation !== undefined) {
    entry.status = 'started';
    entry.operationId = answer.operation.id;
    for (const warning of answer.warnings ?? []) if (!entry.warnings.includes(warning)) run.context.say(`  Warning: ${escapeLine(warning)}`);
    await run.waiting.forSuccess(answer.operation.id);
  }
  entry.status = 'done';
  return true;
};

/** Returns the failure that ends the run: later changes cannot be planned before this one is done. */
const propose = async (run: Run, name: string, change: Change, entry: ChangeReport): Promise<CliFailure> => {
  if (change.proposal === undefined) {
    const detail = `The next change of ${name} cannot be proposed: ${change.summary}`;
    return new CliFailure(
      EXIT.refused,
      { title: 'It cannot be proposed', code: 'not-proposable', detail },
      'Have it applied without --propose, or leave it out of the file.',
    );
  }
  const request = { method: 'POST', path: '/v1/proposals', headers: change.request.headers } as const;
  const { id, expiresAt } = await send<{ id: string; expiresAt: string }>(run, name, change, request, { ...change.proposal, reuse: true });
  entry.status = 'proposed';
  entry.proposalId = id;
  const detail = `The next change of ${name} waits for approval as ${id}, until ${expiresAt}: ${change.summary}`;
  const next = `Somebody else approves it: ./holdfast proposals approve ${id}   Then repeat this command.`;
  return new CliFailure(EXIT.differs, { title: 'Approval is needed', code: 'awaiting-approval', detail, proposalId: id }, next);
};

/** `--idempotency-key` names the whole run, so each request gets a key of its own that follows from it. */
const send = <Data>({ context, api, options }: Run, name: string, change: Change, request: Omit<Change['request'], 'body'>, body: object): Promise<Data> => {
  const { method, path, headers } = request;
  const given = context.options.idempotencyKey;
  const key = given === undefined ? randomUUID() : digestOf([given, name, change.key, path === '/v1/proposals']);
  return api.atMostOnce(() => api.send<Data>(method, path, { ...body, reason: options.reason }, headers), key);
};
