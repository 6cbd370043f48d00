import { createHash } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import {
  canBeUndone,
  comparedRowsReference,
  type ComparisonDetails,
  describeComparison,
  type ExistingCluster,
  expiryOfComparison,
  openInspection,
  type PastCopy,
  primaryOf,
  type RowRestorer,
  type RowsJob,
  type RowsPast,
  type TableComparison,
} from '@holdfast/domain';
import type { RowActivities, StepContext } from '@holdfast/workflows/contracts';
import type { BackupAccess } from './lib/backups/backup-access.js';
import { tolerating } from './lib/backups/backup-checks.js';
import { accessFor, type Ports } from './lib/backups/backup-jobs.js';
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
    if (former) await onPrimary(open, former.id, discard);
    await open.access.record(({ rows }) => (rows?.id === id ? [] : [{ type: 'RowComparisonBegun', data: { id, database, past } }]));
  }

  async compareTables(context: StepContext, names: readonly string[]): Promise<void> {
    await onPrimary(await openCluster(this.clusters, this.ports, context), idOf(context), async (work) =>
      keepDetails(work, await work.driver.compare(work.job, await copyOf(work, 'at'), names)),
    );
  }

  async narrowRowComparison(context: StepContext): Promise<void> {
    await onPrimary(await openCluster(this.clusters, this.ports, context), idOf(context), async (work) =>
      keepDetails(work, await work.driver.narrow(work.job, await copyOf(work, 'until'), await readDetails(work))),
    );
  }

  async publishRowComparison(context: StepContext): Promise<void> {
    await onPrimary(await openCluster(this.clusters, this.ports, context), idOf(context), (work) => publish(work, 'RowsCompared', 'compared'));
  }

  async restoreRows(context: StepContext, comparisonId: string, conflicts: 'keep' | 'overwrite'): Promise<void> {
    await onPrimary(await openCluster(this.clusters, this.ports, context), comparisonId, async (work) => {
      const begun = { type: 'RowRestoreBegun', data: { overwritesConflicts: conflicts === 'overwrite' } } as const;
      await work.access.record(({ rows }) => (rows?.state === 'restoring' ? [] : [begun]));
      await work.driver.restore(work.job, await readDetails(work), conflicts);
      await publish(work, 'RowsRestored', 'restored');
    });
  }

  async undoRowRestore(context: StepContext, comparisonId: string): Promise<void> {
    await onPrimary(await openCluster(this.clusters, this.ports, context), comparisonId, async (work) => {
      await work.driver.undo(work.job, await readDetails(work));
      await publish(work, 'RowRestoreUndone', 'undone');
    });
  }

  async discardRowComparison(context: StepContext, which: 'own' | { readonly id: string }): Promise<void> {
    const open = await openCluster(this.clusters, this.ports, context);
    const { rows } = await open.access.read();
    if (rows === undefined) return;
    if (which !== 'own') await onPrimary(open, which.id, discard);
    else if (rows.id === idOf(context)) await tolerating(() => onPrimary(open, rows.id, discard));
  }

  async describeRowComparison(context: StepContext): Promise<{ notice: string }> {
    const { name } = await this.clusters.ledger.held(context);
    const { rows } = await accessFor(this.ports, context).read();
    if (rows === undefined) return { notice: `No rows of ${name} are set aside any more.` };
    const next = canBeUndone(rows)
      ? `Until ${expiryOfComparison(rows)}, ./holdfast rows undo ${name} takes them back.`
      : `To give rows back: ./holdfast rows restore ${name}`;
    return { notice: `${describeComparison(rows)} To see them: ./holdfast rows show ${name}. ${next}` };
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

/** A primary that freezes never answers, so the attempt ends when another has taken over. */
const onPrimary = async ({ cluster, access, reread }: Open, id: string, use: (work: Work) => Promise<void>): Promise<void> => {
  const { rows: comparison } = await access.read();
  if (comparison?.id !== id) throw changedMeanwhile(cluster);
  const primary = primaryOf(cluster);
  if (primary === undefined) throw new ConditionNotMet('no-primary', `${cluster.name} has no primary. The work goes on once it has one.`, undefined, false);
  const driver = partOf({ cluster, engine: driverFor(access.ports.drivers.engines, cluster) }, 'rows');
  const [node, credentials] = [await access.node(cluster, primary.id), await access.credentials(cluster)];
  const leaving = new AbortController();
  const job = { id, database: comparison.database, primary: node, credentials, signal: AbortSignal.any([cancellationSignal(), leaving.signal]) };
  const working = use({ cluster, access, comparison, driver, job });
  const ended = Promise.allSettled([working]);
  try {
    while ((await Promise.race([ended, delay(LOOK_EVERY_MS, undefined, { ref: false })])) === undefined) {
      if (primaryOf(await reread())?.id === primary.id) continue;
      throw new ConditionNotMet('primary-changed', `${primary.name} is no longer the primary. The work goes on at its successor.`, primary.name, false);
    }
  } finally {
    leaving.abort();
    await ended;
  }
  await working;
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

const publish = async (work: Work, type: 'RowsCompared' | 'RowsRestored' | 'RowRestoreUndone', state: TableComparison['state']): Promise<void> => {
  const surveyed = [];
  for (const table of await readDetails(work)) surveyed.push({ ...table, ...(await work.driver.survey(work.job, table)) });
  await keepDetails(work, surveyed);
  const tables = surveyed.map(({ name, isDropped, added, notes, counts }) => ({ name, isDropped, added, notes, counts }));
  await work.access.record(({ rows }) => (rows?.state === state && sameJson(rows.tables, tables) ? [] : [{ type, data: { tables } }]));
};

const discard = async ({ cluster, access, driver, job }: Work): Promise<void> => {
  await driver.discard(job);
  await access.expectNewestAttempt();
  await access.ports.secrets.destroy(comparedRowsReference(cluster.id));
  await access.record(({ rows }) => (rows?.id === job.id ? [{ type: 'RowComparisonDiscarded', data: {} }] : []));
};
