import { CommandFailed, type Command, type EngineNode } from '@holdfast/domain';
import { LOG_TAIL_LINES, StopTimedOut, WrongNodeState } from '../../kit/node-errors.js';
import { adminPortOf } from '../layout.js';
import { PREPARE_EXTENT_MAP } from './extent-map.js';
import { LAYOUT, SERVICE, SOFTWARE, TOOL_TIMEOUT_MS } from './layout.js';
import { ISOLATION, STARTER } from './starter.js';
import { GUARDED_CPIMPORT, SUPERVISOR } from './supervisor.js';

const STOP_MS = 120_000;
const SCRIPTS = { start: STARTER, supervise: SUPERVISOR, 'prepare-extent-map': PREPARE_EXTENT_MAP, 'bin/cpimport': GUARDED_CPIMPORT };

export const programsOf = async ({ machine, engineVersion }: EngineNode): Promise<string> =>
  (await machine.ensureSoftware(SOFTWARE, engineVersion)).binDirectory;

export const install = async (node: EngineNode): Promise<void> => {
  await programsOf(node);
  const { exitCode, stderr } = await node.machine.exec({ argv: ['sh', '-c', `bwrap ${ISOLATION.join(' ')} true`], timeoutMs: TOOL_TIMEOUT_MS });
  if (exitCode === 0) return;
  const advice = 'Install bubblewrap, and allow unprivileged user namespaces on the machine.';
  throw new WrongNodeState(
    node.name,
    `ColumnStore runs in namespaces of its own, which cannot be created. ${advice}`,
    stderr.trim().split('\n', LOG_TAIL_LINES),
  );
};

/** Writes the scripts into a server's root, and returns the command that starts it without a port. */
export const prepareCommand = async (node: EngineNode, root: string): Promise<Command['argv']> => {
  const folder = `${root}/${LAYOUT.scripts}`;
  await node.machine.run({ argv: ['mkdir', '-p', `${folder}/bin`], timeoutMs: TOOL_TIMEOUT_MS });
  await Promise.all(Object.entries(SCRIPTS).map(([name, text]) => node.machine.writeFile(`${folder}/${name}`, text, { mode: 0o700 })));
  return ['bash', `${folder}/start`, root, await programsOf(node)];
};

/** Has the next start create the data, unless the node has any. */
export const markAsNew = async ({ machine }: EngineNode): Promise<void> => {
  const script = `[ -e ${LAYOUT.data} ] || { mkdir -p -m 700 new-data && : > new-data/unfinished && sync -d new-data && mv -T new-data ${LAYOUT.data}; }`;
  await machine.run({ argv: ['sh', '-c', script], timeoutMs: TOOL_TIMEOUT_MS });
};

export const isRunning = async ({ machine }: EngineNode): Promise<boolean> => (await machine.serviceStatus(SERVICE)).state === 'running';

export const ensureRunning = async (node: EngineNode): Promise<void> => {
  if (await isRunning(node)) return;
  const { machine, port } = node;
  const command = await prepareCommand(node, machine.dataDirectory);
  await machine.ensureService({ name: SERVICE, argv: [...command, machine.addresses.bind, String(port), String(adminPortOf(port))], stopSignal: 'SIGTERM' });
};

export const stopServer = async ({ machine, name }: EngineNode, timeoutMs = STOP_MS): Promise<void> => {
  try {
    await machine.stopService(SERVICE, { timeoutMs, killAfterTimeout: false });
  } catch (error) {
    if (!(error instanceof CommandFailed)) throw error;
    const detail = `it did not stop in ${timeoutMs} ms. It starts again when it has stopped. Let its long writes end, and try again.`;
    throw new StopTimedOut(name, detail, await machine.serviceLog(SERVICE, LOG_TAIL_LINES));
  }
};
