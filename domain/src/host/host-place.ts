import type { Fault } from '../kernel/decision.js';

export type HostLabels = Readonly<Record<string, string>>;

/** What users say about a host, so that deployments can choose among hosts. */
export interface HostPlace {
  /** Hosts of one zone can fail together: a rack, a room or a site. */
  readonly zone?: string;
  readonly labels?: HostLabels;
}

/** Null removes the zone or a label. What is absent stays. */
export interface HostPlaceChange {
  readonly zone?: string | null | undefined;
  readonly labels?: Readonly<Record<string, string | null>> | undefined;
}

const WORD = /^[A-Za-z0-9][A-Za-z0-9._/-]{0,62}$/;
const WORD_RULE = '1 to 63 letters, digits and ._/-, beginning with a letter or digit';
const LABELS_MAX = 32;

export const labelFaults = (field: string, labels: HostLabels): Fault[] => {
  const entries = Object.entries(labels);
  const wrong = entries.filter((pair) => !pair.every((word) => WORD.test(word)));
  const details = wrong.map((pair) => `${JSON.stringify(pair.join('='))} is not a label: its name and its value are each ${WORD_RULE}.`);
  if (entries.length > LABELS_MAX) details.push(`There are ${entries.length} labels; at most ${LABELS_MAX} are allowed.`);
  return details.map((detail) => ({ field, code: 'invalid-label', detail }));
};

export const hostPlaceFaults = ({ zone, labels = {} }: HostPlace): Fault[] => [
  ...(zone === undefined || WORD.test(zone) ? [] : [{ field: 'zone', code: 'invalid-zone', detail: `A zone is ${WORD_RULE}.` }]),
  ...labelFaults('labels', labels),
];

/** Returns the place after the change, without empty fields and with sorted labels. */
export const changedPlace = (place: HostPlace, change: HostPlaceChange): HostPlace => {
  const zone = change.zone === undefined ? place.zone : change.zone;
  const labels = Object.entries({ ...place.labels, ...change.labels })
    .filter((pair): pair is [string, string] => pair[1] !== null)
    .sort(([one], [other]) => one.localeCompare(other));
  return { ...(typeof zone === 'string' && { zone }), ...(labels.length > 0 && { labels: Object.fromEntries(labels) }) };
};

export const hasLabels = ({ labels = {} }: HostPlace, wanted: HostLabels): boolean => Object.entries(wanted).every(([name, value]) => labels[name] === value);

export const showLabels = (labels: HostLabels): string =>
  Object.entries(labels)
    .map((pair) => pair.join('='))
    .sort()
    .join(', ');
