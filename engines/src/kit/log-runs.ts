/** A run is listed again when it begins to expire, so this limits the cost of one check. */
export const RUN_SEGMENTS_MAX = 4096;

export const byKey =
  <T>(keyOf: (item: T) => string) =>
  (one: T, other: T): number =>
    keyOf(one) < keyOf(other) ? -1 : Number(keyOf(one) > keyOf(other));
