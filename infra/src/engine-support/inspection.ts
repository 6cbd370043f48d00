import type { EngineNode, Inspection, ServiceSpec } from '@holdfast/domain';
import { COPY_TIMEOUT_MS, hasRoomBesideKept, INSPECTED_DATA, INSPECTION, restartSweeper } from './kept-data.js';
import { EngineNodeError, LOG_TAIL_LINES, NodeNotAnswering } from './node-errors.js';
import { waitFor } from './waiting.js';

/** Room for what both servers write after the copy, before the sweeper removes it. */
const MARGIN_RATIO = 0.25;
const START_TIMEOUT_MS = 5 * 60_000;
const START_POLL_MS = 100;
const STOP_TIMEOUT_MS = 5_000;

/** Trying again does not help. */
class CannotInspect extends EngineNodeError {
  override readonly name = 'CannotInspect';
}

/**
 * Makes a new copy of the kept data: a server changes the files that it starts on.
 *
 * @param directory name of the data directory within the kept folder
 */
export const copyForInspection = async ({ node, kept, signal }: Inspection, directory: string): Promise<void> => {
  const { machine, name } = node;
  const source = `${kept.path}/${directory}`;
  const limits = { timeoutMs: COPY_TIMEOUT_MS, signal };
  await endInspection(node);
  if (!(await machine.fileExists(source))) throw new CannotInspect(name, `${kept.path} was removed. Data is kept until ${kept.keptUntil}, or until the disk is nearly full.`);
  const bytes = Number.parseInt((await machine.run({ argv: ['du', '-s', '-B1', '--', source], ...limits })).stdout, 10);
  if (!(await hasRoomBesideKept(machine, bytes * (1 + MARGIN_RATIO)))) throw new CannotInspect(name, `a copy of ${bytes} bytes would nearly fill its disk. Free disk space, or copy ${source} to another machine.`);
  await restartSweeper(machine);
  await machine.run({ argv: ['mkdir', '-m', '700', INSPECTION], ...limits });
  await machine.run({ argv: ['cp', '-a', '--reflink=auto', '--', source, INSPECTED_DATA], ...limits });
};

/** Starts the server, and returns when it says that it is read-only. */
export const serveInspection = async ({ node: { machine, name }, port, signal }: Inspection, service: Omit<ServiceSpec, 'name'>, isReadOnly: () => Promise<boolean>): Promise<void> => {
  await machine.ensureService({ name: INSPECTION, ...service });
  const failure = async (what: string): Promise<Error> => new CannotInspect(name, `the server on port ${port} ${what}.`, await machine.serviceLog(INSPECTION, LOG_TAIL_LINES));
  const look = (): Promise<boolean | undefined> =>
    isReadOnly().catch((error: unknown) => {
      if (error instanceof NodeNotAnswering) return undefined;
      throw error;
    });
  if (!(await waitFor(look, { timeoutMs: START_TIMEOUT_MS, intervalMs: START_POLL_MS, signal, onTimeout: () => failure('did not start') }))) throw await failure('is not read-only');
};

export const endInspection = async ({ machine }: EngineNode): Promise<void> => {
  if ((await machine.serviceStatus(INSPECTION)).state !== 'absent') await machine.stopService(INSPECTION, { timeoutMs: STOP_TIMEOUT_MS, killAfterTimeout: true });
  await machine.removeService(INSPECTION);
  await machine.removePath(INSPECTION);
};

/** Who may log in. The copy has the accounts of the past, which may have been dropped or given new passwords since. */
export const inspectorsOf = ({ credentials: { superuser, application, administrator } }: Inspection): readonly { readonly user: string; readonly password: string }[] => [
  superuser,
  application,
  ...(administrator === undefined ? [] : [{ user: administrator.username, password: administrator.password }]),
];
