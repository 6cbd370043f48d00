// Three nodes with TLS and users, as a person would script them. Settings and Java's flags are those of Holdfast's local nodes.
import { execFileSync, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { chmodSync, chownSync, copyFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Client } from '@opensearch-project/opensearch';
import { sameAddresses, type PeerNode } from '@holdfast/domain';
import { findSoftware } from '@holdfast/engines/programs';
import { heapArguments, LOGGING, memberSettings, renderSettings, serverArguments } from '../../../engines/src/opensearch/configuration.js';
import { LAYOUT } from '../../../engines/src/opensearch/layout.js';
import { hashOf, ROLES, securityFiles } from '../../../engines/src/opensearch/security-files.js';

const HOSTS = ['127.203.9.1', '127.203.9.2', '127.203.9.3'];
const FLAGS = ['-XX:-UsePerfData', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-XX:ReservedCodeCacheSize=128m', ...heapArguments(384)];
/** The server refuses to run as root. */
const OWNER = process.getuid?.() === 0 ? { uid: 65534, gid: 65534 } : undefined;

const certificate = (cwd: string, options: string): unknown =>
  execFileSync('openssl', `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes ${options}`.split(' '), { cwd, stdio: 'pipe' });

const configure = (node: PeerNode, members: readonly PeerNode[], security: Record<string, string>): void => {
  const { dataDirectory: root, address } = node.machine;
  for (const path of [LAYOUT.tls, LAYOUT.security, LAYOUT.temporary]) mkdirSync(join(root, path), { recursive: true });
  certificate(
    root,
    `-CA ../ca.pem -CAkey ../ca.key -keyout ${LAYOUT.identity} -out ${LAYOUT.identity} -subj /CN=${address} -addext subjectAltName=IP:${address}`,
  );
  for (const path of [LAYOUT.authority, LAYOUT.adminAuthority]) copyFileSync(join(root, '../ca.pem'), join(root, path));
  for (const [name, text] of Object.entries(security)) writeFileSync(join(root, LAYOUT.security, name), text);
  writeFileSync(join(root, LAYOUT.settings), renderSettings(memberSettings(node, { identity: 'by-hand', members }, 'CN=admin', true)));
  writeFileSync(join(root, LAYOUT.logging), LOGGING);
  writeFileSync(join(root, LAYOUT.seeds), HOSTS.join('\n'));
  if (OWNER) for (const path of ['.', ...readdirSync(root, { recursive: true, encoding: 'utf8' })]) chownSync(join(root, path), OWNER.uid, OWNER.gid);
};

export const deployByHand = async (folder: string, toolsDirectory: string): Promise<{ stop(): Promise<void> }> => {
  const [java, home] = await Promise.all([findSoftware('java', 'any', toolsDirectory), findSoftware('opensearch', '2', toolsDirectory)]);
  const password = randomUUID();
  mkdirSync(folder, { recursive: true });
  chmodSync(folder, 0o755);
  certificate(folder, '-keyout ca.key -out ca.pem -subj /CN=ca');
  const nodes = HOSTS.map(
    (address) => ({ name: address, port: 9200, machine: { address, addresses: sameAddresses(address), dataDirectory: join(folder, address) } }) as PeerNode,
  );
  const security = await securityFiles({ user: 'holdfast', password });
  for (const node of nodes) configure(node, nodes, security);
  const servers = nodes.map(({ machine: { dataDirectory: cwd } }) =>
    spawn(`${java.binDirectory}/java`, [...FLAGS, ...serverArguments(home.binDirectory, cwd)], { cwd, stdio: 'ignore', ...OWNER }),
  );
  const stop = async (): Promise<void> => void (await Promise.all(servers.filter((server) => server.kill()).map((server) => once(server, 'exit'))));
  const ssl = { ca: readFileSync(join(folder, 'ca.pem')) };
  const clients = HOSTS.map((host) => new Client({ node: `https://${host}:9200`, auth: { username: 'holdfast', password }, ssl, maxRetries: 0 }));
  try {
    for (const client of clients) await awaitLogin(client);
    for (const [username, role] of Object.entries({ app: ROLES.application, admin: ROLES.administrator })) {
      await clients[0]?.security.createUser({ username, body: { hash: await hashOf(randomUUID()), opendistro_security_roles: [role] } });
    }
    await clients[0]?.cluster.health({ wait_for_status: 'green', wait_for_nodes: String(HOSTS.length) });
    return { stop };
  } catch (error) {
    await stop();
    throw error;
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
};

const awaitLogin = async (client: Client): Promise<void> => {
  for (const deadline = Date.now() + 180_000; ; await delay(250)) {
    try {
      await client.info();
      return;
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
};
