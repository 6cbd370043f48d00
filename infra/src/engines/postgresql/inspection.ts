import { copyForInspection, inspectorsOf, serveInspection } from '../../engine-support/inspection.js';
import { COPY_TIMEOUT_MS, INSPECTED_DATA, INSPECTION } from '../../engine-support/kept-data.js';
import { CLIENT_LOGINS, type Inspection } from '@holdfast/domain';
import { LAYOUT, pathOn } from './layout.js';
import { isInRecovery, type Server } from './server.js';
import { quoteIdentifier, quoteLiteral, withSession } from './sql.js';
import { clientUserOf, scramVerifier, userOf } from './users.js';

const HBA = `${INSPECTION}/pg_hba.conf`;
/** Given as arguments, which override the node's configuration and what ALTER SYSTEM left in the copy. */
const ISOLATED = ['primary_conninfo=', 'primary_slot_name=', 'restore_command=', 'synchronous_standby_names=', 'archive_mode=off', 'shared_buffers=32MB'];

/** For data from before the first rotation of credentials. One line, as single-user mode reads it. */
const createAlternate = ({ user, account }: { readonly user: string; readonly account: string }): string =>
  `do $$ begin create role ${quoteIdentifier(user)} in role ${quoteIdentifier(account)}; alter role ${quoteIdentifier(user)} set role = ${quoteLiteral(account)}; exception when duplicate_object or undefined_object then null; end $$\n`;

/** Runs the copy as a standby without an upstream: unlike `default_transaction_read_only`, no session can turn that off. */
export const startInspection = async (server: Server, inspection: Inspection): Promise<object> => {
  const { node, port, credentials, signal } = inspection;
  const { machine } = node;
  await copyForInspection(inspection, LAYOUT.data);
  for (const file of ['postmaster.pid', 'standby.signal']) await machine.removePath(`${INSPECTED_DATA}/${file}`);
  const alternates = CLIENT_LOGINS.flatMap((login) => {
    const [account, client] = [userOf(credentials, login), clientUserOf(credentials, login)];
    return account && client && account.user !== client.user ? [{ ...client, account: account.user }] : [];
  });
  const logins = [...inspectorsOf(inspection), ...alternates];
  const users = logins.map(({ user }) => quoteIdentifier(user)).join(',');
  const rules = server.clientNetworks(node).map((network) => `${node.onlyEncrypted === true && !network.startsWith('127.') ? 'hostssl' : 'host'} all ${users} ${network} scram-sha-256\n`);
  await machine.writeFile(HBA, rules.join(''), { mode: 0o600 });

  const postgres = await server.program(node, 'postgres');
  const options = (...more: string[]): string[] => [
    ...['-D', pathOn(node, INSPECTED_DATA)],
    ...[`config_file=${pathOn(node, LAYOUT.config)}`, `hba_file=${pathOn(node, HBA)}`, ...ISOLATED, ...more].flatMap((setting) => ['-c', setting]),
  ];
  // Single-user mode recovers from a crash and sets the passwords while no client can connect. A role may be younger than the data.
  await machine.run({
    argv: [postgres, '--single', ...options('exit_on_error=on', 'search_path=pg_catalog,pg_temp', 'default_transaction_read_only=off', 'log_statement=none', 'log_min_duration_statement=-1', 'log_min_error_statement=panic'), 'template1'],
    stdin: alternates.map(createAlternate).join('') + logins.map(({ user, password }) => `update pg_catalog.pg_authid set rolpassword = ${quoteLiteral(scramVerifier(password))}, rolvaliduntil = null, rolcanlogin = true where rolname = ${quoteLiteral(user)}\n`).join(''),
    timeoutMs: COPY_TIMEOUT_MS,
    signal,
  });
  await machine.writeFile(`${INSPECTED_DATA}/standby.signal`, '');
  const argv = [postgres, ...options(`listen_addresses=${machine.address}`, `port=${port}`, 'wal_retrieve_retry_interval=1h')] as const;
  await serveInspection(inspection, { argv, stopSignal: 'SIGINT' }, () => withSession({ ...node, port }, credentials.superuser, isInRecovery));
  return {};
};
