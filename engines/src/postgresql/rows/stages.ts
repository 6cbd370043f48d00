// The schemas that hold the differing rows.
import { createHash } from 'node:crypto';
import { type RowsJob, RowsRefused } from '@holdfast/domain';
import type { TableShape } from '../../kit/rows/dialect.js';
import { comparisonLost } from '../../kit/rows/stage.js';
import { quoteIdentifier, quoteLiteral, type Session } from '../sql.js';

/** Each owner has a schema of its own, so that it can dump its rows, and no other user can put a view in their place. */
export const schemaOf = ({ id }: RowsJob, { owner }: TableShape): string =>
  `holdfast_rows_${id}_${createHash('sha256').update(owner).digest('hex').slice(0, 6)}`;

/** A statement that takes back all grants to others. @param objects a query for `object`, as REVOKE names it, `acl` and `owner` */
const revokingOn = (objects: string): string => {
  const body = `declare command text; begin
    for command in select distinct format('revoke all on %s from %s cascade', object, case when grantee = 0 then 'public' else grantee::regrole::text end)
      from (${objects}) as objects, aclexplode(acl) where grantee <> owner
    loop execute command; end loop; end`;
  return `do ${quoteLiteral(body)}`;
};

/** Takes back what default privileges have granted on a new table and its own sequences. */
export const revoking = (quoted: string): string => {
  const table = `${quoteLiteral(quoted)}::regclass`;
  return revokingOn(`select oid::regclass as object, relacl as acl, relowner as owner from pg_class where oid = ${table} or relkind = 'S' and oid in (
    select objid from pg_depend where classid = 'pg_class'::regclass and refclassid = 'pg_class'::regclass and refobjid = ${table})`);
};

/** Throws RowsRefused unless the schema is that of the table's owner: any user who may create schemas can take its name first. */
export const requireSchema = async (superuser: Session, job: RowsJob, table: TableShape, stage?: 'new'): Promise<void> => {
  const schema = schemaOf(job, table);
  const found = `select 'schema ' || nspname as object, nspacl as acl, nspowner as owner from pg_namespace where nspname = '${schema}'`;
  if (stage === 'new') await superuser.query(`create schema if not exists ${schema} authorization ${quoteIdentifier(table.owner)}; ${revokingOn(found)}`);
  if ((await superuser.query(`${found} and pg_get_userbyid(nspowner) = $1`, [table.owner])).length > 0) return;
  if (stage !== 'new') throw comparisonLost(table);
  throw new RowsRefused(
    'cannot-compare-rows',
    `Another user has made the schema ${schema}, which is for rows of ${table.name}. Find out who, and compare again.`,
  );
};

export const dropSchemas = async (superuser: Session): Promise<void> => {
  const schemas = await superuser.query<{ name: string }>(
    `select nspname as name from pg_namespace where nspname ~ '^holdfast_rows_[0-9a-f]{12}_[0-9a-f]{6}$'`,
  );
  for (const { name } of schemas) await superuser.query(`drop schema if exists ${name} cascade`);
};
