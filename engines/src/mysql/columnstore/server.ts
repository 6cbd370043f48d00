import { CommandFailed, type Command, type EngineNode } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { LOG_TAIL_LINES, StopTimedOut, WrongNodeState } from '../../kit/node-errors.js';
import { adminPortOf } from '../layout.js';
import { LAYOUT, SERVICE, SOFTWARE, TOOL_TIMEOUT_MS } from './layout.js';

const STOP_MS = 120_000;
const AFTER_SLOW_STOP = 'It will then restart by itself. Wait for its rollbacks to end, and try again.';
const read = (file: string): string => readScript(import.meta.url, `scripts/${file}`);
const TRY_ISOLATION = read('try-isolation.sh');
/** By their names on the node. The server may restart at any time, so the Perl programs are written before the scripts that run them. */
const SCRIPTS = [
  ['bind-ports.pl', 'listen.pl', 'print-warnings.pl', 'trim-journal.pl'].map((name) => [name, read(name)] as const),
  ['start', 'supervise', 'load-extent-map', 'protect-extent-map', 'save-extent-map'].map((name) => [name, read(`${name}.sh`)] as const),
  [['bin/cpimport', read('guarded-cpimport.sh')] as const],
];

export const programsOf = async ({ machine, engineVersion }: EngineNode): Promise<string> =>
  (await machine.ensureSoftware(SOFTWARE, engineVersion)).binDirectory;

export const install = async (node: EngineNode): Promise<void> => {
  const programs = await programsOf(node);
  if (!(await node.machine.fileExists(`${programs}/mariadb-backup`)))
    throw new WrongNodeState(node.name, `ColumnStore could not be backed up, because ${programs} lacks mariadb-backup. Install that package.`);
  const { exitCode, stderr } = await node.machine.exec({ argv: ['bash', '-c', TRY_ISOLATION], timeoutMs: TOOL_TIMEOUT_MS });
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
  for (const files of SCRIPTS) await Promise.all(files.map(([name, text]) => node.machine.writeFile(`${folder}/${name}`, text, { mode: 0o700 })));
  return ['bash', `${folder}/start`, root, await programsOf(node)];
};

/** Has the next start create the data, unless the node has any. */
export const markAsNew = async ({ machine }: EngineNode): Promise<void> => {
  const script = `[ -e ${LAYOUT.data} ] || { mkdir -p -m 700 new-data && : > new-data/unfinished && sync -d new-data && mv -T new-data ${LAYOUT.data}; }`;
  await machine.run({ argv: ['sh', '-c', script], timeoutMs: TOOL_TIMEOUT_MS });
};

export const isRunning = async ({ machine }: EngineNode): Promise<boolean> => (await machine.serviceStatus(SERVICE)).state === 'running';

/** Also for a running server, which an interrupted stop may have left disabled. */
export const ensureRunning = async (node: EngineNode): Promise<void> => {
  const { machine, port } = node;
  const command = await prepareCommand(node, machine.dataDirectory);
  await machine.ensureService({ name: SERVICE, argv: [...command, machine.addresses.bind, String(port), String(adminPortOf(port))], stopSignal: 'SIGTERM' });
};

export const stopServer = async ({ machine, name }: EngineNode, timeoutMs = STOP_MS): Promise<void> => {
  try {
    await machine.stopService(SERVICE, { timeoutMs, killAfterTimeout: false });
  } catch (error) {
    if (!(error instanceof CommandFailed)) throw error;
    const detail = `it did not stop in ${Math.round(timeoutMs / 1000)} s and is still shutting down. ${AFTER_SLOW_STOP}`;
    throw new StopTimedOut(name, detail, await machine.serviceLog(SERVICE, LOG_TAIL_LINES));
  }
};
