import { X509Certificate } from 'node:crypto';
import { escape } from 'mysql2';
import type { EngineCredentials, EngineNode, ServerIdentity } from '@holdfast/domain';
import { CERTIFICATE_FILES, isOnLoopback } from '../../engine-support/certificate-checks.js';
import { SettingNotInForce } from '../../engine-support/node-errors.js';
import { waitFor } from '../../engine-support/waiting.js';
import type { Dialect } from './dialect.js';
import { LAYOUT, pathOn, roleOf } from './layout.js';
import type { Server } from './server.js';
import { type Session, withSession } from './session.js';

const TOOL_TIMEOUT_MS = 30_000;
const IN_FORCE_TIMEOUT_MS = 15_000;

/**
 * The files, then the server is told over the socket of its own machine: nobody else trusts one whose certificate has expired. A MariaDB server
 * that was started without a certificate takes one only when it is started again: a replica is, and a primary gets its own once it is a replica.
 */
export const certify = async (server: Server, node: EngineNode, identity: ServerIdentity, credentials?: EngineCredentials): Promise<boolean> => {
  const certified = await writeIdentity(node, identity);
  const role = await roleOf(node);
  if (credentials === undefined || role === undefined) return true;
  await server.saveRole(certified, role);
  if (!(await server.isRunning(node))) return true;
  const { dialect } = server;
  if (!(await dialect.takesCertificate(async (sql) => askOnMachine(server, node, credentials, sql)))) {
    if (role.role !== 'replica') return false;
    await server.stopCleanly(node, credentials, TOOL_TIMEOUT_MS);
    await server.start(certified, credentials);
  }
  await reloadCertificate(server, certified, identity, credentials);
  if (role.role === 'primary') await withSession(dialect, certified, credentials.superuser, (session) => refuseClear(session, certified, credentials));
  return true;
};

/** Writes key and certificates to the machine. Returns the node as it is once its server uses them. */
export const writeIdentity = async (node: EngineNode, { key, certificate, authority, onlyEncrypted }: ServerIdentity): Promise<EngineNode> => {
  await node.machine.writeFile(CERTIFICATE_FILES.authority, authority);
  await node.machine.writeFile(CERTIFICATE_FILES.identity, key + certificate, { mode: 0o600 });
  return { ...node, authority, onlyEncrypted };
};

/** Has the running server read those files, and waits until it shows the certificate. */
export const reloadCertificate = async (server: Server, node: EngineNode, identity: ServerIdentity, credentials: EngineCredentials): Promise<void> => {
  await askOnMachine(server, node, credentials, server.dialect.reloadCertificate(pathOn(node, CERTIFICATE_FILES.identity), pathOn(node, CERTIFICATE_FILES.authority)));
  await waitUntilShown(server.dialect, node, identity, credentials);
};

const askOnMachine = async (server: Server, node: EngineNode, { superuser: login }: EngineCredentials, sql: string): Promise<string> => {
  const program = await server.program(node, server.dialect.clientProgram);
  // The path is relative to the machine's folder, where commands run: a whole one may have 107 bytes.
  const argv = [program, '--no-defaults', '--protocol=socket', `--socket=${LAYOUT.data}/server.sock`, `--user=${login.user}`, '--batch', '--skip-column-names'] as const;
  return (await node.machine.run({ argv, env: { MYSQL_PWD: login.password }, stdin: sql, timeoutMs: TOOL_TIMEOUT_MS })).stdout.trim();
};

/** Sessions of their own, since each goes on with what it began with. */
const waitUntilShown = async (dialect: Dialect, node: EngineNode, { certificate }: ServerIdentity, { superuser }: EngineCredentials): Promise<void> => {
  const until = Date.parse(new X509Certificate(certificate).validTo);
  const isShown = (session: Session): Promise<boolean> => session.query("SHOW STATUS LIKE 'Ssl_server_not_after'").then(([row]) => Date.parse(row?.['Value'] ?? '') === until);
  await waitFor(async () => ((await withSession(dialect, node, superuser, isShown)) ? true : undefined), {
    timeoutMs: IN_FORCE_TIMEOUT_MS,
    intervalMs: 50,
    onTimeout: () => new SettingNotInForce(node.name, `it does not show its new certificate after ${IN_FORCE_TIMEOUT_MS} ms.`),
  });
};

/** Lets the application and the administrator in only over encrypted connections; on a computer's own addresses, also in clear. */
export const refuseClear = async (session: Session, node: EngineNode, { application, administrator }: EngineCredentials): Promise<void> => {
  if (node.onlyEncrypted !== true || isOnLoopback(node)) return;
  for (const user of [application.user, ...(administrator === undefined ? [] : [administrator.username])]) await session.query(`ALTER USER IF EXISTS ${escape(user)}@'%' REQUIRE SSL`);
};
