// One server's files and process.
import {
  CommandFailed,
  type Command,
  type EngineNode,
  type EngineTuning,
  type PasswordLogin,
  type PeerNode,
  type Peers,
  type PeerStart,
} from '@holdfast/domain';
import { allEnded } from '@holdfast/infra/waiting';
import { isOnLoopback } from '../kit/connection-checks.js';
import { javaOf } from '../kit/java.js';
import { LOG_TAIL_LINES, StopTimedOut, WrongNodeState } from '../kit/node-errors.js';
import { roundAtStart } from '../kit/password-rounds.js';
import { addNextAdminName, adminNamesOf } from './admin-names.js';
import { withLogin } from './api.js';
import {
  heapArguments,
  LOGGING,
  memberSettings,
  renderArguments,
  renderSeeds,
  renderSettings,
  serverArguments,
  withAllowedCollector,
} from './configuration.js';
import { LAYOUT, SERVICE, TOOL_TIMEOUT_MS } from './layout.js';
import { securityFiles } from './security-files.js';
import { heapMibOf } from './spec/tuning.js';

const PRIVATE = { mode: 0o600 };

export const install = async (node: EngineNode): Promise<void> => {
  await node.machine.ensureSoftware(SERVICE, node.engineVersion);
  await javaOf(node);
};

/**
 * Prepares a server's folder, except for its settings and certificates, and returns its command. The arguments are in files, so that a change
 * of them does not restart a running service.
 *
 * @param firstUser only for a server that founds a cluster
 */
export const prepareFolder = async (node: EngineNode, root: string, heapMib: number, firstUser?: PasswordLogin): Promise<Command['argv']> => {
  const { machine } = node;
  const [{ binDirectory: home }, java] = [await machine.ensureSoftware(SERVICE, node.engineVersion), await javaOf(node)];
  const folders = [LAYOUT.config, LAYOUT.security, LAYOUT.data, LAYOUT.logs, LAYOUT.temporary, LAYOUT.snapshots];
  await machine.run({ argv: ['mkdir', '-p', '-m', '700', ...folders.map((folder) => `${root}/${folder}`)], timeoutMs: TOOL_TIMEOUT_MS });
  const files: (readonly [string, string])[] = [
    [LAYOUT.logging, LOGGING],
    [LAYOUT.heapArguments, renderArguments(heapArguments(heapMib))],
    [LAYOUT.javaArguments, renderArguments([...withAllowedCollector(java.flags, isOnLoopback(node)), ...serverArguments(home, root)])],
    ...Object.entries(firstUser ? await securityFiles(firstUser) : {}).map(([name, text]) => [`${LAYOUT.security}/${name}`, text] as const),
  ];
  await allEnded(files.map(([path, text]) => machine.writeFile(`${root}/${path}`, text, PRIVATE)));
  return [java.program, `@${root}/${LAYOUT.heapArguments}`, `@${root}/${LAYOUT.javaArguments}`];
};

export const writeSettings = async (node: PeerNode, peers: Peers, isFounding = false): Promise<void> =>
  node.machine.writeFile(LAYOUT.settings, renderSettings(memberSettings(node, peers, await adminNamesOf(node, peers), isFounding)), PRIVATE);

export const writeSeeds = async (peers: Peers, nodes: readonly EngineNode[] = peers.members): Promise<void> => {
  await allEnded(nodes.map(({ machine }) => machine.writeFile(LAYOUT.seeds, renderSeeds(peers), PRIVATE)));
};

export const start = async (node: PeerNode, peers: Peers, why: PeerStart): Promise<void> => {
  const { machine, name } = node;
  if (node.authority === undefined)
    throw new WrongNodeState(name, 'it has no certificate, and OpenSearch needs one. Run ./holdfast clusters renew-certificates.');
  const argv = await prepareFolder(node, machine.dataDirectory, heapMibOf(node), why === 'bootstrap' ? peers.credentials.superuser : undefined);
  if ((await roundAtStart(node, peers, why)) === 1) await addNextAdminName(node, peers);
  await allEnded([writeSettings(node, peers, why === 'bootstrap'), writeSeeds(peers, [node])]);
  await machine.ensureService({ name: SERVICE, argv, stopSignal: 'SIGTERM' });
};

export const isRunning = async ({ machine }: EngineNode): Promise<boolean> => (await machine.serviceStatus(SERVICE)).state === 'running';

export const stop = async ({ machine, name }: EngineNode, timeoutMs: number, killAfterTimeout = false): Promise<void> => {
  if ((await machine.serviceStatus(SERVICE)).state === 'absent') return;
  await machine.stopService(SERVICE, { timeoutMs, killAfterTimeout }).catch(async (error: unknown) => {
    if (!(error instanceof CommandFailed)) throw error;
    throw new StopTimedOut(name, `its server did not stop within ${timeoutMs / 1000} s. Try again.`, await machine.serviceLog(SERVICE, LOG_TAIL_LINES));
  });
};

export const OPENSEARCH_TUNING: EngineTuning = {
  async apply(node, { superuser }) {
    if (!(await node.machine.fileExists(LAYOUT.heapArguments))) return [];
    const wanted = heapArguments(heapMibOf(node));
    await node.machine.writeFile(LAYOUT.heapArguments, renderArguments(wanted), PRIVATE);
    if (!(await isRunning(node))) return [];
    const { nodes } = await withLogin(node, superuser, (api) =>
      api<{ nodes: Record<string, { jvm: { input_arguments: string[] } }> }>('GET', '/_nodes/_local/jvm'),
    );
    return wanted.every((word) => Object.values(nodes)[0]?.jvm.input_arguments.includes(word)) ? [] : ['heap'];
  },
};
