// Brings a running cluster's backups up to the present, for an operation of another cluster that will restore them.
import { createHash } from 'node:crypto';
import {
  acceptanceFacts,
  BACKUP,
  chooseBackup,
  CLUSTER_FOLD,
  clusterStream,
  decideOperation,
  eraOf,
  messageOf,
  operationIdOf,
  overlapsMemberChange,
  repositoryOf,
  trustedBackups,
  VersionConflict,
  type Backup,
  type ClusterNode,
  type ExistingCluster,
  type StepProblem,
} from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { planOperation } from '@holdfast/workflows/operations';
import { Context } from '@temporalio/activity';
import { ArchiveIndex } from './archive-index.js';
import { archivingNodesOf, flushAny } from './archiving-nodes.js';
import type { BackupAccess } from './backup-access.js';
import { backupIdOf, backupOf } from './backup-jobs.js';
import { LostKeys } from './lost-keys.js';
import { deterministicUuid } from '../cluster/cluster-ledger.js';
import { Refused } from '../calls/failures.js';
import { cancellationSignal } from '../calls/poll.js';

interface RestorePoint {
  readonly backup: Backup;
  readonly at?: string;
}

const POLL_MS = 500;

/** Returns a point that has every write acknowledged before the operation began. It uses the archived log, or else a new backup. */
export const capturePresent = async (source: BackupAccess, context: StepContext): Promise<RestorePoint> => {
  const { cluster } = await readSource(source);
  // The same in each attempt, so that a worker's death does not cause a second backup.
  const operationId = operationIdOf(BACKUP, cluster.name, sha256(context.operationId));
  const isBackingUp = (await source.ports.store.readOperationBounds(operationId)).length > 0;
  const signal = cancellationSignal();
  const inLog = isBackingUp
    ? undefined
    : await presentInLog(source, cluster, signal).catch((error: unknown) => {
        signal.throwIfAborted();
        Context.current().log.warn(`The log of ${cluster.name} was not archived, so a backup is taken: ${messageOf(error)}`);
        return undefined;
      });
  return inLog ?? { backup: await backUp(source, operationId, context) };
};

const readSource = async ({ ports, clusterId }: BackupAccess): Promise<{ cluster: ExistingCluster; version: number }> => {
  const known = await ports.store.readState(clusterStream(clusterId), CLUSTER_FOLD);
  if (known?.state.status !== 'running') throw new Refused({ code: 'cluster-not-running', detail: 'The source is no longer running.' });
  return { cluster: known.state, version: known.last.version };
};

/** Undefined if no backup can be rolled forward to the present. */
const presentInLog = async (source: BackupAccess, cluster: ExistingCluster, signal: AbortSignal): Promise<RestorePoint | undefined> => {
  const [state, { log }] = [await source.read(), source.driver(cluster)];
  // What a migration has loaded need not be in the log.
  const since = cluster.migration?.validation?.at ?? '';
  const usable = trustedBackups(state).filter(
    ({ repositoryId, era = 0, shape, startedAt }) =>
      repositoryId === state.archiveId && era === eraOf(cluster) && shape.version === cluster.version && startedAt >= since,
  );
  const chosen = chooseBackup({ cluster, backups: { ...state, backups: usable } });
  if (log === undefined || 'refusal' in chosen) return undefined;
  const { backup } = chosen;
  // Commits are dated by the clock of the node that took them, and by some engines only to the second.
  const nextSecondOn = async ({ id }: ClusterNode): Promise<number> => {
    const { stdout } = await (await source.node(cluster, id)).machine.run({ argv: ['date', '+%s'], timeoutMs: 60_000 });
    return (Number.parseInt(stdout, 10) + 1) * 1000;
  };
  const atMs = Math.max(...(await Promise.all(archivingNodesOf(cluster).map(nextSecondOn))), Date.parse(backup.parts[0].consistentAt));
  await Context.current().sleep(1_100);
  await flushAny(cluster, async (id) => log.flush(await source.node(cluster, id), await source.credentials(cluster), signal), signal);
  const repository = await source.open(repositoryOf(state, backup));
  const listed = await new ArchiveIndex(log).check({ listPage: repository.listPage.bind(repository), kept: async () => [], inTurn: (work) => work() });
  const lostKeys = new LostKeys(source);
  await lostKeys.look(state, repositoryOf(state, backup));
  const until = lostKeys.readable(backup, listed.log.restorableUntil(backup, cluster));
  return Date.parse(until) >= atMs ? { backup, at: new Date(atMs).toISOString() } : undefined;
};

/** The backup is an operation of the source, which takes the lock of its backups. */
const backUp = async (source: BackupAccess, operationId: string, context: StepContext): Promise<Backup> => {
  for (; ; await Context.current().sleep(POLL_MS)) {
    const [accepted, end] = await source.ports.store.readOperationBounds(operationId);
    if (end?.type === 'OperationSucceeded') return backupOf(await source.read(), backupIdOf({ operationId }));
    if (end !== undefined) {
      const why = (end.data as { problem?: StepProblem }).problem?.message ?? 'It was cancelled.';
      throw new Refused({ code: 'backup-failed', detail: `The backup of the source (${operationId}) did not finish: ${why}` });
    }
    if (accepted === undefined) await acceptIfFree(source, operationId, context);
  }
};

const acceptIfFree = async (source: BackupAccess, operationId: string, { actor, operationId: forId }: StepContext): Promise<void> => {
  const { cluster, version } = await readSource(source);
  if (overlapsMemberChange(cluster)) return;
  const request = { kind: BACKUP, input: { forCopy: true } };
  const place = { clusterId: cluster.id, generation: cluster.generation, offer: { engineVersions: [] } };
  const planned = planOperation(cluster, request, place);
  if (!planned.planned) throw new Refused(planned.refusal);
  const decision = decideOperation(cluster, request, place, planned.plan, { operationId, requestHash: sha256(request), planHash: sha256(planned.plan) });
  if (!decision.accepted) return;
  const facts = acceptanceFacts(decision.events, { operationId, actor, reason: `For ${forId}.` }, deterministicUuid);
  await source.ports.store.append(clusterStream(cluster.id), version, facts).catch((error: unknown) => {
    if (!(error instanceof VersionConflict)) throw error;
  });
};

const sha256 = (value: unknown): string => createHash('sha256').update(JSON.stringify(value)).digest('hex');
