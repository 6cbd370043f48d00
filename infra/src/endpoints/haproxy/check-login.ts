import { logsIn, type Machine, type MemberCheck, type SqlCheck } from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';

const SCRIPT_FILE = 'ask-member.lua';
const SCRIPT = readScript(import.meta.url, SCRIPT_FILE);
/** As in the script. */
const PASSWORD_FILE = 'check-password';
const RELAY_SOCKET = 'start-tls.sock';
export const CANNOT_ASK = 'holdfast-cannot-ask';
export const LOGIN_FILES = [SCRIPT_FILE, PASSWORD_FILE, RELAY_SOCKET];

/** Each check holds a connection to the admin socket, for some seconds if its server hangs. Those do not count towards the clients' limit. */
const ADMIN_CONNECTIONS_MAX = 300;

export const provesPassword = (check: MemberCheck | undefined): check is SqlCheck => logsIn(check) && check.provesPassword === true;

/** Lines of the section `global`. */
export const loginGlobals = (check: MemberCheck | undefined): string =>
  provesPassword(check) ? `  stats maxconn ${ADMIN_CONNECTIONS_MAX}\n  lua-load ${SCRIPT_FILE}\n` : '';

/** Rules that have the script log in to the checked server. Its answer is the server's. */
export const askByScript = (check: SqlCheck, adminSocket: string): string => {
  const [method, database] = 'database' in check ? ['scram-sha-256', check.database] : [check.plugin, '-'];
  const words = ['ask-member', '%[be_name]', '%[srv_name]', method, check.account, database, Buffer.from(check.question).toString('base64')];
  return `  tcp-check connect addr unix@${adminSocket}\n  tcp-check send-lf "${words.join(' ')}\\n"\n`;
};

/** The section through which the script begins TLS with a MySQL server. */
export const tlsRelay = (check: MemberCheck | undefined): string =>
  provesPassword(check) && 'plugin' in check && check.plugin === 'caching_sha2_password'
    ? `
listen start_tls
  bind unix@${RELAY_SOCKET} mode 600
  no log
  retries 0
  timeout client 3s
  timeout server 3s
  tcp-request inspect-delay 1s
  tcp-request content lua.request_tls if { req.len gt 0 }
  tcp-request content set-dst var(txn.host)
  tcp-request content set-dst-port var(txn.port)
  tcp-response inspect-delay 1s
  tcp-response content lua.drop_greeting if { res.len gt 4 }
  server member 0.0.0.0:0
`
    : '';

/** A running HAProxy reads the passwords again when a server refuses one. */
export const writeLoginFiles = async (machine: Machine, check: MemberCheck | undefined): Promise<void> => {
  if (!provesPassword(check)) return;
  const lines = [check.password ?? '', ...(check.otherPassword === undefined ? [] : [check.otherPassword])];
  await Promise.all([machine.writeFile(SCRIPT_FILE, SCRIPT), machine.writeFile(PASSWORD_FILE, `${lines.join('\n')}\n`, { mode: 0o600 })]);
};
