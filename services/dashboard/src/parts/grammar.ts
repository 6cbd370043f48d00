// Reads what people type as the API and the command line do: see docs/reference/input.md.
import { inLocalZone, readTime, type Reading } from '../../../../domain/src/grammar/index.js';

export { DRILL_KINDS, effectsInWords } from '../../../../domain/src/grammar/index.js';
export { mayHoldPassword, readDuration, readNumber, readSize, splitList, WEEKDAYS, writeDuration, type Reading } from '../../../../domain/src/grammar/index.js';

/** `disk=nvme, env=prod`. */
export const showLabels = (labels: Readonly<Record<string, string>> = {}): string =>
  Object.entries(labels)
    .map((pair) => pair.join('='))
    .sort()
    .join(', ');

/** In the reader's time zone; `2h` is two hours ago. */
export const readLocalTime = (text: string): Reading<string> => readTime(text, inLocalZone(Date.now(), 'past'));

/**
 * The value for a request. A text that cannot be read is sent as it is, so that the API refuses it with the same cause: leaving the field out would
 * apply its default.
 */
export const valueOrText = <T>(text: string, read: (text: string) => Reading<T>): T => read(text).value ?? (text as T);
