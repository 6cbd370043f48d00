import { DRILL_KINDS, OUTAGE_SOURCES, type AvailabilityReport, type ExistingCluster, type Period } from '@holdfast/domain';
import { z } from 'zod';

/** More than a year of hourly backups. */
const ROWS_MAX = 10_000;

const measured = z
  .object({
    durationMs: z.int().meta({ description: 'How long clients could not write, or how long the restore took.' }),
    at: z.iso.datetime(),
    operationId: z.string(),
    isDirect: z.literal(true).optional().meta({ description: 'The allowlist kept the probe from the endpoint, so it wrote to the primary.' }),
  })
  .meta({ id: 'MeasuredDrill' })
  .optional();

/** A member of a cluster's view. */
export const measuredDrills = z
  .object({ switchover: measured, failover: measured, restore: measured })
  .optional()
  .meta({ description: 'The last measurement of each kind of drill.' });

const events = z
  .array(z.object({ id: z.string(), stream: z.string(), version: z.int(), type: z.string(), at: z.iso.datetime() }).meta({ id: 'EventReference' }))
  .readonly();

export const availabilityView = z
  .object({
    cluster: z.object({ id: z.string(), name: z.string() }),
    wasDeployed: z.boolean().meta({ description: 'False if the cluster was not deployed at any time of the period. The report is then empty.' }),
    since: z.iso.datetime().meta({ description: 'No earlier than the deployment.' }),
    until: z.iso.datetime().meta({ description: 'No later than now, or than the deletion.' }),
    plannedMs: z.int().meta({ description: 'How long requested and scheduled operations kept clients from writing, including stops.' }),
    unplannedMs: z.int().meta({ description: 'How long faults kept clients from writing.' }),
    unknownMs: z.int().meta({ description: 'The sum of `unknown`.' }),
    availability: z
      .number()
      .optional()
      .meta({ description: 'The share of the known time in which clients could write, from 0 to 1. Absent if there is none.' }),
    provenRestores: z.int(),
    failedRestores: z.int(),
    isTruncated: z.boolean().meta({ description: `Whether a list has only its newest ${ROWS_MAX} rows. The totals cover all.` }),
    unknown: z
      .array(z.object({ from: z.iso.datetime(), to: z.iso.datetime(), durationMs: z.int(), events }))
      .meta({ description: 'Times whose outages, restores and drills are unknown, because Holdfast was recovered from an earlier backup.' }),
    outages: z.array(
      z.object({
        from: z.iso.datetime(),
        to: z.iso.datetime(),
        durationMs: z.int(),
        cause: z.string(),
        isPlanned: z.boolean(),
        source: z
          .enum(OUTAGE_SOURCES)
          .meta({ description: 'A drill’s `probe`, an operation’s `steps` that pause writes, or the recorded `state` of the nodes.' }),
        operationIds: z.array(z.string()).readonly(),
        events,
      }),
    ),
    restores: z.array(
      z.object({
        at: z.iso.datetime(),
        backupId: z.string(),
        fromSecond: z.boolean(),
        outcome: z.enum(['proven', 'failed', 'damaged']),
        durationMs: z.int(),
        operationId: z.string(),
        events,
      }),
    ),
    drills: z.array(
      z.object({
        at: z.iso.datetime(),
        drill: z.enum(DRILL_KINDS),
        outcome: z.enum(['succeeded', 'failed', 'cancelled', 'undone']),
        durationMs: z.int().optional(),
        isDirect: z.literal(true).optional().meta({ description: 'The allowlist kept the probe from the endpoint, so it wrote to the primary.' }),
        problem: z.string().optional(),
        operationId: z.string(),
        events,
      }),
    ),
  })
  .meta({ id: 'AvailabilityReport' });
export type AvailabilityView = z.infer<typeof availabilityView>;

const iso = (ms: number): string => new Date(ms).toISOString();
const totalOf = (periods: readonly Period[]): number => periods.reduce((sum, { fromMs, toMs }) => sum + toMs - fromMs, 0);
const viewTimes = <P extends Period>({ fromMs, toMs, ...rest }: P): { from: string; to: string; durationMs: number } & Omit<P, keyof Period> => ({
  from: iso(fromMs),
  to: iso(toMs),
  durationMs: toMs - fromMs,
  ...rest,
});

export const viewAvailability = ({ id, name }: ExistingCluster, { period, unknown, outages, restores, drills }: AvailabilityReport): AvailabilityView => {
  const plannedMs = totalOf(outages.filter(({ isPlanned }) => isPlanned));
  const knownMs = totalOf([period]) - totalOf(unknown);
  const provenRestores = restores.filter(({ outcome }) => outcome === 'proven').length;
  return {
    cluster: { id, name },
    wasDeployed: period.toMs > period.fromMs,
    since: iso(period.fromMs),
    until: iso(period.toMs),
    plannedMs,
    unplannedMs: totalOf(outages) - plannedMs,
    unknownMs: totalOf(unknown),
    ...(knownMs > 0 && { availability: 1 - totalOf(outages) / knownMs }),
    provenRestores,
    failedRestores: restores.length - provenRestores,
    isTruncated: [outages, restores, drills].some(({ length }) => length > ROWS_MAX),
    unknown: unknown.map(viewTimes),
    outages: outages.slice(-ROWS_MAX).map(viewTimes),
    restores: restores.slice(-ROWS_MAX),
    drills: drills.slice(-ROWS_MAX),
  };
};
