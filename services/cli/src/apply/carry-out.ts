// Carries out a plan: one change, then a new comparison. Only changes of the plan are run, each at most once, so two runs cannot undo each other for ever.
import { randomUUID } from 'node:crypto';
import type { AcceptedOperation, OperationView } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { escapeLine } from '../output/format.js';
import { CliFailure, EXIT } from '../problem.js';
import { isRoutine, whenIdle, withoutUnrelated, type Watching } from './busy-clusters.js';
import type { WantedCluster } from './cluster-files.js';
import { compare, digestOf, refusalsOf, type Change, type Compared, type Comparison } from './compare.js';
import { refusedFor } from './file-faults.js';
import { headingOf, type ChangeReport, type ClusterReport } from './report.js';
import { bodyOf, type SecretValues } from './secrets.js';
import { REPEAT } from './waiting.js';
import { reviewOf } from '../output/render-operation.js';

export interface Run extends Watching {
  readonly context: CliContext;
  readonly secrets: SecretValues;
  readonly options: { readonly reason?: string; readonly propose?: boolean; readonly planHash?: string };
  /** Aborted by Ctrl-C. */
  readonly signal: AbortSignal;
}

/** Somebody else was faster, and the request changed nothing. */
const OUT_OF_DATE = ['cluster-changed', 'plan-changed', 'cluster-busy'];
const LOST_RACES_MAX = 5;

/** Brings one cluster to its document, and notes each change's outcome in `report`. Throws CliFailure if it stops before that. */
export const carryOut = async (given: Run, { wanted, comparison: shown }: Compared, report: ClusterReport): Promise<void> => {
  // The plan of a new cluster has assumed these consents: it has no clients and no data.
  const run: Run = shown.result === 'create' ? { ...given, allow: [...new Set([...given.allow, 'downtime', 'data-loss'] as const)] } : given;
  const isPinned = run.options.planHash !== undefined;
  let [comparison, lostRaces] = [shown, 0];
  for (let [change] = comparison.changes; change !== undefined; [change] = comparison.changes) {
    stopIfInterrupted(run);
    const entry = plannedAs(report, change) as ChangeReport;
    // A standby was planned for its source as the earlier changes would leave it. Only a new comparison has a request that may be sent.
    const isProjected = comparison === shown && change.isEstimate === true;
    const lost = isProjected ? undefined : await attempt(run, wanted, report.name, change, entry);
    const [code, isFirst] = [lost?.problem.code, comparison === shown];
    if (isPinned && (code === 'cluster-changed' || (code === 'plan-changed' && isFirst))) throw changedByOthers(report.name, '');
    if (lost !== undefined && ++lostRaces > LOST_RACES_MAX + report.changes.length) throw new CliFailure(lost.exitCode, lost.problem, REPEAT);
    comparison = await compareAgain(run, wanted, report);
    const unplanned = comparison.changes.find((each) => plannedAs(report, each) === undefined);
    if (unplanned !== undefined)
      throw changedByOthers(report.name, ` It now needs a change that is not in the plan, or was already made: ${unplanned.summary}`);
    const gone = goneFrom(report, comparison);
    for (const each of gone) each.status = 'done-elsewhere';
    // Another run of the same file would have made a planned change. Going on could overwrite what the plan did not show.
    if (isFirst && code === 'cluster-changed' && gone.length === 0) throw changedByOthers(report.name, '');
    if (isPinned && !isProjected && report.changes.every(isPending) && comparison.hash !== shown.hash) throw changedByOthers(report.name, '');
  }
};

const stopIfInterrupted = ({ signal }: Run): void => {
  if (signal.aborted) throw new CliFailure(EXIT.interrupted, { title: 'Interrupted', code: 'interrupted', detail: 'The run was interrupted.' }, REPEAT);
};

const isPending = ({ status }: ChangeReport): boolean => status === 'pending';

/** Returns undefined for a change that was not shown, was already run, or does not destroy exactly what was shown. */
const plannedAs = ({ changes }: ClusterReport, { key, destroys }: Change): ChangeReport | undefined =>
  changes.find((each) => each.key === key && isPending(each) && each.destroys === destroys);

/** The planned changes that are no longer needed. */
const goneFrom = ({ changes }: ClusterReport, comparison: Comparison): ChangeReport[] => {
  const keys = new Set(comparison.changes.map(({ key }) => key));
  return changes.filter((each) => isPending(each) && !keys.has(each.key));
};

const changedByOthers = (name: string, more: string): CliFailure =>
  new CliFailure(
    EXIT.refused,
    { title: 'The cluster was changed', code: 'cluster-changed', detail: `The cluster ${name} was changed by somebody else.${more}` },
    `See who: ./holdfast audit --cluster ${name}   Then review the plan again: --plan-only`,
  );

/** Waits for other operations while there is something left to do. With `--plan-hash`, each must be routine or make a planned change. */
const compareAgain = async (run: Run, wanted: WantedCluster, report: ClusterReport): Promise<Comparison> => {
  const first = (await compare(run.api, [wanted], run.allow))[0] as Compared;
  const pending = report.changes.filter(isPending);
  if (first.comparison.result === 'unchanged' && pending.length === 0) return first.comparison;
  const foreign: OperationView[] = [];
  const requireAmong = (changes: readonly ChangeReport[]): void => {
    const kinds: (string | undefined)[] = changes.map(({ operation }) => operation);
    for (const { id, kind } of foreign) {
      if (!kinds.includes(kind)) throw changedByOthers(report.name, ` The operation ${id} is not in the plan.`);
      kinds.splice(kinds.indexOf(kind), 1);
    }
  };
  const compared = await whenIdle(run, await withoutUnrelated(run.api, first), async (operation) => {
    if (run.options.planHash !== undefined && !(await isRoutine(operation))) foreign.push(operation);
    requireAmong(pending);
    stopIfInterrupted(run);
  });
  if (compared.comparison.result === 'refused') throw refusedFor('refused', `The remaining changes of ${report.name} are refused`, refusalsOf(compared));
  requireAmong(goneFrom(report, compared.comparison));
  return compared.comparison;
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
  run.context.say(escapeLine(`${name}: ${headingOf(change)}`));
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
    for (const [label, text] of reviewOf({ ...answer, changes: [] })) if (!entry.warnings.includes(text)) run.context.say(`  ${label}: ${escapeLine(text)}`);
    stopIfInterrupted(run);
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
