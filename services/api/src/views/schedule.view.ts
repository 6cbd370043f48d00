import {
  AUTO_UPDATES,
  dueOf,
  expiryOf,
  findNode,
  nextAutoRebootMs,
  occurrenceAt,
  rebootsOf,
  DRILL_KINDS,
  drillsOf,
  nextDrillMs,
  SCHEDULED_STATES,
  scheduleOf,
  waitingOf,
  type ExistingCluster,
  type ScheduledOperation,
} from '@holdfast/domain';
import { WEEKDAYS } from '@holdfast/domain/grammar';
import { z } from 'zod';

const windowView = z
  .object({
    day: z.enum(WEEKDAYS),
    time: z.string(),
    timeZone: z.string(),
    lengthMs: z.int(),
    autoUpdate: z.enum(AUTO_UPDATES),
    autoReboot: z.enum(AUTO_UPDATES),
    rebootWeeks: z.int().meta({ description: 'The weeks between two recurring reboots.' }),
    nextRebootAt: z.iso.datetime().optional().meta({ description: 'When the window of the next recurring reboot opens.' }),
    drills: z.array(z.enum(DRILL_KINDS)),
    drillWeeks: z.int().meta({ description: 'The weeks between two recurring drills of one kind.' }),
    nextDrillAt: z.iso.datetime().optional().meta({ description: 'When the window of the next recurring drill opens.' }),
    startsAt: z.iso.datetime().meta({ description: 'Of the window that is open, or else of the next one.' }),
    endsAt: z.iso.datetime(),
    waiting: z.int().meta({ description: 'The number of operations that wait for it.' }),
  })
  .meta({ id: 'MaintenanceWindow' });

/** The members of a cluster's view. */
export const scheduleFields = z.object({
  window: windowView.optional(),
  clonedFrom: z.object({ id: z.string(), name: z.string() }).optional(),
  deleteAt: z.iso.datetime().optional().meta({ description: 'When this clone is deleted.' }),
});

const scheduledView = z
  .object({
    id: z.string().meta({ description: 'The operation has this id once it has started.' }),
    kind: z.string(),
    origin: z.enum(['request', 'auto-update', 'auto-reboot', 'auto-drill', 'expiry']),
    state: z.enum(SCHEDULED_STATES),
    node: z.string().optional(),
    input: z.record(z.string(), z.unknown()),
    actor: z.string(),
    reason: z.string().optional(),
    scheduledAt: z.iso.datetime(),
    changedAt: z.iso.datetime(),
    startsAt: z.iso.datetime().optional().meta({ description: 'While it waits: the earliest start.' }),
    cause: z.string().optional().meta({ description: 'Why it has not started.' }),
  })
  .meta({ id: 'ScheduledOperation' });

export const scheduleView = scheduleFields
  .extend({ items: z.array(scheduledView).meta({ description: 'Oldest first: those that wait, and the last twenty others.' }) })
  .meta({ id: 'Schedule' });
export type ScheduleView = z.infer<typeof scheduleView>;

const iso = (ms: number): string => new Date(ms).toISOString();

export const viewScheduleFields = (cluster: ExistingCluster, now: Date): z.infer<typeof scheduleFields> => {
  const [{ window }, { clonedFrom }, deleteAt] = [scheduleOf(cluster), cluster, expiryOf(cluster)];
  const ofClone = { ...(clonedFrom && { clonedFrom }), ...(deleteAt !== undefined && { deleteAt }) };
  if (window === undefined || cluster.status === 'deleted') return ofClone;
  const { setAt: _, ...shown } = window;
  const { startMs, endMs } = occurrenceAt(window, now.getTime());
  const waiting = waitingOf(cluster).filter(({ origin }) => origin !== 'expiry').length;
  const rebootMs = nextAutoRebootMs(cluster, now);
  const reboots = { ...rebootsOf(window), ...(rebootMs < Infinity && { nextRebootAt: iso(rebootMs) }) };
  const drillMs = Math.min(...DRILL_KINDS.map((drill) => nextDrillMs(cluster, drill, now)));
  const drills = { ...drillsOf(window), ...(drillMs < Infinity && { nextDrillAt: iso(drillMs) }) };
  return { ...ofClone, window: { ...shown, ...reboots, ...drills, startsAt: iso(startMs), endsAt: iso(endMs), waiting } };
};

export const viewScheduled = (cluster: ExistingCluster, entry: ScheduledOperation): z.infer<typeof scheduledView> => {
  const { id, kind, origin, state, scheduled, changedAt, cause } = entry;
  const request = entry.origin === 'request' ? entry.request : undefined;
  const node = request?.nodeId && (findNode(cluster, request.nodeId)?.name ?? request.nodeId);
  const startsAt = state === 'waiting' ? iso(dueOf(cluster, entry).startMs) : undefined;
  const { by: actor, reason, at: scheduledAt } = scheduled;
  return { id, kind, origin, state, node, input: request?.input ?? {}, actor, reason, scheduledAt, changedAt, startsAt, cause };
};

export const viewSchedule = (cluster: ExistingCluster, now: Date): ScheduleView => ({
  ...viewScheduleFields(cluster, now),
  items: scheduleOf(cluster).operations.map((entry) => viewScheduled(cluster, entry)),
});
