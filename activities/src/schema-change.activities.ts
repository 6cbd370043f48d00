import { CONTROL_PLANE_STREAM, decideProgress, progressOf, schemaReportReference, type SchemaProgress, type SchemaReport, type Told } from '@holdfast/domain';
import type { Rehearsed, SchemaChangeActivities, SchemaRun, StepContext } from '@holdfast/workflows/contracts';
import { accessFor } from './lib/backups/backup-jobs.js';
import { capturePresent } from './lib/backups/present-data.js';
import { ConditionNotMet, problemOf, Refused } from './lib/calls/failures.js';
import { findSecret, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { onPrimary } from './lib/schema/on-primary.js';
import { lineOf, runScript, StatementFailed } from './lib/schema/run-script.js';

export class SchemaChangeOnPrimary implements SchemaChangeActivities {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly ports: Parameters<typeof accessFor>[0],
  ) {}

  async checkSchemaChange(context: StepContext, rehearsed: Rehearsed, run: SchemaRun): Promise<void> {
    const { secrets, ledger } = this.clusters;
    await ledger.held(context);
    const report = await this.#findReport(context, rehearsed, 'rehearsed');
    if (report === undefined) throw new Refused({ code: 'rehearsal-replaced', detail: 'A newer rehearsal has replaced this one. Apply again, for its plan.' });
    await secrets.put(schemaReportReference(context.clusterId, 'applying'), JSON.stringify(report));
    await this.#run(context, report, run);
  }

  async makeRestorePoint(context: StepContext, rehearsed: Rehearsed): Promise<{ restorePoint: string; notice: string }> {
    const { name } = await this.clusters.ledger.held(context);
    const { backup, at } = await capturePresent(accessFor(this.ports, context), context);
    const present = at === undefined ? `--backup ${backup.id}` : `--at ${at}`;
    const progress = await this.#progress(context, rehearsed);
    const first = progress.done > 0 || progress.mark !== undefined ? progress.restorePoint : undefined;
    const command = `./holdfast backups restore ${name} ${present} --name NAME`;
    return first === undefined
      ? { restorePoint: present, notice: `The data before the change: ${command}` }
      : { restorePoint: first, notice: `The data before the remaining statements: ${command}\nFor the data before the whole file, use ${first}` };
  }

  async applySchemaChange(context: StepContext, rehearsed: Rehearsed, run: SchemaRun, restorePoint: string): Promise<void> {
    const report = await this.#findReport(context, rehearsed, 'applying');
    if (report === undefined) throw new Refused({ code: 'rehearsal-replaced', detail: 'The rehearsed file is no longer stored. Rehearse it again.' });
    await this.#run(context, report, run, restorePoint);
  }

  async stopSchemaChange(context: StepContext, rehearsed: Rehearsed): Promise<Told> {
    // Waiting for a lost primary would keep a replica from taking over.
    const problem = await problemOf(() => onPrimary(this.clusters, context, rehearsed, ({ driver, target }) => driver.stop(target)));
    const { name } = await this.clusters.ledger.held(context);
    const { done, mark } = await this.#progress(context, rehearsed);
    const next = (await this.#findReport(context, rehearsed, 'applying'))?.units[done];
    const sentences = [
      done === 0 ? 'No statement is complete.' : `The statements${next ? ` before line ${lineOf(next)}` : ''} stay applied.`,
      next && mark !== undefined && `Line ${lineOf(next)} may have taken effect.`,
      problem !== undefined && `A statement may still be running: ${problem}`,
      `To go on: ./holdfast schema apply ${name}`,
    ];
    return { notice: sentences.filter(Boolean).join(' ') };
  }

  /** Without a restore point, it only checks. */
  async #run(context: StepContext, script: SchemaReport, run: SchemaRun, restorePoint?: string): Promise<void> {
    const { ledger, secrets } = this.clusters;
    const { clusterId } = context;
    const { rehearsal } = script;
    const checksOnly = restorePoint === undefined;
    if ((await ledger.store.readStream(CONTROL_PLANE_STREAM)).some(({ type, at }) => type === 'ControlPlaneRecovered' && at > script.at)) {
      const detail = 'Holdfast was recovered after the rehearsal, and may have forgotten statements that ran. Look at the database, and rehearse what is left.';
      throw new Refused({ code: 'rehearsal-outdated', detail });
    }
    const readProgress = (): Promise<SchemaProgress> => this.#progress(context, rehearsal);
    const writeProgress = async (next: SchemaProgress): Promise<void> => {
      await ledger.recordOn(context, clusterId, ({ schemaChanges = {} }) => {
        const decision = decideProgress(schemaChanges, clusterId, { ...next, ...(restorePoint !== undefined && { restorePoint }) });
        // The next attempt reads what the other has written.
        if (!decision.accepted) throw new ConditionNotMet(decision.refusal.code, decision.refusal.detail, undefined, false);
        return decision;
      });
    };
    try {
      await onPrimary(this.clusters, context, rehearsal, (on) => runScript({ ...on, ...run, script, readProgress, writeProgress, checksOnly }));
    } catch (error) {
      if (!(error instanceof StatementFailed)) throw error;
      const { line, code, message, effect } = error.failure;
      const failed: SchemaReport = { ...script, rehearsal: { ...rehearsal, failure: { line, code } }, failureMessage: message };
      await secrets.put(schemaReportReference(clusterId, 'applying'), JSON.stringify(failed));
      const { name } = await ledger.held(context);
      throw new Refused(
        effect === 'blocked'
          ? { code: 'lock-timeout', detail: `Line ${line} did not get its locks in time. To find who holds them: ./holdfast queries list ${name}` }
          : { code: 'statement-failed', detail: `${error.message} The server’s message: ./holdfast schema show ${name}` },
      );
    }
  }

  async #progress(context: StepContext, rehearsed: Rehearsed): Promise<SchemaProgress> {
    return progressOf((await this.clusters.ledger.held(context)).schemaChanges ?? {}, rehearsed);
  }

  async #findReport({ clusterId }: StepContext, { id }: Rehearsed, which: 'rehearsed' | 'applying'): Promise<SchemaReport | undefined> {
    const stored = await findSecret(this.clusters.secrets, schemaReportReference(clusterId, which));
    const report = stored === undefined ? undefined : (JSON.parse(stored) as SchemaReport);
    return report?.rehearsal.id === id ? report : undefined;
  }
}
