// The tables and sequences in which extensions keep users' data, such as pg_cron's jobs. Replication leaves them out.
import { z } from 'zod';
import type { ExtensionVersions } from '@holdfast/domain';
import type { Link } from '../migration/links.js';
import { type Pair, withPair } from '../migration/replication.js';
import { quoteLiteral } from '../sql.js';

/**
 * An extension whose script runs with its creator's rights, such as pg_partman 5, leaves its tables to a user.
 * Even planning a query of such a table can call that user's functions, so the superuser never reads it.
 */
const KEPT = `
  select c.oid::regclass::text as name, relkind = 'S' as "isSequence", condition, extname as extension, extversion as version,
    not (select rolsuper from pg_roles r where r.oid = relowner) as "isOfUser"
  from pg_extension, unnest(extconfig, extcondition) as kept(id, condition), pg_class c where c.oid = id`;

const SHAPE = { name: z.string(), isSequence: z.boolean(), condition: z.string(), extension: z.string(), version: z.string(), isOfUser: z.boolean() };
type Kept = z.infer<z.ZodObject<typeof SHAPE>>;

export const extensionData = (link: Link): Promise<Kept[]> => link.rows(`${KEPT} and extname <> 'timescaledb'`, SHAPE);

/** pg_cron's log has no bound, and each side writes its own. */
const LOGS = ['cron.job_run_details', 'cron.runid_seq'];

export const carryExtensionData = async (pair: Pair): Promise<void> => {
  const [wanted, present] = await Promise.all([extensionData(pair.writer), extensionData(pair.reader)]);
  const carry = async (unprivileged: Pair): Promise<void> => {
    for (const here of wanted) {
      const there = present.find(({ name }) => name === here.name);
      if (!there || LOGS.includes(here.name)) continue;
      await carryRows((here.isOfUser ? unprivileged : pair).writer, here, (there.isOfUser ? unprivileged : pair).reader, there);
    }
  };
  // Writes may be paused, so no further connections are opened without need.
  if (![...wanted, ...present].some(({ isOfUser }) => isOfUser)) return carry(pair);
  return withPair(pair.job, pair.database, pair.writer.side, carry, { isUnprivileged: true });
};

const carryRows = async (writer: Link, { name, isSequence, condition }: Kept, reader: Link, there: Kept): Promise<void> => {
  const select = (where: string): string => `select coalesce(json_agg(each), '[]') from (select * from ${name} ${where}) as each`;
  const [[rows = '[]'], [copied]] = await Promise.all([writer.texts(select(condition)), reader.texts(select(there.condition))]);
  if (rows === copied) return;
  await reader.run(
    isSequence
      ? `select setval(${quoteLiteral(name)}, last_value, is_called) from json_to_recordset(${quoteLiteral(rows)}) as s(last_value int8, is_called bool)`
      : `delete from ${name} ${there.condition};
         insert into ${name} select * from json_populate_recordset(null::${name}, ${quoteLiteral(rows)}) on conflict do nothing`,
  );
};

/**
 * Names the extensions of a database that keep rows, and would get another major version. Only their update scripts could convert the rows.
 * A user's table counts until a vacuum has removed its last row.
 */
export const unconvertedExtensions = async (source: Link, newVersions: ExtensionVersions): Promise<string[]> => {
  const found = new Set<string>();
  for (const { extension, version, name, condition, isOfUser } of await source.rows(`${KEPT} and relkind <> 'S'`, SHAPE)) {
    const next = newVersions[extension] ?? version;
    if (next.split('.')[0] === version.split('.')[0]) continue;
    const rows = isOfUser ? `where pg_relation_size(${quoteLiteral(name)}) > 0` : `from (select from ${name} ${condition}) as kept limit 1`;
    if ((await source.texts(`select 1 ${rows}`)).length > 0) found.add(`${extension} ${version} (${next})`);
  }
  return [...found];
};
