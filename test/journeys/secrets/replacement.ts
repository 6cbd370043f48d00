import type { ListedSecret } from '../../../services/cli/src/secrets/inventory.js';
import { withoutOwnerId } from '../../../services/cli/src/secrets/replacements.js';
import type { Life } from '../life.js';

export interface Replacement {
  /** The names in `holdfast secrets list`, without their owner's id. Absent for what only machines have. */
  readonly names?: RegExp;
  /** Returns a function that shows that the former secret is refused. */
  readonly replace: (life: Life) => Promise<() => Promise<void>>;
}

/** Why a listed secret stays. None counts for a secret for which the list names a command. */
const EXCUSES: readonly (readonly [RegExp, string])[] = [
  [/^backup\/key$/, 'The former key opens the backups of its time, and is destroyed when they have expired.'],
  [/^(database-password|HOLDFAST_(DATABASE|EVENT_STORE)_URL)$/, 'No command replaces the password of Holdfast’s database: its operator does.'],
  [/^(installation\/hosts-owner$|backup\/folder\/)/, 'It is an identifier, and opens nothing.'],
];

/** Returns the secrets that no excuse covers, and that no replacement covers or that are older than `sinceMs`. */
export const notReplaced = (listed: readonly ListedSecret[], replacements: readonly Pick<Replacement, 'names'>[], sinceMs: number): string[] =>
  listed.flatMap(({ name, since, replaceWith }) => {
    const general = withoutOwnerId(name);
    if (replaceWith === undefined && EXCUSES.some(([names]) => names.test(general))) return [];
    if (!replacements.some(({ names }) => names?.test(general))) return [`${name} has neither a replacement nor an excuse in test/journeys/secrets/`];
    return since !== null && Date.parse(since) >= sinceMs ? [] : [`${name} has kept its value`];
  });
