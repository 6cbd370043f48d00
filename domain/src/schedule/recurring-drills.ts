import { DRILL_KINDS, type DrillKind } from '../grammar/terms.js';
import type { MaintenanceWindow } from './schedule.state.js';

export const DRILL_WEEKS_MAX = 52;
export const DRILL_WEEKS_RULE = `Drills recur after 1 to ${DRILL_WEEKS_MAX} weeks.`;

export interface RecurringDrills {
  /** Distinct, and in the order in which they run. */
  readonly drills: DrillKind[];
  readonly drillWeeks: number;
}

/** With the defaults. */
export const drillsOf = ({ drills = [], drillWeeks = 4 }: Partial<MaintenanceWindow>): RecurringDrills => ({
  drills: DRILL_KINDS.filter((kind) => drills.includes(kind)),
  drillWeeks,
});

/** `off`, or `switchover, restore, every 4 weeks`. */
export const drillsInWords = (window: Partial<MaintenanceWindow>): string => {
  const { drills, drillWeeks } = drillsOf(window);
  return drills.length === 0 ? 'off' : `${drills.join(', ')}, every ${drillWeeks === 1 ? 'week' : `${drillWeeks} weeks`}`;
};
