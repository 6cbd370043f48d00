// Operations that start later. They are kept in the cluster's own stream, so its version orders a start against a cancellation or a second start,
// and nothing that is scheduled can outlive its cluster.
import type { ChangeNote } from '../cluster/cluster.shape.js';
import type { DrillKind } from '../grammar/terms.js';
import type { DomainEvent } from '../kernel/fact.js';
import type { PlanRisk } from './plan-risk.js';
import type { WeeklyWindow } from './weekly-window.js';

export const AUTO_UPDATES = ['off', 'on', 'with-downtime'] as const;

export interface MaintenanceWindow extends WeeklyWindow {
  readonly autoUpdate: (typeof AUTO_UPDATES)[number];
  /** See `rebootsOf`. */
  readonly autoReboot?: (typeof AUTO_UPDATES)[number] | undefined;
  readonly rebootWeeks?: number | undefined;
  /** See `drillsOf`. */
  readonly drills?: readonly DrillKind[] | undefined;
  readonly drillWeeks?: number | undefined;
}

export const REBOOT_WEEKS_MAX = 52;
export const REBOOT_WEEKS_RULE = `Reboots recur after 1 to ${REBOOT_WEEKS_MAX} weeks.`;

export interface RecurringReboots {
  readonly autoReboot: (typeof AUTO_UPDATES)[number];
  readonly rebootWeeks: number;
}

/** With the defaults. */
export const rebootsOf = ({ autoReboot = 'off', rebootWeeks = 1 }: Partial<MaintenanceWindow>): RecurringReboots => ({ autoReboot, rebootWeeks });

/** `off`, or `on, every 4 weeks`. */
export const rebootsInWords = (window: Partial<MaintenanceWindow>): string => {
  const { autoReboot, rebootWeeks } = rebootsOf(window);
  return autoReboot === 'off' ? autoReboot : `${autoReboot}, every ${rebootWeeks === 1 ? 'week' : `${rebootWeeks} weeks`}`;
};

/** A user's request, with what they agreed to. */
export interface StoredRequest {
  /** The id of the token, or of the member if a person was signed in without one. */
  readonly requester: { readonly tokenId: string } | { readonly memberId: string };
  readonly input: Readonly<Record<string, unknown>>;
  readonly nodeId?: string | undefined;
  readonly confirm?: string | undefined;
  /** The requester's IP address. Only for a change of the allowlist, which must not lock them out. */
  readonly address?: string | undefined;
  readonly isApproved: boolean;
  readonly requestHash: string;
  readonly planHash: string;
  readonly risk: PlanRisk;
  /** See `eraOf`. */
  readonly era: number;
}

/** `id` is the id that the operation gets when it starts. */
export type ScheduleOrder = { readonly id: string; readonly kind: string } & (
  | { readonly origin: 'request'; readonly request: StoredRequest }
  | { readonly origin: 'auto-update' | 'auto-reboot' | 'auto-drill' }
  /** The deletion of a clone, which waits for no window. */
  | { readonly origin: 'expiry'; readonly afterMs: number }
);

export const SCHEDULED_STATES = ['waiting', 'started', 'cancelled', 'refused'] as const;

export type ScheduledOperation = ScheduleOrder & {
  readonly scheduled: ChangeNote;
  readonly state: (typeof SCHEDULED_STATES)[number];
  readonly changedAt: string;
  readonly missedWindows: number;
  /** Why it was refused, or has missed its last window. */
  readonly cause?: string;
};

export interface ClusterSchedule {
  readonly window?: (MaintenanceWindow & { readonly setAt: string }) | undefined;
  /** Oldest first: all that wait, about ENDED_MAX others, and the last recurring reboot and drill of each kind, from which the next is counted. */
  readonly operations: readonly ScheduledOperation[];
}

export const NO_SCHEDULE: ClusterSchedule = { operations: [] };
const ENDED_MAX = 20;

export interface AboutScheduled {
  readonly clusterId: string;
  readonly scheduledId: string;
  readonly kind: string;
}

export type ScheduleEvent =
  | { type: 'MaintenanceWindowSet'; data: { clusterId: string; window: MaintenanceWindow } }
  | { type: 'MaintenanceWindowRemoved'; data: { clusterId: string } }
  | { type: 'OperationScheduled'; data: { clusterId: string; order: ScheduleOrder } }
  /** Only if it makes another cluster. Otherwise `OperationAccepted` is in this stream. */
  | { type: 'ScheduledOperationStarted'; data: AboutScheduled }
  | { type: 'ScheduledOperationCancelled'; data: AboutScheduled }
  | { type: 'ScheduledOperationPostponed'; data: AboutScheduled & { cause: string } }
  | { type: 'ScheduledOperationRefused'; data: AboutScheduled & { cause: string } };

export const SCHEDULE_FACT_TYPES: Readonly<Record<ScheduleEvent['type'], true>> = {
  MaintenanceWindowSet: true,
  MaintenanceWindowRemoved: true,
  OperationScheduled: true,
  ScheduledOperationStarted: true,
  ScheduledOperationCancelled: true,
  ScheduledOperationPostponed: true,
  ScheduledOperationRefused: true,
};

export const isScheduleEvent = (event: DomainEvent): event is ScheduleEvent => event.type in SCHEDULE_FACT_TYPES;

interface Scheduling {
  readonly schedule?: ClusterSchedule;
}

export const scheduleOf = ({ schedule = NO_SCHEDULE }: Scheduling): ClusterSchedule => schedule;
export const waitingOf = (cluster: Scheduling): ScheduledOperation[] => scheduleOf(cluster).operations.filter(({ state }) => state === 'waiting');
export const findScheduled = (cluster: Scheduling, id: string): ScheduledOperation | undefined => scheduleOf(cluster).operations.find((each) => each.id === id);
export const lastRebootOf = (cluster: Scheduling): ScheduledOperation | undefined =>
  scheduleOf(cluster).operations.findLast(({ origin }) => origin === 'auto-reboot');
export const lastDrillOf = (cluster: Scheduling, kind: string): ScheduledOperation | undefined =>
  scheduleOf(cluster).operations.findLast((each) => each.origin === 'auto-drill' && each.kind === kind);

export const evolveSchedule = <C extends Scheduling>(cluster: C, { type, data }: ScheduleEvent, note: ChangeNote): C => {
  const changedAt = note.at;
  switch (type) {
    case 'MaintenanceWindowSet':
      return { ...cluster, schedule: { ...scheduleOf(cluster), window: { ...data.window, setAt: changedAt } } };
    case 'MaintenanceWindowRemoved':
      return { ...cluster, schedule: { operations: scheduleOf(cluster).operations } };
    case 'OperationScheduled':
      return withScheduled(cluster, data.order, note);
    case 'ScheduledOperationStarted':
      return withStarted(cluster, data.scheduledId, changedAt);
    case 'ScheduledOperationCancelled':
      return changing(cluster, data.scheduledId, ({ cause: _, ...each }) => ({ ...each, state: 'cancelled', changedAt }));
    case 'ScheduledOperationPostponed':
      return changing(cluster, data.scheduledId, (each) => ({ ...each, missedWindows: each.missedWindows + 1, cause: data.cause, changedAt }));
    case 'ScheduledOperationRefused':
      return changing(cluster, data.scheduledId, (each) => ({ ...each, state: 'refused', cause: data.cause, changedAt }));
  }
};

const withScheduled = <C extends Scheduling>(cluster: C, order: ScheduleOrder, note: ChangeNote): C => {
  const schedule = scheduleOf(cluster);
  const isLastRecurring = (each: ScheduledOperation): boolean => each === lastRebootOf(cluster) || each === lastDrillOf(cluster, each.kind);
  const dropped = schedule.operations.filter((each) => each.state !== 'waiting' && !isLastRecurring(each)).slice(0, -ENDED_MAX);
  const added: ScheduledOperation = { ...order, scheduled: note, state: 'waiting', changedAt: note.at, missedWindows: 0 };
  return { ...cluster, schedule: { ...schedule, operations: [...schedule.operations.filter((each) => !dropped.includes(each)), added] } };
};

type NewCluster = Scheduling & { readonly name: string; readonly deleteAfterMs?: number; readonly operations: object };

/** A clone's period begins when it is ready. Its deletion takes the unique part of its id from the operation that made it. */
export const withExpiry = <C extends NewCluster>(cluster: C, kind: string, note: ChangeNote): C => {
  const { name, deleteAfterMs: afterMs, operations } = cluster;
  const id = `${kind}.${name}.${String(Object.keys(operations)[0]).slice(-16)}`;
  return afterMs === undefined ? cluster : withScheduled(cluster, { id, kind, origin: 'expiry', afterMs }, note);
};

/** Changes nothing unless the operation was scheduled. */
export const withStarted = <C extends Scheduling>(cluster: C, operationId: string, changedAt: string): C =>
  changing(cluster, operationId, ({ cause: _, ...each }) => ({ ...each, state: 'started', changedAt }));

/** For a cluster that is deleted. */
export const withNothingWaiting = <C extends Scheduling>(cluster: C, changedAt: string): C =>
  waitingOf(cluster).reduce(
    (state, { id }) => changing(state, id, (each) => ({ ...each, state: 'cancelled', cause: 'The cluster was deleted.', changedAt })),
    cluster,
  );

const changing = <C extends Scheduling>(cluster: C, id: string, change: (before: ScheduledOperation) => ScheduledOperation): C => {
  const { schedule } = cluster;
  if (schedule === undefined) return cluster;
  return { ...cluster, schedule: { ...schedule, operations: schedule.operations.map((each) => (each.id === id ? change(each) : each)) } };
};
