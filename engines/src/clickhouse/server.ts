// One server: its files, its service and its list of members.
import {
  CommandFailed,
  type EngineCredentials,
  type EngineNode,
  type PeerAddress,
  type PeerNode,
  type Peers,
  type PeerWait,
  type ServerIdentity,
} from '@holdfast/domain';
import { keptConnections } from '@holdfast/infra/networks';
import { allEnded } from '@holdfast/infra/waiting';
import { CERTIFICATE_FILES, ServerNotProven } from '../kit/connection-checks.js';
import { LOG_TAIL_LINES, NodeNotAnswering, StopTimedOut } from '../kit/node-errors.js';
import { awaitPeers } from '../kit/peer-wait.js';
import { membersConfiguration } from './configuration.js';
import { UNLESS_EMPTY } from './empty-keepers.js';
import { ENVIRONMENT, FILES, pathOn, programOf, SERVICE } from './layout.js';
import { settingsFor } from './spec/tuning.js';
import { sqlOn } from './sql.js';
import { writeXml } from './xml.js';

export const TOOL_MS = 60_000;
export const STOP_MS = 120_000;
const ANSWER_MS = 10_000;

export const install = async (node: EngineNode): Promise<void> => {
  await programOf(node);
  // The server copies its configuration, with the secrets, into its data.
  await node.machine.run({ argv: ['mkdir', '-p', '-m', '700', FILES.data, 'etc', 'etc/config.d'], timeoutMs: TOOL_MS });
};

export const launch = async (node: EngineNode, hasKeeper: boolean = false): Promise<void> => {
  const argv = [await programOf(node), 'server', `--config-file=${pathOn(node, FILES.config)}`] as const;
  if (hasKeeper) await node.machine.run({ argv: ['mkdir', '-p', FILES.keeper], timeoutMs: TOOL_MS });
  // Another command would restart a running server, and a repair launches all members at once.
  if (hasKeeper && (await node.machine.serviceStatus(SERVICE)).state !== 'running') await node.machine.writeFile(FILES.guarded, '');
  if (hasKeeper && !(await node.machine.fileExists(FILES.guarded))) return;
  await node.machine.ensureService({ name: SERVICE, argv: hasKeeper ? [...UNLESS_EMPTY, ...argv] : argv, env: ENVIRONMENT, stopSignal: 'SIGTERM' });
};

export const stop = async ({ machine, name }: EngineNode, timeoutMs: number): Promise<void> => {
  // The server refuses new connections while it waits for the open ones.
  keptConnections()?.closeIdle();
  try {
    await machine.stopService(SERVICE, { timeoutMs, killAfterTimeout: false });
  } catch (error) {
    if (!(error instanceof CommandFailed)) throw error;
    throw new StopTimedOut(name, `its server did not stop within ${timeoutMs / 1000} s. Its log ends with:`, await machine.serviceLog(SERVICE, LOG_TAIL_LINES));
  }
};

export const answers = async (node: PeerAddress, peers: Peers): Promise<boolean> => {
  try {
    await sqlOn(node, peers).run('SELECT 1', ANSWER_MS);
    return true;
  } catch (error) {
    if (error instanceof NodeNotAnswering) return false;
    throw error;
  }
};

export const answering = async (peers: Peers): Promise<PeerNode[]> =>
  (await Promise.all(peers.members.map(async (node) => ((await answers(node, peers)) ? [node] : [])))).flat();

export const awaitAnswer = (node: PeerNode, peers: Peers, wait: PeerWait): Promise<void> =>
  awaitPeers(wait, async () => ((await answers(node, peers)) ? undefined : `${node.name} is starting`), { service: SERVICE, nodes: [node] });

/** A server that is down reads the files when it starts. */
export const reloadIfUp = async (node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  try {
    await sqlOn(node, { credentials }).reload();
  } catch (error) {
    if (!(error instanceof NodeNotAnswering && error.code === 'ECONNREFUSED')) throw error;
  }
};

export const certify = async (node: EngineNode, { key, certificate, authority }: ServerIdentity, credentials?: EngineCredentials): Promise<boolean> => {
  await node.machine.writeFile(CERTIFICATE_FILES.authority, authority);
  await node.machine.writeFile(CERTIFICATE_FILES.identity, `${certificate.trim()}\n${key}`, { mode: 0o600 });
  try {
    if (credentials !== undefined) await reloadIfUp(node, credentials);
  } catch (error) {
    // The old certificate has expired. The server also checks the file every two seconds.
    if (!(error instanceof ServerNotProven)) throw error;
  }
  return true;
};

export const writeTuning = (node: EngineNode): Promise<void> => writeXml(node, FILES.tuning, settingsFor(node));

/** Gives every reachable member the list of members. @param withheld gets no queries */
export const publish = async (peers: Peers, withheld?: PeerAddress): Promise<void> => {
  await allEnded(
    peers.members.map(async (node) => {
      await writeXml(node, FILES.members, membersConfiguration(peers, withheld));
      await reloadIfUp(node, peers.credentials);
    }),
  );
};
