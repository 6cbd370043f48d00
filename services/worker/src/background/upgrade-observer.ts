import { observeUpgrade, presentable, type ActivityPorts } from '@holdfast/activities';
import { UPGRADE_OPERATIONS, type ExistingCluster, type ReplicationReading, type Upgrade } from '@holdfast/domain';

/** Stores the lag or the problem of a live upgrade's replication. @param freshMs a reading of this age is another worker's, and is kept */
export const lookAtUpgrade = async (
  ports: ActivityPorts,
  cluster: ExistingCluster,
  { id, phase }: Upgrade,
  freshMs: number,
  signal: AbortSignal,
): Promise<void> => {
  const { migrations, clock } = ports;
  if (cluster.status === 'deleted') return migrations.setObserved(cluster.id, false);
  if (phase !== 'following' || UPGRADE_OPERATIONS.includes(cluster.busyWith?.kind ?? '')) return;
  const [now, before] = [clock.now(), (await migrations.read(cluster.id)).upgrade];
  if (before !== undefined && Math.abs(now.getTime() - Date.parse(before.at)) < freshMs) return;
  const seen = withLastError(cluster, await observeUpgrade(ports, cluster, id, signal));
  await migrations.write(cluster.id, { upgrade: { ...seen, at: now.toISOString() } });
};

/** Adds to a problem what the standby primary has logged, and where to read more. */
export const withLastError = ({ aside }: ExistingCluster, { messages, ...seen }: ReplicationReading): Omit<ReplicationReading, 'messages'> => {
  const standby = aside?.nodes.find(({ role }) => role === 'primary');
  if (seen.problem === undefined || standby === undefined) return seen;
  const last = messages.findLast(({ level, text }) => level === 'error' && !seen.problem?.includes(text));
  const quoted = last === undefined ? '' : ` Its last error, at ${last.at}: ${presentable(last.text).replaceAll('\n', ' ')}.`;
  return { ...seen, problem: `${seen.problem}${quoted} See ./holdfast nodes logs ${standby.name}` };
};
