// Foresees when a disk will be full.

/** Growth is measured over windows of three such steps. A short window finds a flood within a minute, and a long one the slow growth of data. */
export const GROWTH_STEPS_SECONDS = [20, 200, 1_200, 7_200] as const;
/** A window says nothing about a time that is further ahead than this multiple of its length. */
const HORIZON_RATIO = 12;
/** Each step must have this share of the average growth, so that one large write is no trend. */
const STEADY_SHARE = 0.25;

/** What was in use at some time before the newest sample. */
export interface DiskMark {
  readonly ageSeconds: number;
  readonly usedBytes: number;
}

export interface DiskHistory {
  readonly clusterId: string;
  readonly nodeId: string;
  readonly usedBytes: number;
  readonly totalBytes: number;
  /** For each window that has samples throughout: one mark for each step, the newest first. */
  readonly windows: readonly (readonly DiskMark[])[];
}

export interface DiskForecast {
  readonly fullInSeconds: number;
  readonly grownBytes: number;
  /** The time in which it has grown by that much. */
  readonly windowSeconds: number;
}

/**
 * Returns the earliest time that a window with steady growth foresees, if any does.
 * @param slack above 1, also returns what is nearly foreseen
 */
export const forecastDisk = ({ usedBytes, totalBytes, windows }: DiskHistory, slack = 1): DiskForecast | undefined => {
  const forecasts = windows.flatMap((earlier): DiskForecast[] => {
    const marks = [{ ageSeconds: 0, usedBytes }, ...earlier];
    const { ageSeconds: windowSeconds, usedBytes: before } = marks.at(-1) as DiskMark;
    const grownBytes = usedBytes - before;
    const least = (STEADY_SHARE / slack) * (grownBytes / earlier.length);
    const isSteady = grownBytes > 0 && earlier.every((mark, at) => (marks[at] as DiskMark).usedBytes - mark.usedBytes >= least);
    const fullInSeconds = ((totalBytes - usedBytes) * windowSeconds) / grownBytes;
    return isSteady && fullInSeconds <= slack * HORIZON_RATIO * windowSeconds ? [{ fullInSeconds, grownBytes, windowSeconds }] : [];
  });
  return forecasts.sort((one, other) => one.fullInSeconds - other.fullInSeconds)[0];
};
