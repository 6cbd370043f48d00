// One server's process: format, start, stop and certificate.
import { setTimeout as sleep } from 'node:timers/promises';
import {
  CommandFailed,
  type Command,
  type EngineCredentials,
  type EngineNode,
  type PeerNode,
  type Peers,
  type PeerStart,
  type PeerWait,
  type ServerIdentity,
} from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { CERTIFICATE_FILES, ServerNotProven } from '../kit/connection-checks.js';
import { javaOf } from '../kit/java.js';
import { EngineNodeError, LOG_TAIL_LINES, StopTimedOut, unlessSilent, WrongNodeState } from '../kit/node-errors.js';
import { roundAtStart } from '../kit/password-rounds.js';
import { restartForChange } from '../kit/restart-for-change.js';
import {
  clientSettings,
  LOGGING,
  networkSettings,
  PRIVATE,
  quorumAddressOf,
  RELEASE,
  renderProperties,
  renderServerFile,
  serverSettings,
  updateServerFile,
} from './configuration.js';
import { clusterIdOf, controllerOf, directoryIdOf, everyMember, LAYOUT, pathOn, SERVICE, votersFor } from './layout.js';
import { plainLoginsOf } from './plain-logins.js';
import { alterSettings, BROKER } from './settings.js';
import { listenersAt } from './spec/ports.js';
import { heapFor } from './spec/tuning.js';
import { ownIdOf, quorumOf } from './view.js';
import { withSession } from './wire/session.js';

const TOOL_MS = 300_000;
/** Longer than an election. */
const NO_QUORUM_MS = 12_000;
const FLUSH_MS = 60 * 60_000;
const FORCED_STOP_MS = 20_000;

type Host = Pick<EngineNode, 'machine' | 'engineVersion' | 'memoryBytes'>;

export const jarsOf = async ({ machine, engineVersion }: Host): Promise<string> => `${(await machine.ensureSoftware(SERVICE, engineVersion)).binDirectory}/lib`;

/** Installs what is missing, and returns the command up to the main class. */
export const javaCommand = async (node: Host, use: 'flags' | 'toolFlags'): Promise<Command['argv']> => {
  const jars = await jarsOf(node);
  const java = await javaOf(node);
  return [java.program, ...java[use], `-Dlog4j2.configurationFile=${pathOn(node, LAYOUT.logging)}`, '-cp', `${jars}/*`];
};

const releaseOf = async (node: Host): Promise<string> => {
  const { stdout } = await node.machine.run({ argv: ['ls', `${await jarsOf(node)}/`], timeoutMs: TOOL_MS });
  return /^kafka-clients-(.+)\.jar$/m.exec(stdout)?.[1] ?? node.engineVersion;
};

export const formatCommand = async (node: PeerNode, peers: Peers, settings: string, isFounder: boolean): Promise<Command['argv']> => {
  const all = everyMember(peers);
  const voters = isFounder ? all.slice(0, votersFor(all.length)) : [];
  const named = voters.map((voter) => `${voter.number}@${quorumAddressOf(voter)}:${directoryIdOf(peers, voter)}`).join(',');
  const quorum = voters.some(({ number }) => number === node.number) ? ['--initial-controllers', named] : ['--no-initial-controllers'];
  return [...(await javaCommand(node, 'toolFlags')), '-Xmx128m', 'kafka.tools.StorageTool', 'format', '-t', clusterIdOf(peers), '-c', settings, ...quorum];
};

export const isFormatted = ({ machine }: PeerNode): Promise<boolean> => machine.fileExists(`${LAYOUT.data}/meta.properties`);

const formatOnce = async (node: PeerNode, peers: Peers, why: PeerStart, { signal }: PeerWait): Promise<void> => {
  const { machine } = node;
  if (await machine.fileExists(LAYOUT.unfinished)) await machine.removePath(LAYOUT.data);
  if (await isFormatted(node)) return;
  if (why === 'restart') throw new WrongNodeState(node.name, `${pathOn(node, LAYOUT.data)} has lost Kafka's files. Mount its disk again, or replace the node.`);
  await machine.writeFile(LAYOUT.unfinished, '');
  await machine.run({ argv: await formatCommand(node, peers, LAYOUT.settings, why === 'bootstrap'), timeoutMs: TOOL_MS, signal });
  await machine.removePath(LAYOUT.unfinished);
};

/** The heap is read from a file, so that changing it restarts nothing. Compression libraries unpack beside it, since /tmp may forbid programs. */
const STARTER = `rm -rf kafka-tmp && mkdir kafka-tmp; exec "$0" "-Xmx$(cat ${LAYOUT.heap})" -Xms256m "-Djava.io.tmpdir=$PWD/kafka-tmp" "$@"`;

const run = async (node: EngineNode): Promise<void> =>
  node.machine.ensureService({
    name: SERVICE,
    argv: ['sh', '-c', STARTER, ...(await javaCommand(node, 'flags')), 'kafka.Kafka', pathOn(node, LAYOUT.settings)],
    stopSignal: 'SIGTERM',
  });

export const start = async (node: PeerNode, peers: Peers, why: PeerStart, wait: PeerWait): Promise<void> => {
  const { machine } = node;
  const round = await roundAtStart(node, peers, why);
  const own = { ...serverSettings(node, peers, LAYOUT.data, round), [RELEASE]: await releaseOf(node) };
  await Promise.all([
    machine.writeFile(LAYOUT.settings, renderServerFile(own, peers.parameters), PRIVATE),
    machine.writeFile(LAYOUT.client, renderProperties(clientSettings(node, plainLoginsOf(peers.credentials, round).holdfast)), PRIVATE),
    machine.writeFile(LAYOUT.logging, renderProperties(LOGGING)),
    machine.writeFile(LAYOUT.heap, heapFor(node)),
  ]);
  await formatOnce(node, peers, why, wait);
  await run(node);
};

/** A broker asks the quorum for leave to stop, and without one waits five minutes. It answers clients only until it begins to close its files. */
const killWithoutQuorum = async (node: EngineNode, { superuser }: EngineCredentials, pid: number, stopped: AbortSignal): Promise<void> => {
  const lacksQuorum = (): Promise<boolean> =>
    withSession(node, superuser, async (session) => (await quorumOf(session).catch(unlessSilent)) === undefined, NO_QUORUM_MS / 4).catch((error: unknown) => {
      if (error instanceof EngineNodeError) return false;
      throw error;
    });
  for (let since = performance.now(); performance.now() - since < NO_QUORUM_MS;) {
    if (!(await sleep(1000, true, { signal: stopped }).catch(() => false))) return;
    if (!(await lacksQuorum())) since = performance.now();
  }
  if (!stopped.aborted) await node.machine.exec({ argv: ['sh', '-c', 'kill -KILL "$0"', String(pid)], timeoutMs: TOOL_MS });
};

export const stop = async (
  node: EngineNode,
  credentials: EngineCredentials,
  timeoutMs: number,
  patience?: 'while-flushing',
  signal?: AbortSignal,
): Promise<void> => {
  const { machine, name } = node;
  const { state, pid } = await machine.serviceStatus(SERVICE);
  if (state === 'absent') return;
  const [over, deadline] = [new AbortController(), performance.now() + (patience === undefined ? 0 : FLUSH_MS)];
  const stopping = (): Promise<void> =>
    machine.stopService(SERVICE, { timeoutMs, killAfterTimeout: false }).catch(async (error: unknown) => {
      if (!(error instanceof CommandFailed) || error.exitCode !== 'timeout') throw error;
      signal?.throwIfAborted();
      if (performance.now() < deadline) return stopping();
      throw new StopTimedOut(name, 'its server did not stop in time. Its log ends with:', await machine.serviceLog(SERVICE, LOG_TAIL_LINES));
    });
  await Promise.all([stopping().finally(() => over.abort()), pid === undefined ? undefined : killWithoutQuorum(node, credentials, pid, over.signal)]);
};

/** For a server that may be unable to reach the quorum. */
export const halt = async ({ machine }: EngineNode): Promise<void> => {
  if ((await machine.serviceStatus(SERVICE)).state !== 'absent') await machine.stopService(SERVICE, { timeoutMs: FORCED_STOP_MS, killAfterTimeout: true });
};

/** Setting a key store's path, even to the same value, makes a listener read the file again. */
const reloadCertificate = async (node: EngineNode, { superuser }: EngineCredentials): Promise<void> => {
  const names = Object.keys(listenersAt(node.port)).map((listener) => `listener.name.${listener.toLowerCase()}.ssl.keystore.location`);
  const paths = Object.fromEntries(names.map((name) => [name, pathOn(node, CERTIFICATE_FILES.identity)]));
  // The controller shows an expired certificate even while that keeps the broker from starting.
  await withSession(controllerOf(node), superuser, () => Promise.resolve());
  await withSession(node, superuser, async (session) => alterSettings(session, BROKER, [[String(await ownIdOf(session)), paths]]));
};

/** A broker registers its addresses only when it starts. Returns whether they had changed. */
const advertiseNewAddress = async (node: EngineNode): Promise<boolean> => {
  const [file, wanted] = [await readIfThere(node.machine, LAYOUT.settings), networkSettings(node)];
  const advertised = Object.fromEntries(Object.entries(wanted).filter(([name]) => name === 'advertised.listeners'));
  return restartForChange(node, {
    service: SERVICE,
    isNeeded: file !== undefined && !file.includes(renderProperties(advertised)),
    stop: () => halt(node),
    apply: () => updateServerFile(node, wanted),
    start: () => run(node),
  });
};

export const certify = async (node: EngineNode, { key, certificate, authority }: ServerIdentity, credentials?: EngineCredentials): Promise<boolean> => {
  await node.machine.writeFile(CERTIFICATE_FILES.authority, authority);
  await node.machine.writeFile(CERTIFICATE_FILES.identity, key + certificate, PRIVATE);
  if (await advertiseNewAddress(node)) return true;
  if (credentials === undefined || (await node.machine.serviceStatus(SERVICE)).state !== 'running') return true;
  try {
    await reloadCertificate({ ...node, authority }, credentials);
  } catch (error) {
    if (!(error instanceof ServerNotProven)) throw error;
    // Nobody can connect to ask for a reload.
    await halt(node);
    await run(node);
  }
  return true;
};
