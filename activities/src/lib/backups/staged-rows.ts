// The rows that comparisons have set aside. They are in the data, so they also reach clusters that have no record of them.
import { type EventStore, LOGINS, primaryOf, readBackups, type RowRestorer, type RowsJob } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { problemOf } from '../calls/failures.js';
import { cancellationSignal } from '../calls/poll.js';
import { claimedNode, type ClusterAccess } from '../cluster/cluster-access.js';

export type RowsTarget = Omit<RowsJob, 'id' | 'database'>;

/** Drivers remove the rows of every comparison, whichever the job names. */
export const discardStagedRows = (driver: RowRestorer, target: RowsTarget, comparison?: Pick<RowsJob, 'id' | 'database'>): Promise<void> =>
  driver.discard({ id: comparison?.id ?? '0'.repeat(12), database: comparison?.database ?? LOGINS.application.database, ...target });

/** For restored servers. If the cluster has a comparison, the rows go with that. A failure gives a sentence, since the restored data is worth more. */
export const discardInheritedRows = async (clusters: ClusterAccess, store: EventStore, context: StepContext): Promise<string | undefined> => {
  const open = await clusters.open(context);
  const [driver, primary] = [open.engine.rows, primaryOf(open.cluster)];
  if (driver === undefined || primary === undefined || (await readBackups(store, context.clusterId)).rows !== undefined) return undefined;
  const target = { primary: await claimedNode(open, primary.id), credentials: await clusters.credentials(context), signal: cancellationSignal() };
  await target.primary.machine.assertFencingToken();
  const problem = await problemOf(() => discardStagedRows(driver, target));
  return problem && `The data may hold rows that a comparison had set aside. To remove them, run ./holdfast rows discard ${open.cluster.name}. ${problem}`;
};
