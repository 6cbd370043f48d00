import {
  AUTO_UPDATES,
  DRILL_KINDS,
  DRILL_WEEKS_MAX,
  FAILOVERS_PER_HOUR_MAX,
  labelFaults,
  MAX_LAG_RANGE_MS,
  REBOOT_WEEKS_MAX,
  WINDOW_LENGTH_MS,
  type ClusterSettings,
  type SavedBelongings,
} from '@holdfast/domain';
import { readTimeZone, WEEKDAYS } from '@holdfast/domain/grammar';
import { z } from 'zod';

const text = z.string().regex(/^[^\0\p{Cs}]*$/u);
const amount = z.int().min(0);

const settings = z.object({
  supportLevel: z.literal([1, 2, 3]),
  terminationProtection: z.boolean(),
  autoFailover: z.boolean(),
  maxLossBytes: amount,
  failoversPerHour: z.int().min(1).max(FAILOVERS_PER_HOUR_MAX),
  replaceAfterMs: amount,
  maxLagMs: z.int().min(MAX_LAG_RANGE_MS.min).max(MAX_LAG_RANGE_MS.max),
  diskLimitBytes: amount,
  alternativeNames: z.array(text),
  labels: z.record(text, text).refine((labels) => labelFaults('labels', labels).length === 0),
} satisfies Record<keyof ClusterSettings, z.ZodType>);

const publication = z.object({ database: text, name: text });

/** As `savedBelongingsOf` writes them into a manifest. */
export const savedBelongings = z
  .object({
    settings: settings.partial(),
    window: z.object({
      day: z.enum(WEEKDAYS),
      time: z.iso.time({ precision: -1 }),
      timeZone: text.refine((zone) => readTimeZone(zone).problem === undefined),
      lengthMs: z.int().min(WINDOW_LENGTH_MS.min).max(WINDOW_LENGTH_MS.max),
      autoUpdate: z.enum(AUTO_UPDATES),
      autoReboot: z.enum(AUTO_UPDATES).optional(),
      rebootWeeks: z.int().min(1).max(REBOOT_WEEKS_MAX).optional(),
      drills: z.array(z.enum(DRILL_KINDS)).max(DRILL_KINDS.length).optional(),
      drillWeeks: z.int().min(1).max(DRILL_WEEKS_MAX).optional(),
    }),
    pool: z.object({ mode: z.literal('session').optional() }),
    changeCapture: z.object({ publications: z.array(publication), slots: z.array(publication.extend({ plugin: text })) }),
    parameters: z.record(text, text.nullable()),
  } satisfies Record<keyof SavedBelongings, z.ZodType>)
  .partial();
