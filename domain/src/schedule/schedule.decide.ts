import { BACKUP, DELETION, type ExistingCluster } from '../cluster/cluster.state.js';
import { maintenanceOf } from '../cluster/settings.decide.js';
import { refuseTopology } from '../drill/drill.rules.js';
import { DRILL_OPERATIONS, type DrillKind } from '../drill/drill.state.js';
import { DAY_MS, MINUTE_MS } from '../grammar/quantities.js';
import type { NodeReading } from '../health/node-reading.js';
import { accept, refuse, type Decision } from '../kernel/decision.js';
import { drillsOf } from './recurring-drills.js';
import {
  findScheduled,
  lastDrillOf,
  lastRebootOf,
  rebootsOf,
  scheduleOf,
  waitingOf,
  type AboutScheduled,
  type MaintenanceWindow,
  type ScheduledOperation,
  type ScheduleEvent,
  type ScheduleOrder,
} from './schedule.state.js';
import { occurrenceAt, type Occurrence } from './weekly-window.js';

/** The actor of automatic updates, reboots and drills, and of the deletion of clones. */
export const SCHEDULER = 'system:scheduler';
export const WAITING_MAX = 10;
/** After this many, the agreement is too old to act on. */
export const MISSED_WINDOWS_MAX = 3;
export const DELETE_AFTER_MS = { min: MINUTE_MS, max: 365 * DAY_MS } as const;
export const DELETE_AFTER_RULE = 'The period must be between 1 minute and 365 days, such as 2d.';
/** An operation that is scheduled this close to a window's end waits for the next one. */
const LEAD_MS = MINUTE_MS;

type Decided = Decision<ScheduleEvent>;

export const aboutScheduled = ({ id: clusterId }: ExistingCluster, { id, kind }: ScheduleOrder): AboutScheduled => ({ clusterId, scheduledId: id, kind });

const deleted = ({ name }: ExistingCluster): Decided => refuse('conflict', 'cluster-deleted', `Cluster ${name} is deleted.`);

const cancelAll = (cluster: ExistingCluster, origin: ScheduleOrder['origin'], keptKinds: readonly string[] = []): ScheduleEvent[] =>
  waitingOf(cluster)
    .filter((each) => each.origin === origin && !keptKinds.includes(each.kind))
    .map((each) => ({ type: 'ScheduledOperationCancelled', data: aboutScheduled(cluster, each) }));

export const decideWindow = (cluster: ExistingCluster, window: MaintenanceWindow): Decided => {
  if (cluster.status === 'deleted') return deleted(cluster);
  const before = scheduleOf(cluster).window;
  const [was, reboots, recurring] = [{ ...before, ...rebootsOf({ ...before }), ...drillsOf({ ...before }) }, rebootsOf(window), drillsOf(window)];
  const refusal = recurring.drills.map((drill) => refuseTopology(cluster, drill)).find(Boolean);
  if (refusal !== undefined) return { accepted: false, refusal };
  const isSame = ([name, value]: [string, unknown]): boolean => String(was[name as keyof MaintenanceWindow]) === String(value);
  if (Object.entries({ ...window, ...reboots, ...recurring }).every(isSame)) return accept();
  const keptDrills = recurring.drills.map((drill) => DRILL_OPERATIONS[drill]);
  const cancelled = [
    ...(window.autoUpdate === 'off' ? cancelAll(cluster, 'auto-update') : []),
    ...(reboots.autoReboot === 'off' ? cancelAll(cluster, 'auto-reboot') : []),
    ...cancelAll(cluster, 'auto-drill', keptDrills),
  ];
  return accept<ScheduleEvent>(...cancelled, { type: 'MaintenanceWindowSet', data: { clusterId: cluster.id, window } });
};

export const decideNoWindow = (cluster: ExistingCluster): Decided => {
  if (scheduleOf(cluster).window === undefined) return accept();
  const waiting = waitingOf(cluster).find(({ origin }) => origin === 'request');
  if (waiting !== undefined) {
    return refuse(
      'conflict',
      'operations-waiting',
      `${waiting.kind} is waiting for the window. Run ./holdfast clusters window cancel ${cluster.name} ${waiting.id} first.`,
    );
  }
  const cancelled = [...cancelAll(cluster, 'auto-update'), ...cancelAll(cluster, 'auto-reboot'), ...cancelAll(cluster, 'auto-drill')];
  return accept<ScheduleEvent>(...cancelled, { type: 'MaintenanceWindowRemoved', data: { clusterId: cluster.id } });
};

/** Puts an operation into the next window. */
export const decideScheduling = (cluster: ExistingCluster, order: ScheduleOrder): Decided => {
  const { id: clusterId, name } = cluster;
  if (cluster.status === 'deleted') return deleted(cluster);
  if (scheduleOf(cluster).window === undefined) {
    return refuse('conflict', 'no-window', `Cluster ${name} has no maintenance window. To set one, see ./holdfast clusters window set --help.`);
  }
  if (order.origin === 'request' && waitingOf(cluster).length >= WAITING_MAX) {
    return refuse('conflict', 'too-many-scheduled', `${WAITING_MAX} operations of ${name} are waiting already. Cancel one, or wait for the window.`);
  }
  return accept<ScheduleEvent>({ type: 'OperationScheduled', data: { clusterId, order } });
};

export const decideCancellation = (cluster: ExistingCluster, id: string): Decided => {
  const found = findScheduled(cluster, id);
  if (found === undefined) return refuse('not-found', 'unknown-operation', `Cluster ${cluster.name} has no scheduled operation ${id}.`);
  if (found.state === 'started') {
    return refuse('conflict', 'operation-started', `${found.kind} has started. To stop it, run ./holdfast operations cancel ${id}.`, { operationId: id });
  }
  return found.state === 'waiting' ? accept<ScheduleEvent>({ type: 'ScheduledOperationCancelled', data: aboutScheduled(cluster, found) }) : accept();
};

/** Replaces the scheduled deletion of a clone. Without `expiry`, the clone is kept. */
export const decideExpiry = (cluster: ExistingCluster, expiry?: { readonly id: string; readonly afterMs: number }): Decided => {
  const { id: clusterId, name, busyWith } = cluster;
  if (cluster.status === 'deleted') return deleted(cluster);
  if (cluster.clonedFrom === undefined) return refuse('conflict', 'not-a-clone', `Cluster ${name} is not a clone, and only clones are deleted after a period.`);
  if (cluster.status === 'deploying') return refuse('conflict', 'cluster-not-running', `Cluster ${name} is not deployed yet. Its period begins when it is.`);
  if (busyWith?.kind === DELETION) return refuse('conflict', 'cluster-busy', `Cluster ${name} is being deleted.`, { operationId: busyWith.operationId });
  const added: ScheduleEvent[] = expiry ? [{ type: 'OperationScheduled', data: { clusterId, order: { ...expiry, kind: DELETION, origin: 'expiry' } } }] : [];
  return accept(...cancelAll(cluster, 'expiry'), ...added);
};

/** The time in which a waiting operation may start. */
export const dueOf = (cluster: ExistingCluster, waiting: ScheduledOperation): Occurrence => {
  if (waiting.origin === 'expiry') return { startMs: Date.parse(waiting.scheduled.at) + waiting.afterMs, endMs: Infinity };
  // A window cannot be removed while something waits for it.
  const window = scheduleOf(cluster).window as MaintenanceWindow & { setAt: string };
  return occurrenceAt(window, Math.max(Date.parse(waiting.changedAt), Date.parse(window.setAt)) + LEAD_MS);
};

/** When a clone is deleted. */
export const expiryOf = (cluster: ExistingCluster): string | undefined => {
  const expiry = waitingOf(cluster).find(({ origin }) => origin === 'expiry');
  return expiry && new Date(dueOf(cluster, expiry).startMs).toISOString();
};

/** Why nothing that is scheduled, or nothing of this origin, starts right now. */
export const whyHeld = (cluster: ExistingCluster, now: Date, origin?: ScheduleOrder['origin']): string | undefined => {
  const { name, busyWith, backupWork } = cluster;
  // A restore drill has only the backup lock, and drills would distort each other's times.
  const drill = origin === 'auto-drill' && backupWork?.kind === DRILL_OPERATIONS.restore ? backupWork : undefined;
  // A backup that was scheduled before a change is meant to precede it.
  const running = busyWith ?? drill ?? (backupWork && findScheduled(cluster, backupWork.operationId));
  if (running !== undefined) return `Cluster ${name} is busy with ${running.kind}.`;
  const resting = [cluster, ...cluster.nodes].find(({ id }) => maintenanceOf(cluster, id, now) !== undefined);
  return resting && `${resting.name} is in maintenance mode.`;
};

/** The window of this operation has ended, and it has not started. */
export const missedWindow = (cluster: ExistingCluster, waiting: ScheduledOperation, why: string): ScheduleEvent => {
  const about = aboutScheduled(cluster, waiting);
  return waiting.missedWindows + 1 < MISSED_WINDOWS_MAX
    ? { type: 'ScheduledOperationPostponed', data: { ...about, cause: `It has missed its window, and waits for the next. ${why}` } }
    : { type: 'ScheduledOperationRefused', data: { ...about, cause: `It has missed ${MISSED_WINDOWS_MAX} windows. ${why}` } };
};

/** From when an automatic update may be scheduled: once in each window. Infinity if they are off. */
export const nextAutoUpdateMs = (cluster: ExistingCluster, now: Date): number => {
  const { window, operations } = scheduleOf(cluster);
  if (window === undefined || window.autoUpdate === 'off' || cluster.status === 'deleted') return Infinity;
  const { startMs, endMs } = occurrenceAt(window, now.getTime() + LEAD_MS);
  const hasOne = operations.some(({ origin, state, changedAt }) => origin === 'auto-update' && (state === 'waiting' || Date.parse(changedAt) >= startMs));
  return hasOne ? occurrenceAt(window, endMs).startMs : startMs;
};

/** From when the next recurring reboot may start. Infinity if they are off. */
export const nextAutoRebootMs = (cluster: ExistingCluster, now: Date): number => {
  const { autoReboot, rebootWeeks } = rebootsOf({ ...scheduleOf(cluster).window });
  return autoReboot === 'off' ? Infinity : nextRecurrenceMs(cluster, lastRebootOf(cluster), rebootWeeks, now);
};

/** From when the next recurring drill of this kind may start. Infinity if it is off, and on a standby, which has no primary and takes no backups. */
export const nextDrillMs = (cluster: ExistingCluster, drill: DrillKind, now: Date): number => {
  const { drills, drillWeeks } = drillsOf({ ...scheduleOf(cluster).window });
  const isOn = drills.includes(drill) && cluster.standby === undefined;
  return isOn ? nextRecurrenceMs(cluster, lastDrillOf(cluster, DRILL_OPERATIONS[drill]), drillWeeks, now) : Infinity;
};

/** The first takes the next window, and so does the one after one that was refused or cancelled. Missed ones are not made up for. */
const nextRecurrenceMs = (cluster: ExistingCluster, last: ScheduledOperation | undefined, everyWeeks: number, now: Date): number => {
  if (cluster.status === 'deleted') return Infinity;
  if (last?.state === 'waiting') return dueOf(cluster, last).startMs;
  const window = scheduleOf(cluster).window as MaintenanceWindow;
  const weeks = last?.state === 'started' ? everyWeeks : 1;
  // Three days early is between two windows, wherever in its own window the last one began.
  const earliestMs = last === undefined ? 0 : Date.parse(last.changedAt) + (7 * weeks - 3) * DAY_MS;
  return occurrenceAt(window, Math.max(earliestMs, now.getTime() + LEAD_MS)).startMs;
};

/** In an automatic update, reboot or drill, each node's restart could cost a backup one of its three attempts. */
export const whyBackupComesFirst = ({ name, backupWork }: ExistingCluster, origin: ScheduleOrder['origin']): string | undefined =>
  backupWork?.kind === BACKUP && ['auto-update', 'auto-reboot', 'auto-drill'].includes(origin)
    ? `A backup of ${name} is running, and would have to start again.`
    : undefined;

/** Nobody watches a recurring reboot, so it waits until the watcher finds nothing wrong. */
export const whyNotRebooted = ({ name, nodes }: ExistingCluster, seen: readonly NodeReading[]): string | undefined => {
  const unwell = seen.find(({ condition }) => condition !== 'healthy');
  return unwell && `${nodes.find(({ id }) => id === unwell.nodeId)?.name ?? `The endpoint of ${name}`} is not healthy (${unwell.condition}).`;
};
