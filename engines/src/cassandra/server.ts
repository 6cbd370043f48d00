// One server's service, certificate and parameters.
import type { Configured, EngineCredentials, EngineNode, NodeSettings, ServerIdentity, ServerParameters } from '@holdfast/domain';
import { accountsOf } from '../kit/accounts.js';
import { checkedParameters } from '../kit/checked-parameters.js';
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { restartForChange } from '../kit/restart-for-change.js';
import { hasLogin, setLogins } from './accounts.js';
import { writeConfiguration } from './configuration.js';
import { isRunning, LAYOUT, requireState, SERVICE, stateOf, TOOL_TIMEOUT_MS } from './layout.js';
import { nodetool } from './nodetool.js';
import { pendingRestartOf, type Status } from './ring.js';
import { withSession } from './session.js';
import { LIVE_DEFAULTS, PARAMETERS } from './spec/parameters.js';

const FLUSH_MS = 60 * 60_000;

/** The definition never changes, so that a running server is left alone. */
export const run = ({ machine }: EngineNode): Promise<void> => machine.ensureService({ name: SERVICE, argv: ['sh', LAYOUT.starter], stopSignal: 'SIGTERM' });

/** On SIGTERM the server tells the others that it goes, and syncs its commit log. */
export const stop = async ({ machine }: EngineNode, timeoutMs: number, patience?: 'while-flushing'): Promise<void> => {
  if ((await machine.serviceStatus(SERVICE)).state === 'absent') return;
  await machine.stopService(SERVICE, { timeoutMs: patience === undefined ? timeoutMs : FLUSH_MS, killAfterTimeout: false });
};

const restartNeeded = async (node: EngineNode): Promise<string[]> => {
  const read = async (path: string): Promise<Status['wanted']> => JSON.parse(await node.machine.readFile(path)) as Status['wanted'];
  return (await isRunning(node)) ? pendingRestartOf({ wanted: await read(LAYOUT.wanted), started: await read(LAYOUT.started) }) : [];
};

/** Writes what follows from the node's size and addresses. */
export const refresh = async (node: EngineNode): Promise<string[]> => {
  const state = await stateOf(node);
  if (state !== undefined) await writeConfiguration(node, state);
  return restartNeeded(node);
};

export const certify = async (node: EngineNode, { key, certificate, authority }: ServerIdentity): Promise<boolean> => {
  const { signersIn } = await import('@holdfast/infra/certificates');
  await node.machine.writeFile(CERTIFICATE_FILES.authority, signersIn(authority).join(''));
  await node.machine.writeFile(CERTIFICATE_FILES.identity, `${key.trim()}\n${certificate.trim()}\n`, { mode: 0o600 });
  // Clients learn a new address only when the server starts.
  const isNeeded = (await refresh(node)).includes('broadcast_rpc_address');
  const isRestarted = await restartForChange(node, { service: SERVICE, isNeeded, stop: () => stop(node, TOOL_TIMEOUT_MS), start: () => run(node) });
  if (!isRestarted && (await isRunning(node))) await nodetool(node, 'reloadssl');
  return true;
};

const mibOf = (rate: string): string => String(Number.parseInt(rate, 10));

const LIVE_COMMANDS: Readonly<Record<keyof typeof LIVE_DEFAULTS, (value: string) => string[][]>> = {
  repair_interval: (value) => [['setautorepairconfig', '-t', 'full', 'min_repair_interval', value]],
  compaction_throughput: (value) => [['setcompactionthroughput', mibOf(value)]],
  stream_throughput_outbound: (value) => ['--mib', '--entire-sstable-throughput'].map((kind) => ['setstreamthroughput', kind, mibOf(value)]),
};

const setParameters = async (node: EngineNode, given: ServerParameters): Promise<void> => {
  const changes = checkedParameters(PARAMETERS, node, given);
  const state = await requireState(node);
  await writeConfiguration(node, { ...state, parameters: { ...state.parameters, ...changes } });
  for (const name of Object.keys(LIVE_DEFAULTS) as (keyof typeof LIVE_DEFAULTS)[]) {
    if (name in changes) for (const words of LIVE_COMMANDS[name](changes[name] ?? LIVE_DEFAULTS[name])) await nodetool(node, ...words);
  }
};

export const configure = async (
  node: EngineNode,
  { parameters = {}, resetPasswords = [] }: NodeSettings,
  credentials: EngineCredentials,
): Promise<Configured> => {
  await setParameters(node, parameters);
  const changedPasswords: Configured['changedPasswords'][number][] = [];
  await withSession(node, credentials.superuser, async (session) => {
    for (const { kind, name, logins } of accountsOf(credentials)) {
      if (resetPasswords.includes(kind)) await setLogins(session, name, logins);
      else if (!(await hasLogin(session, logins[0]))) changedPasswords.push(kind);
    }
  });
  return { restartNeeded: await restartNeeded(node), changedPasswords };
};
