import type { Chapter } from '../chapter.js';
import type { Journey } from '../table.js';
import { BACKUPS } from './backups.js';
import { BEGINNING } from './beginning.js';
import { DRILLS } from './drills.js';
import { END } from './end.js';
import { FINDINGS } from './findings.js';
import { LOAD } from './load.js';
import { LOSSES } from './losses.js';
import { MIGRATION } from './migration.js';
import { NODES } from './nodes.js';
import { PASSWORDS } from './passwords.js';
import { SCHEMA } from './schema.js';
import { ROWS } from './rows.js';
import { SECRETS } from './secrets.js';
import { SETTINGS } from './settings.js';
import { STANDBY } from './standby.js';
import { UPGRADES } from './upgrades.js';
import { UPKEEP } from './upkeep.js';

/** In the order of a cluster's life. */
export const CHAPTERS: readonly Chapter[] = [
  ...[BEGINNING, MIGRATION, SETTINGS, PASSWORDS, SECRETS, NODES, DRILLS, FINDINGS],
  ...[LOSSES, LOAD, UPKEEP, BACKUPS, SCHEMA, ROWS, UPGRADES, STANDBY, END],
].flat();

/** The journey's chapters, or only those that are wanted. Throws if it lacks one of these. */
export const chaptersOf = (journey: Journey, wanted?: readonly string[]): Chapter[] => {
  const offered = CHAPTERS.filter(({ isIn }) => isIn?.(journey) ?? true);
  const chapters = offered.filter(({ name }) => !offered.some(({ includes }) => includes?.includes(name)));
  const names = chapters.map(({ name }) => name);
  const unknown = wanted?.filter((name) => !names.includes(name)) ?? [];
  if (unknown.length > 0) throw new Error(`The journey ${journey.name} has no chapter ${unknown.join(', ')}. It has: ${names.join(', ')}.`);
  return chapters.filter(({ name }) => wanted?.includes(name) ?? true);
};
