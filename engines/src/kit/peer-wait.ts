import type { EngineNode, PeerWait } from '@holdfast/domain';
import { readUntil } from '@holdfast/infra/waiting';
import { EngineNodeError, LOG_TAIL_LINES, NodeNotAnswering, ServerDidNotStart } from './node-errors.js';

const CHECK_SERVICES_MS = 3_000;
/** A machine restarts a server that exits, so a broken one shows as a changing process. */
const EXITS_MAX = 4;
/** A server that has run this long was not failing to start. */
const STABLE_MS = 10 * 60_000;
const STACK_FRAME = /(?:^|\s)\s(?:at|\.\.\.) |\tat /;

/** A move of data that no waiting would end. The step fails for good. */
export class MoveStalled extends EngineNodeError {
  override readonly name = 'MoveStalled';
}

/** Servers that must keep running for a wait to end. */
export interface Watched {
  readonly service: string;
  readonly nodes: readonly EngineNode[];
}

/**
 * Polls `awaited`, which says what is still missing, until it returns undefined. A server that does not answer is waited for.
 * Throws ServerDidNotStart, with the log, if a watched server keeps exiting or stays stopped.
 */
export const awaitPeers = async (wait: PeerWait, awaited: () => Promise<string | undefined>, watched?: Watched): Promise<void> => {
  let checkedAt = performance.now();
  const checks = watched?.nodes.map((node) => exitCheck(node, watched.service)) ?? [];
  const look = async (): Promise<boolean> => {
    wait.signal.throwIfAborted();
    const missing = await awaited().catch((error: unknown) => {
      if (error instanceof NodeNotAnswering) return error.message;
      throw error;
    });
    if (missing === undefined) return true;
    wait.onProgress(missing);
    if (performance.now() - checkedAt >= CHECK_SERVICES_MS) {
      await Promise.all(checks.map((check) => check()));
      checkedAt = performance.now();
    }
    return false;
  };
  await readUntil(look, Boolean, { intervalMs: (waitedMs) => Math.min(Math.max(50, waitedMs / 40), 3_000) });
};

const exitCheck = ({ name, machine }: EngineNode, service: string): (() => Promise<void>) => {
  let [exits, changedAt] = [0, performance.now()];
  let lastPid: number | undefined;
  return async () => {
    const { pid } = await machine.serviceStatus(service);
    const hasExited = pid === undefined || (lastPid !== undefined && pid !== lastPid);
    lastPid = pid;
    if (!hasExited) return;
    exits = performance.now() - changedAt > STABLE_MS ? 1 : exits + 1;
    changedAt = performance.now();
    if (exits < EXITS_MAX) return;
    const lines = (await machine.serviceLog(service, 300)).filter((line) => !STACK_FRAME.test(line));
    throw new ServerDidNotStart(name, 'its server is stopped or keeps exiting. Its log ends with:', lines.slice(-2 * LOG_TAIL_LINES));
  };
};
