import { drillsInWords, drillsOf, rebootsInWords, type ScheduleEvent } from '@holdfast/domain';

type Sentences = { readonly [E in ScheduleEvent as E['type']]: (data: E['data'], names: { readonly cluster: string }) => string };

/** The audit's sentences about maintenance windows and scheduled operations. */
export const OF_SCHEDULES: Sentences = {
  MaintenanceWindowSet: ({ window: { day, time, timeZone, lengthMs, autoUpdate, ...rest } }, { cluster }) =>
    `The maintenance window of ${cluster} was set to ${day} ${time} ${timeZone} for ${lengthMs / 60_000} min; automatic updates: ${autoUpdate}` +
    ((rest.autoReboot ?? 'off') === 'off' ? '' : `; reboots: ${rebootsInWords(rest)}`) +
    (drillsOf(rest).drills.length === 0 ? '' : `; drills: ${drillsInWords(rest)}`),
  MaintenanceWindowRemoved: (_, { cluster }) => `The maintenance window of ${cluster} was removed`,
  OperationScheduled: ({ order }, { cluster }) =>
    `${order.kind} of ${cluster} was scheduled ${order.origin === 'expiry' ? `to start in ${order.afterMs / 60_000} min` : 'for the maintenance window'}`,
  ScheduledOperationStarted: ({ kind }, { cluster }) => `The scheduled ${kind} of ${cluster} was started`,
  ScheduledOperationCancelled: ({ kind }, { cluster }) => `The scheduled ${kind} of ${cluster} was cancelled`,
  ScheduledOperationPostponed: ({ kind, cause }, { cluster }) => `The scheduled ${kind} of ${cluster} was postponed. ${cause}`,
  ScheduledOperationRefused: ({ kind, cause }, { cluster }) => `The scheduled ${kind} of ${cluster} was refused. ${cause}`,
};
