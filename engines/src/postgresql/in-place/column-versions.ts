/**
 * Recent minor versions give each column a version, `pg_attver`, and stamp composite values with it. pg_upgrade fails on it if the new build is from
 * before that change. The versions can be left behind unless such values are stored: a later minor version would refuse to read those.
 */
import type { InPlaceJob } from '@holdfast/domain';
import { readScript, withArguments } from '@holdfast/infra/scripts';
import { newNode, UpgradeRefused } from '../../kit/in-place.js';
import { WITHOUT_COLUMN_VERSIONS } from '../migration/transfer.js';
import { TOOL_TIMEOUT_MS, type Server } from '../server.js';
import { inEachDatabase } from '../sql.js';
import { WORK } from './work-folder.js';

/** A parameter that came with the versions. */
const PARAMETER = 'composite_type_mismatch';
const COLUMNS_MAX = 20;
const PROBLEM = 'the new build lacks column versions (pg_attver), without which these composite values would become unreadable:';

const STAMPED_COLUMNS = `
  with recursive holders(part, whole) as materialized (
    select typelem, oid from pg_type union all select typbasetype, oid from pg_type
    union all select rngsubtype, rngtypid from pg_range union all select rngtypid, rngmultitypid from pg_range
    union all select atttypid, reltype from pg_attribute join pg_class c on c.oid = attrelid where reltype <> 0
  ), stamped(id) as (
    select reltype from pg_attribute join pg_class c on c.oid = attrelid where reltype >= 16384 and attoptions::text ~ 'pg_attver='
    union select whole from holders join stamped on id = part
  )
  select format('%I.%s.%I', current_database(), c.oid::regclass, attname) as name
  from pg_attribute join pg_class c on c.oid = attrelid join stamped on id = atttypid where relkind in ('r', 'm', 'i') order by 1 limit ${COLUMNS_MAX}`;

const DUMP = withArguments(readScript(import.meta.url, 'scripts/dump.sh'), [WITHOUT_COLUMN_VERSIONS, PROBLEM]);

/** After `setUp`. Does nothing if the new build keeps the versions. */
export const leaveColumnVersions = async (server: Server, job: InPlaceJob): Promise<void> => {
  const [node, { machine }] = [newNode(job), job.node];
  const argv = [await server.program(node, 'postgres'), '-C', PARAMETER, '-D', `${WORK}/empty`] as const;
  if ((await machine.exec({ argv, timeoutMs: TOOL_TIMEOUT_MS })).exitCode === 0) return;
  await inEachDatabase(node, job.credentials.superuser, async (session) => {
    const columns = (await session.query<{ name: string }>(STAMPED_COLUMNS)).map(({ name }) => name);
    if (columns.length > 0) throw new UpgradeRefused(node.name, `${PROBLEM} ${columns.join(', ')}. Install the newest minor version of PostgreSQL ${job.to}.`);
  });
  const program = `${WORK}/new/pg_dump`;
  await machine.run({ argv: ['mv', program, `${program}.plain`], timeoutMs: TOOL_TIMEOUT_MS });
  await machine.writeFile(`${program}.sql`, STAMPED_COLUMNS);
  await machine.writeFile(program, DUMP, { mode: 0o700 });
};
