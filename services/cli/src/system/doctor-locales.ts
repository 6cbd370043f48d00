import { messageOf } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { HoldfastApi } from '../client/holdfast-api.js';
import type { Finding } from './finding.js';

const NAMES_SHOWN = 10;
const WAY_OUT =
  "A database's LC_CTYPE cannot change. As admin: CREATE DATABASE new OWNER app TEMPLATE template0 LC_CTYPE 'C.UTF-8', then dump and restore into it. " +
  'See docs/reference/engines/postgresql.md#locale-and-encoding';

/** Names the databases in which text search ignores every letter outside ASCII. A cluster that is not healthy has a finding of its own, and is not asked. */
export const checkLocales = async (
  api: HoldfastApi,
  { name, engine, status, health }: { readonly name: string; readonly engine: string; readonly status: string; readonly health?: string },
): Promise<Finding[]> => {
  if (!traitsOf(engine).hasLocales || status !== 'running' || health !== 'healthy') return [];
  const what = `locales of ${name}`;
  try {
    const { items } = await api.GET('/v1/clusters/{cluster}/locales', { params: { path: { cluster: name } } });
    const names = items.filter(({ asciiOnly }) => asciiOnly).map(({ database }) => database);
    if (names.length === 0) return [];
    const listed = names.slice(0, NAMES_SHOWN).join(', ') + (names.length > NAMES_SHOWN ? ` and ${names.length - NAMES_SHOWN} more` : '');
    return [{ what, verdict: 'note', found: `LC_CTYPE is C in ${listed}: pg_trgm and full-text search mistreat characters outside ASCII`, advice: WAY_OUT }];
  } catch (problem) {
    return [{ what, verdict: 'note', found: `not checked: ${messageOf(problem)}`, advice: `See: ./holdfast clusters show ${name}` }];
  }
};
