import type { EngineNode } from '@holdfast/domain';

const START_OWED = 'start-owed';

export interface ChangeAtStart {
  readonly service: string;
  readonly isNeeded: boolean;
  stop(): Promise<void>;
  /** Runs while the server is stopped, so that a repeated call never finds new files beside the old process. */
  apply?(): Promise<unknown>;
  start(): Promise<void>;
}

/**
 * Makes a change that a server reads only when it starts. A stopped server stays stopped, unless an interrupted call stopped it.
 * Returns whether there was anything to do.
 */
export const restartForChange = async ({ machine }: EngineNode, change: ChangeAtStart): Promise<boolean> => {
  const isOwed = await machine.fileExists(START_OWED);
  if (!change.isNeeded && !isOwed) return false;
  const isRunning = (await machine.serviceStatus(change.service)).state === 'running';
  if (isRunning && !change.isNeeded) {
    await machine.removePath(START_OWED);
    return false;
  }
  if (isRunning) await machine.writeFile(START_OWED, '');
  if (isRunning || isOwed) await change.stop();
  await change.apply?.();
  if (isRunning || isOwed) await change.start();
  await machine.removePath(START_OWED);
  return true;
};
