// A live upgrade creates each extension in its new version, and copies its rows. Only the extension's update scripts could convert them.
import { z } from 'zod';
import type { ExtensionVersions } from '@holdfast/domain';
import type { Link } from '../migration/links.js';

const TABLES = `
  select extname as extension, extversion as version, format('%s %s', c.oid::regclass, condition) as rows
  from pg_extension, unnest(extconfig, extcondition) as kept(id, condition), pg_class c where c.oid = id and relkind <> 'S'`;

/** Names the extensions of a database that keep rows, and would get another major version. */
export const unconvertedExtensions = async (source: Link, newVersions: ExtensionVersions): Promise<string[]> => {
  const found = new Set<string>();
  for (const { extension, version, rows } of await source.rows(TABLES, { extension: z.string(), version: z.string(), rows: z.string() })) {
    const next = newVersions[extension] ?? version;
    if (next.split('.')[0] === version.split('.')[0]) continue;
    if ((await source.texts(`select 1 from (select from ${rows}) as kept limit 1`)).length > 0) found.add(`${extension} ${version} (${next})`);
  }
  return [...found];
};
