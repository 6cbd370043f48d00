// The tables and sequences in which extensions keep users' data, such as pg_cron's jobs. Replication leaves them out.
import { z } from 'zod';
import type { Link } from '../migration/links.js';

/** Of a row of pg_class. */
export const IS_OF_USER = 'not (select rolsuper from pg_roles r where r.oid = relowner)';

/** Each after those that it refers to. */
const ORDER = `(with recursive referred(relation) as (
    select c.oid union select confrelid from referred join pg_constraint on conrelid = relation and contype = 'f')
  select count(*) from referred)`;

const KEPT = `
  select c.oid::regclass::text as name, relkind = 'S' as "isSequence", extname as extension, extversion as version,
    format('%s %s %s', case when relkind <> 'p' then 'only' end, c.oid::regclass, condition) as "rowSource",
    ${IS_OF_USER} as "isOfUser",
    array(select quote_ident(attname) from pg_attribute where attrelid = id and attnum > 0 and not attisdropped and attgenerated = '') as columns,
    array(select confrelid::regclass::text from pg_constraint where conrelid = id and contype = 'f') as "refersTo"
  from pg_extension, unnest(extconfig, extcondition) as kept(id, condition), pg_class c
  where c.oid = id and extname <> 'timescaledb' order by ${ORDER}`;

const SHAPE = {
  name: z.string(),
  isSequence: z.boolean(),
  /** What follows FROM to name its own kept rows, without those of tables that inherit from it. */
  rowSource: z.string(),
  extension: z.string(),
  version: z.string(),
  /**
   * An extension whose script runs with its creator's rights, such as pg_partman 5, leaves its tables to a user.
   * Even planning a query of such a table can call that user's functions, so the superuser never reads it.
   */
  isOfUser: z.boolean(),
  columns: z.array(z.string()),
  refersTo: z.array(z.string()),
};
export type Kept = z.infer<z.ZodObject<typeof SHAPE>>;

export const extensionTables = (link: Link): Promise<Kept[]> => link.rows(KEPT, SHAPE);

/** pg_cron's log has no bound, and each side writes its own. */
export const NOT_CARRIED = ['cron.job_run_details', 'cron.runid_seq'];
