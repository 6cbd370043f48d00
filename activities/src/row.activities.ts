import { createHash } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import {
  canBeUndone,
  type ClusterNode,
  comparedRowsReference,
  type ComparedTable,
  type ComparisonDetails,
  describeComparison,
  describePast,
  type ExistingCluster,
  expiryOfComparison,
  hasFoundRows,
  openInspection,
  type PastCopy,
  primaryOf,
  type RowRestorer,
  type RowsJob,
  type RowsPast,
  RowsRefused,
  type TableComparison,
} from '@holdfast/domain';
import type { RowActivities, StepContext } from '@holdfast/workflows/contracts';
import type { BackupAccess } from './lib/backups/backup-access.js';
import { tolerating } from './lib/backups/backup-checks.js';
import { keepingInspection } from './lib/backups/backup-inspection.js';
import { accessFor, type Ports } from './lib/backups/backup-jobs.js';
import { discardStagedRows, type RowsTarget } from './lib/backups/staged-rows.js';
import { ConditionNotMet, Refused } from './lib/calls/failures.js';
import { cancellationSignal } from './lib/calls/poll.js';
import type { ClusterAccess } from './lib/cluster/cluster-access.js';
import { sameJson } from './lib/cluster/cluster-ledger.js';
import { driverFor, partOf } from './lib/cluster/engine-drivers.js';

const LOOK_EVERY_MS = 2_000;

/** Gives rows back. Samples of rows and the tables' definitions are kept as a secret, and never returned. */
export class RowActivitiesOnDriver implements RowActivities {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly ports: Ports,
  ) {}

  async beginRowComparison(context: StepContext, database: string, past: RowsPast): Promise<void> {
    const [open, id] = [await openCluster(this.clusters, this.ports, context), idOf(context)];
    const { rows: former } = await open.access.read();
    if (former?.id === id) return;
    if (former && canBeUndone(former)) throw changedMeanwhile(open.cluster);
    if (former) await discard(open, former);
    await open.access.record(({ rows }) => (rows?.id === id ? [] : [{ type: 'RowComparisonBegun', data: { id, database, past } }]));
  }

  async compareTables(context: StepContext, names: readonly string[]): Promise<void> {
    await onComparison(await openCluster(this.clusters, this.ports, context), idOf(context), async (work) =>
      keepDetails(work, await withCopy(work, 'at', (copy) => work.driver.compare(work.job, copy, names))),
    );
  }

  async narrowRowComparison(context: StepContext): Promise<void> {
    await onComparison(await openCluster(this.clusters, this.ports, context), idOf(context), async (work) =>
      keepDetails(work, await withCopy(work, 'until', async (copy) => work.driver.narrow(work.job, copy, await readDetails(work)))),
    );
  }

  async publishRowComparison(context: StepContext): Promise<void> {
    await onComparison(await openCluster(this.clusters, this.ports, context), idOf(context), (work) => publish(work, 'RowsCompared', 'compared'));
  }

  async restoreRows(context: StepContext, comparisonId: string, conflicts: 'keep' | 'overwrite'): Promise<void> {
    await onComparison(await openCluster(this.clusters, this.ports, context), comparisonId, async (work) => {
      const begun = { type: 'RowRestoreBegun', data: { overwritesConflicts: conflicts === 'overwrite' } } as const;
      await work.access.record(({ rows }) => (rows?.state === 'restoring' ? [] : [begun]));
      await countingIfRefused(work, async () => work.driver.restore(work.job, await readDetails(work), conflicts));
      await publish(work, 'RowsRestored', 'restored');
    });
  }

  async undoRowRestore(context: StepContext, comparisonId: string): Promise<void> {
    await onComparison(await openCluster(this.clusters, this.ports, context), comparisonId, async (work) => {
      await countingIfRefused(work, async () => work.driver.undo(work.job, await readDetails(work)));
      await publish(work, 'RowRestoreUndone', 'undone');
    });
  }

  async discardRowComparison(context: StepContext, which: 'own' | { readonly id: string }): Promise<void> {
    const open = await openCluster(this.clusters, this.ports, context);
    const { rows } = await open.access.read();
    if (which === 'own') {
      if (rows?.id === idOf(context)) await tolerating(() => discard(open, rows));
    } else if (rows !== undefined && rows.id !== which.id) throw changedMeanwhile(open.cluster);
    else await discard(open, rows);
  }

  async describeRowComparison(context: StepContext): Promise<{ notice: string }> {
    const { name, standby } = await this.clusters.ledger.held(context);
    const { rows } = await accessFor(this.ports, context).read();
    if (standby !== undefined) return { notice: `To remove the rows that were set aside: ./holdfast rows discard ${standby.sourceName}` };
    if (rows === undefined) return { notice: `No rows of ${name} are set aside any more.` };
    return { notice: `${describeComparison(rows)} To see them: ./holdfast rows show ${name}. ${nextStep(name, rows)}` };
  }
}

const idOf = ({ operationId }: StepContext): string => createHash('sha256').update(operationId).digest('hex').slice(0, 12);

const changedMeanwhile = ({ name }: ExistingCluster): Refused =>
  new Refused({ code: 'comparison-changed', detail: `The comparison of ${name} has changed since this was planned. See ./holdfast rows show ${name}` });

interface Open {
  readonly cluster: ExistingCluster;
  readonly access: BackupAccess;
  readonly reread: () => Promise<ExistingCluster>;
}

interface Work extends Omit<Open, 'reread'> {
  readonly comparison: TableComparison;
  readonly driver: RowRestorer;
  readonly job: RowsJob;
}

const openCluster = async (clusters: ClusterAccess, ports: Ports, context: StepContext): Promise<Open> => {
  const { cluster } = await clusters.openProvider(context);
  const access = accessFor(ports, context);
  await access.beginAttempt(context);
  return { cluster, access, reread: () => clusters.ledger.held(context) };
};

const onComparison = async (open: Open, id: string, use: (work: Work) => Promise<void>): Promise<void> => {
  const { cluster, access } = open;
  const { rows: comparison } = await access.read();
  if (comparison?.id !== id) throw changedMeanwhile(cluster);
  await onPrimary(open, (driver, target) => use({ cluster, access, comparison, driver, job: { id, database: comparison.database, ...target } }));
};

/** A primary that freezes never answers, so the attempt ends when another has taken over. */
const onPrimary = async ({ cluster, access, reread }: Open, use: (driver: RowRestorer, target: RowsTarget) => Promise<void>): Promise<void> => {
  const primary = writerOf(cluster);
  if (primary === undefined) throw new ConditionNotMet('no-primary', `${cluster.name} has no primary. The work goes on once it has one.`, undefined, false);
  const driver = partOf({ cluster, engine: driverFor(access.ports.drivers.engines, cluster) }, 'rows');
  const [node, credentials] = [await access.node(cluster, primary.id), await access.credentials(cluster)];
  const leaving = new AbortController();
  const working = use(driver, { primary: node, credentials, signal: AbortSignal.any([cancellationSignal(), leaving.signal]) });
  const ended = Promise.allSettled([working]);
  try {
    while ((await Promise.race([ended, delay(LOOK_EVERY_MS, undefined, { ref: false })])) === undefined) {
      if (writerOf(await reread())?.id === primary.id) continue;
      throw new ConditionNotMet('primary-changed', `${primary.name} is no longer the primary. The work goes on at its successor.`, primary.name, false);
    }
  } finally {
    leaving.abort();
    await ended;
  }
  await working;
};

/** A forced switch of sites waits for nothing. */
const writerOf = (cluster: ExistingCluster): ClusterNode | undefined => {
  const { name, standby } = cluster;
  if (standby === undefined) return primaryOf(cluster);
  const detail = `${standby.sourceName} has taken the writes over from ${name}. Compare the tables again there, or switch back.`;
  throw new Refused({ code: 'cluster-is-standby', detail });
};

const withCopy = async <T>(work: Work, time: 'at' | 'until', use: (copy: PastCopy) => Promise<T>): Promise<T> => {
  const copy = await copyOf(work, time);
  return copy.of === 'backup' ? keepingInspection(work.access, work.cluster, () => use(copy)) : use(copy);
};

const copyOf = async ({ cluster, access, comparison: { past } }: Work, time: 'at' | 'until'): Promise<PastCopy> => {
  const served = async (nodeId: string, port: number, of: PastCopy['of']): Promise<PastCopy> => ({
    server: { ...(await access.node(cluster, nodeId)), port },
    of,
  });
  if ('node' in past) {
    const node = cluster.nodes.find(({ name }) => name === past.node);
    if (node?.inspectionPort !== undefined) return served(node.id, node.inspectionPort, 'kept-data');
  } else {
    const shown = openInspection({ cluster, backups: await access.read(), now: access.ports.clock.now() });
    if (shown !== undefined && shown.at === past[time]) return served(shown.nodeId, shown.port, 'backup');
  }
  throw new Refused({ code: 'no-inspection', detail: 'The read-only copy was removed before the tables were compared. Compare them again.' });
};

const keepDetails = async ({ cluster, access, job: { id } }: Work, tables: ComparisonDetails['tables']): Promise<void> => {
  await access.expectNewestAttempt();
  await access.ports.secrets.put(comparedRowsReference(cluster.id), JSON.stringify({ id, tables } satisfies ComparisonDetails));
};

const readDetails = async ({ cluster, access, job }: Work): Promise<ComparisonDetails['tables']> => {
  const { id, tables } = JSON.parse(await access.ports.secrets.get(comparedRowsReference(cluster.id))) as ComparisonDetails;
  if (id !== job.id) throw changedMeanwhile(cluster);
  return tables;
};

const survey = async (work: Work): Promise<ComparedTable[]> => {
  const surveyed = [];
  for (const table of await readDetails(work)) surveyed.push({ ...table, ...(await work.driver.survey(work.job, table)) });
  await keepDetails(work, surveyed);
  return surveyed.map(({ name, isDropped, added, notes, counts }) => ({ name, isDropped, added, notes, counts }));
};

const publish = async (work: Work, type: 'RowsCompared' | 'RowsRestored' | 'RowRestoreUndone', state: TableComparison['state']): Promise<void> => {
  const tables = await survey(work);
  await work.access.record(({ rows }) => (rows?.state === state && sameJson(rows.tables, tables) ? [] : [{ type, data: { tables } }]));
};

/** A refusal ends the operation, and the rows that were written before it stay. */
const countingIfRefused = async (work: Work, write: () => Promise<void>): Promise<void> => {
  try {
    await write();
  } catch (error) {
    if (!(error instanceof RowsRefused)) throw error;
    await tolerating(async () => {
      const tables = await survey(work);
      await work.access.record(({ rows }) => (sameJson(rows?.tables, tables) ? [] : [{ type: 'RowsPartlyRestored', data: { tables } }]));
    }, 'The numbers of rows show may be out of date.');
    throw error;
  }
};

const nextStep = (name: string, rows: TableComparison): string => {
  if (canBeUndone(rows)) return `Until ${expiryOfComparison(rows)}, ./holdfast rows undo ${name} takes them back.`;
  const past = describePast(rows.past);
  if (hasFoundRows(rows)) return `To give rows back from ${past}: ./holdfast rows restore ${name}`;
  return `There is nothing to give back from ${past}.${'at' in rows.past ? ' If the mistake was before that, give an earlier --at.' : ''}`;
};

/** A standby cannot write, so it only forgets. */
const discard = async (open: Open, comparison: TableComparison | undefined): Promise<void> => {
  const { cluster, access } = open;
  await access.expectNewestAttempt();
  if (cluster.standby === undefined) await onPrimary(open, (driver, target) => discardStagedRows(driver, target, comparison));
  await access.expectNewestAttempt();
  await access.ports.secrets.destroy(comparedRowsReference(cluster.id));
  await access.record(({ rows }) => (rows !== undefined && rows.id === comparison?.id ? [{ type: 'RowComparisonDiscarded', data: {} }] : []));
};
