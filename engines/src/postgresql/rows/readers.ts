// The logins that read tables on a copy: one for each owner, with no other rights. Checks of domains and expressions of indexes run in their sessions.
import { createHash, randomBytes } from 'node:crypto';
import { type Machine, type PasswordLogin, type PastCopy, type RowsJob, RowsRefused } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { folderOf } from '../../kit/rows/compare.js';
import type { TableShape } from '../../kit/rows/dialect.js';
import { oneRow, quoteLiteral, withSession } from '../sql.js';
import { scramVerifier } from '../users.js';

const PASSWORD_FILE = 'readers-password';

/** New at each start, so that no user can have taken a name. */
const groupOf = (password: string): string => `holdfast_reader_${createHash('sha256').update(password).digest('hex').slice(0, 12)}`;

/** Returns the role that all readers belong to, and the statement that creates them: one line, for single-user mode. */
export const prepareReaders = async (machine: Machine, folder: string): Promise<{ group: string; creation: string }> => {
  const password = randomBytes(24).toString('hex');
  await machine.writeFile(`${folder}/${PASSWORD_FILE}`, password, { mode: 0o600 });
  const group = groupOf(password);
  const body = `declare found record; begin create role ${group};
    for found in select oid, rolname from pg_roles where not rolsuper and rolname !~ '^pg_'
      and oid in (select refobjid from pg_shdepend where classid = 'pg_class'::regclass and deptype = 'o')
    loop execute format('create role ${group}_%s login password %L in role ${group}, %I', found.oid, ${quoteLiteral(scramVerifier(password))}, found.rolname); end loop;
    for found in select datname from pg_database where datallowconn and datconnlimit <> -2 and not datistemplate and not has_database_privilege('public', oid, 'connect')
    loop execute format('grant connect on database %I to ${group}', found.datname); end loop; end`;
  return { group, creation: `do ${quoteLiteral(body.replace(/\n */g, ' '))}\n` };
};

export const readerLogin = async ({ credentials }: RowsJob, copy: PastCopy, { owner }: TableShape): Promise<PasswordLogin> => {
  const password = await readIfThere(copy.server.machine, `${folderOf(copy)}/${PASSWORD_FILE}`);
  if (password === undefined)
    throw new RowsRefused('no-inspection', 'The read-only copy has no logins for comparisons. End the inspection, and start it again.');
  const { id } = await withSession(copy.server, credentials.superuser, (session) =>
    oneRow<{ id: string }>(session, 'select oid::text as id from pg_roles where rolname = $1', [owner]),
  );
  return { user: `${groupOf(password)}_${id}`, password };
};
