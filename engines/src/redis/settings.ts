import { X509Certificate } from 'node:crypto';
import { connect } from 'node:tls';
import type { EngineCredentials, EngineNode, ServerIdentity, ServerParameters } from '@holdfast/domain';
import { CERTIFICATE_FILES, tlsTo, writeIdentity } from '../kit/connection-checks.js';
import { ParameterRefused, SettingNotInForce, WrongNodeState } from '../kit/node-errors.js';
import { changeParameters, peoplesParametersOf } from '../kit/own-parameters.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { waitFor } from '@holdfast/infra/waiting';
import { OWN_SOCKET, quoteWord } from './configuration.js';
import { dialectOf } from './dialect.js';
import { LAYOUT, pathOn } from './layout.js';
import type { Server } from './server.js';
import { isConnectionProblem, withSession } from './session.js';
import { BACKLOG, followingFrom, settingsFor } from './spec/tuning.js';
import { requireRoomFor } from './tuning.js';

/** A lower maxclients would lock out replicas and Holdfast. With maxmemory-clients, the server disconnects the largest clients first. */
const CLIENTS_MIN = 100;
const CLIENTS_MEMORY = /^(?:0|[1-9]\d*(?:%|mb?|gb?))$/i;

const refuseLockout = ({ name }: EngineNode, { maxclients, 'maxmemory-clients': clientsMemory }: ServerParameters): void => {
  if (typeof maxclients === 'string' && Number(maxclients) < CLIENTS_MIN) {
    throw new ParameterRefused(name, `maxclients must be at least ${CLIENTS_MIN}: replicas and Holdfast also need connections.`);
  }
  if (typeof clientsMemory === 'string' && !CLIENTS_MEMORY.test(clientsMemory)) throw new ParameterRefused(name, 'maxmemory-clients must be 0 (no limit), a percentage, or in megabytes or gigabytes, such as 64mb.');
};

/** Sets parameters on the running server and in its configuration file. */
export const setParameters = async (node: EngineNode, parameters: ServerParameters, { superuser }: EngineCredentials): Promise<void> => {
  if (Object.keys(parameters).length === 0) return;
  refuseLockout(node, parameters);
  const after = { ...(await peoplesParametersOf(node, LAYOUT.parameters)), ...parameters };
  const tuned = { ...settingsFor(node), ...followingFrom(after) };
  await withSession(node, superuser, (session) =>
    changeParameters(node, parameters, {
      path: LAYOUT.parameters,
      whyClosed: (name, value) => dialectOf(node).parameters.whyClosed(name, value),
      render: (set) => [...Object.entries(followingFrom(Object.fromEntries(set))), ...set].map(([name, value]) => `${name} ${quoteWord(value)}\n`).join(''),
      read: async (name) => {
        const answer = (await session.ask('CONFIG', 'GET', name)) as string[];
        return answer[1] ?? '';
      },
      tell: async (name, value) => {
        // First, so that no key is evicted to make room for a backlog that is about to shrink.
        if (name === 'maxmemory') await session.ask('CONFIG', 'SET', BACKLOG, String(after[BACKLOG] ?? tuned[BACKLOG]));
        await session.ask('CONFIG', 'SET', name, value);
      },
      tuned,
      requireRoomFor: (changed) => requireRoomFor(session, node, changed, after),
      isConnectionProblem,
    }),
  );
};

/** Gives the node the parameters that its upstream has in its file. */
export const adoptParameters = async (node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<void> =>
  setParameters(node, await peoplesParametersOf(upstream, LAYOUT.parameters), credentials);

const TOOL_TIMEOUT_MS = 30_000;
const IN_FORCE_TIMEOUT_MS = 15_000;

/**
 * Writes the certificate files and reloads them over the local socket, which also works after the certificate has expired. A server started
 * without a certificate stays unencrypted: its port cannot serve both kinds of connection, and its clients do not use TLS.
 */
export const certify = async (server: Server, node: EngineNode, identity: ServerIdentity, credentials?: EngineCredentials): Promise<boolean> => {
  const { machine } = node;
  if (credentials !== undefined && node.authority === undefined) return false;
  if (!(await canEncrypt(server, node))) return false;
  await writeIdentity(node, identity);
  if (credentials === undefined || !(await server.isRunning(node))) return true;
  const [own, authority] = [CERTIFICATE_FILES.identity, CERTIFICATE_FILES.authority].map((file) => pathOn(node, file)) as [string, string];
  const { user, password } = credentials.superuser;
  // Each makes the server read all files again. KeyDB takes only one setting in a command.
  const reloads = Object.entries({ 'tls-cert-file': own, 'tls-key-file': own, 'tls-ca-cert-file': authority }).map((setting) => ['CONFIG', 'SET', ...setting]);
  const answer = await machine.exchange(`${LAYOUT.data}/${OWN_SOCKET}`, commands([['AUTH', user, password], ...reloads, ['QUIT']]), TOOL_TIMEOUT_MS);
  const refusal = /^-(.*)$/m.exec(answer)?.[1];
  if (refusal !== undefined) throw new WrongNodeState(node.name, `it rejected its new certificate: ${refusal}`);
  await waitUntilShown({ ...node, authority: identity.authority }, identity);
  return true;
};

const ANNOUNCED = /^cluster-announce-hostname .*$/m;

/** Makes a sharded cluster redirect clients to the node's present public address, if that is not its peers' too. */
export const announceAddress = async (server: Server, node: EngineNode, { superuser }: EngineCredentials): Promise<void> => {
  const { machine } = node;
  const { clients, peers } = machine.addresses;
  const config = clients === peers ? undefined : await readIfThere(machine, LAYOUT.config);
  if (config === undefined) return;
  await machine.writeFile(LAYOUT.config, config.replace(ANNOUNCED, `cluster-announce-hostname ${clients}`), { mode: 0o600 });
  if (await server.isRunning(node)) await withSession(node, superuser, (session) => session.ask('CONFIG', 'SET', 'cluster-announce-hostname', clients));
};

/** Encodes commands as RESP arrays of bulk strings, which can hold any character (https://valkey.io/topics/protocol/). */
export const commands = (all: readonly (readonly string[])[]): string =>
  all.map((words) => `*${words.length}\r\n${words.map((word) => `$${Buffer.byteLength(word)}\r\n${word}\r\n`).join('')}`).join('');

/** Starts a server that always fails: a TLS build reports the missing certificate, any other an unknown setting or connection type. */
const canEncrypt = async (server: Server, node: EngineNode): Promise<boolean> => {
  const argv = [await server.program(node), '--port', '0', '--tls-port', '1', '--tls-cert-file', 'none', '--tls-key-file', 'none', '--tls-ca-cert-file', 'none'] as const;
  const { stdout } = await node.machine.exec({ argv: [...argv], timeoutMs: TOOL_TIMEOUT_MS });
  return /Failed to load certificate/.test(stdout);
};

const waitUntilShown = async (node: EngineNode, { certificate }: ServerIdentity): Promise<void> => {
  const { fingerprint256 } = new X509Certificate(certificate);
  await waitFor(async () => ((await shownBy(node)) === fingerprint256 ? true : undefined), {
    timeoutMs: IN_FORCE_TIMEOUT_MS,
    intervalMs: 50,
    onTimeout: () => new SettingNotInForce(node.name, `it is not serving its new certificate after ${IN_FORCE_TIMEOUT_MS} ms.`),
  });
};

const shownBy = (node: EngineNode): Promise<string | undefined> =>
  new Promise((resolve) => {
    const socket = connect({ port: node.port, timeout: TOOL_TIMEOUT_MS, ...tlsTo(node) }, () => {
      resolve(socket.getPeerX509Certificate()?.fingerprint256);
      socket.destroy();
    });
    // Errors are retried; a lasting one ends in the caller's timeout.
    socket.on('error', () => resolve(undefined)).on('timeout', () => socket.destroy(new Error('It is not responding.')));
  });
