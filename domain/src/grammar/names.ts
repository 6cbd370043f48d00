import { HOST_PLAN, PLANS } from '../catalogue/providers.js';

// These functions only choose a spelling. What they do not know stays as it is, and the rules refuse it with the known names.

/** Names of clusters, nodes, projects, members and tokens are in lower case. */
export const cleanName = (text: string): string => text.trim().replaceAll(/[A-Z]/g, (letter) => letter.toLowerCase());

interface Named {
  readonly id: string;
  readonly aliases?: readonly string[];
  readonly versions: readonly string[];
}

/** `Postgres` → `postgresql`. */
export const cleanEngine = (engines: readonly Named[], text: string): string =>
  engines.find(({ aliases }) => aliases?.includes(cleanName(text)))?.id ?? cleanName(text);

/** `v16` and `16.4` → `16`; for MySQL, `8.4.3` → `8.4`. Nodes get the newest release of that version. */
export const cleanVersion = (engines: readonly Named[], engine: string, text: string): string => {
  const version = cleanName(text).replace(/^v(?=\d)/, '');
  const isRelease = (known: string): boolean => `${version}.`.startsWith(`${known}.`) && /^(?:\.(?:\d+|x)){0,2}$/.test(version.slice(known.length));
  return engines.find(({ id }) => id === engine)?.versions.find(isRelease) ?? version;
};

/** `small-1c-1g` → `SMALL-1C-1G`. */
export const cleanPlan = (text: string): string => [...PLANS.map(({ id }) => id), HOST_PLAN].find((id) => cleanName(id) === cleanName(text)) ?? text.trim();

const SWITCHES: ReadonlyMap<string, boolean> = new Map([
  ...['on', 'yes', 'true', '1'].map((word): [string, boolean] => [word, true]),
  ...['off', 'no', 'false', '0'].map((word): [string, boolean] => [word, false]),
]);

/** Reads `on`, `yes`, `true`, `1` and their opposites. Returns undefined for any other text. */
export const switchOf = (text: string): boolean | undefined => SWITCHES.get(cleanName(text));
