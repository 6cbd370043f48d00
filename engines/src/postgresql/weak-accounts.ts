// Asks a server which accounts need no password or no TLS, and which are superusers.
import type { WeakAccounts } from '@holdfast/domain';
import { oneRow, type Session } from './sql.js';

/** A rule's `all` stands for every account. Rules for the socket, loopback and the node itself reach no network. */
const WEAK = `
  with rules as (
    select type, auth_method, address, unnest(user_name) as name from pg_catalog.pg_hba_file_rules where auth_method <> 'reject')
  select array(select distinct name from rules where auth_method = 'trust' limit 1000) as passwordless,
    array(select rolname::text from pg_catalog.pg_roles where rolsuper and rolname <> current_user limit 1000) as superusers,
    array(select distinct name from rules where type in ('host', 'hostnossl', 'hostnogssenc') and address !~ '^(127\\.|::1$|samehost$)' limit 1000) as plaintext`;

export const readWeakAccounts = (session: Session): Promise<WeakAccounts> => oneRow<WeakAccounts & Record<string, unknown>>(session, WEAK);
