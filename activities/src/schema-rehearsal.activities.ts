import { createHash } from 'node:crypto';
import {
  accept,
  dangersOf,
  inputReference,
  isOwnUser,
  LOCK_EFFECTS,
  schemaReportReference,
  secretPrefix,
  statementForAudit,
  withoutLiterals,
  type AffectedQuery,
  type RehearsedStatement,
  type SchemaReport,
  type SchemaSession,
  type ScriptUnit,
  type SqlSyntax,
  type StatementFailure,
  type Told,
} from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { SchemaRehearsalActivities, SchemaTrial, StepContext } from '@holdfast/workflows/contracts';
import { Refused } from './lib/calls/failures.js';
import { findSecret, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { partOf } from './lib/cluster/engine-drivers.js';
import { comparedQueries, findSource, keepExpensiveQueries } from './lib/copies/expensive-queries.js';
import { onPrimary, refusingChange, storedPassword, type OnPrimary } from './lib/schema/on-primary.js';

/** These keep the event and the plan small. The report has the whole statement. */
const LIMITS = { summaryCharacters: 120, planCharacters: 200, tables: 10 };
/** Nobody else uses the copy, but its maintenance may. */
const LOCK_TIMEOUT_MS = 600_000;

interface Trial {
  readonly statements: RehearsedStatement[];
  readonly fingerprints: string[];
  readonly failure?: StatementFailure;
}

/** Destroyed with the copy. Empty while the statements run. */
const trialReference = ({ clusterId }: StepContext): string => `${secretPrefix(clusterId)}rehearsed-file`;

export class SchemaRehearsalOnCopy implements SchemaRehearsalActivities {
  constructor(private readonly clusters: ClusterAccess) {}

  async beginSchemaRehearsal(context: StepContext, { sourceId, user }: SchemaTrial): Promise<Told> {
    await this.#readFile(context);
    if (!isOwnUser(user)) await storedPassword(this.clusters, sourceId, user);
    return keepExpensiveQueries(this.clusters, context, await findSource(this.clusters.ledger.store, sourceId), 'without-catalog');
  }

  async trySchemaChange(context: StepContext, trial: SchemaTrial): Promise<void> {
    const { secrets } = this.clusters;
    const { units, syntax } = await this.#readFile(context);
    await onPrimary(this.clusters, context, trial, (on) =>
      on.driver.claim(on.target, { lockTimeoutMs: LOCK_TIMEOUT_MS, measures: true, signal: on.signal }, async (session) => {
        const earlier = await findSecret(secrets, trialReference(context));
        if (earlier === '{}') throw new Refused({ code: 'rehearsal-interrupted', detail: 'The file was interrupted on the copy. Rehearse it again.' });
        if (earlier !== undefined) return;
        await secrets.put(trialReference(context), '{}');
        await secrets.put(trialReference(context), JSON.stringify(await measure(on, session, units, syntax)));
      }),
    );
  }

  async publishSchemaRehearsal(context: StepContext, { sourceId, user, database }: SchemaTrial): Promise<Told> {
    const { secrets, ledger } = this.clusters;
    const { units, sha256 } = await this.#readFile(context);
    const { statements, fingerprints, failure } = JSON.parse(await secrets.get(trialReference(context))) as Trial;
    const compared = failure === undefined ? await comparedQueries(this.clusters, context) : [];
    const affectedQueries = compared.flatMap(({ verdict, calls, former, after }): AffectedQuery[] => {
      const from = after === undefined ? 0 : Math.max(0, former.findIndex((line, at) => line !== after[at]) - 1);
      const affected = { calls, before: planInShort(former.slice(from)), ...(after && { after: planInShort(after.slice(from)) }) };
      return verdict === 'changed' || verdict === 'invalid' ? [affected] : [];
    });
    const queriesCompared = compared.filter(({ verdict }) => verdict !== 'unknown').length;
    const failed = failure && { failure: { line: failure.line, code: failure.code } };
    const rehearsal = { id: context.operationId, sha256, user, database, statements, queriesCompared, affectedQueries, ...failed };
    const source = await findSource(ledger.store, sourceId);
    if (source === undefined) throw new Refused({ code: 'cluster-deleted', detail: 'The cluster was deleted during the rehearsal.' });
    const [at, queries] = [(await ledger.now()).toISOString(), compared.map(({ former: _, ...query }) => query)];
    const report: SchemaReport = { rehearsal, at, units, fingerprints, queries, ...(failure && { failureMessage: failure.message }) };
    await secrets.put(schemaReportReference(sourceId, 'rehearsed'), JSON.stringify(report));
    await ledger.recordOn(context, sourceId, ({ schemaChanges: known }) =>
      [known?.rehearsal?.id, known?.appliedId].includes(rehearsal.id)
        ? accept()
        : accept({ type: 'SchemaChangeRehearsed', data: { clusterId: sourceId, rehearsal } }),
    );
    if (failure !== undefined) {
      const detail = `On the copy, line ${failure.line} failed with the code ${failure.code}. The server’s message: ./holdfast schema show ${source.name}`;
      throw new Refused({ code: 'statement-failed', detail });
    }
    return { notice: `All statements have succeeded. Of ${queriesCompared} expensive queries, ${affectedQueries.length} get another plan or fail.` };
  }

  async #readFile(context: StepContext): Promise<{ units: ScriptUnit[]; sha256: string; syntax: SqlSyntax }> {
    const open = await this.clusters.open(context);
    const text = await this.clusters.secrets.get(inputReference(context.clusterId, context.operationId, 'sql'));
    const units = await refusingChange(() => partOf(open, 'schema').split(text));
    return { units, sha256: createHash('sha256').update(text).digest('hex'), syntax: traitsOf(open.cluster.engine).client.syntax as SqlSyntax };
  }
}

const measure = async ({ driver, target }: OnPrimary, session: SchemaSession, units: readonly ScriptUnit[], syntax: SqlSyntax): Promise<Trial> => {
  const trial: Trial = { statements: [], fingerprints: [await driver.fingerprint(target)] };
  for (const [index, unit] of units.entries()) {
    const outcome = await session.run(unit, () => Promise.resolve());
    if ('failure' in outcome) return { ...trial, failure: outcome.failure };
    for (const [at, measured] of outcome.measures.entries()) {
      const { locks, rewrites, ...times } = measured;
      const { line, text } = unit.statements[at] ?? unit.statements[0];
      const worst = locks.toSorted((one, other) => LOCK_EFFECTS.indexOf(other.blocks) - LOCK_EFFECTS.indexOf(one.blocks)).slice(0, LIMITS.tables);
      const summary = cut(statementForAudit(text, syntax), LIMITS.summaryCharacters);
      const dangers = dangersOf(withoutLiterals(text, syntax), measured);
      trial.statements.push({ unit: index, line, summary, ...times, ...dangers, locks: worst, rewrites: rewrites.slice(0, LIMITS.tables) });
    }
    trial.fingerprints.push(await driver.fingerprint(target));
  }
  return trial;
};

const cut = (text: string, characters: number): string => (text.length > characters ? `${Array.from(text).slice(0, characters).join('')}…` : text);

const planInShort = (lines: readonly string[]): string => cut(lines.map((line) => line.trim()).join(', '), LIMITS.planCharacters);
