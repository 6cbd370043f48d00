import type { EngineNode, PeerWait } from '@holdfast/domain';
import { execJob, removeJob, requireSuccess } from '@holdfast/infra/node-jobs';
import { LAYOUT, TOOL_TIMEOUT_MS } from './layout.js';

/** Starts a JVM, so it is only for what CQL cannot do. */
export const nodetool = async ({ machine }: EngineNode, ...words: string[]): Promise<string> =>
  (await machine.run({ argv: ['sh', LAYOUT.nodetool, ...words], timeoutMs: TOOL_TIMEOUT_MS })).stdout;

export interface LongCommand {
  readonly words: readonly [string, ...string[]];
  /** With a key, a command that has succeeded is not run again. */
  readonly key?: string;
  readonly awaited: string;
}

/** Runs as a job on the machine, which the next worker waits for. A command that has failed runs again at the next call. */
export const longNodetool = async ({ machine }: EngineNode, { words, key, awaited }: LongCommand, { signal, onProgress }: PeerWait): Promise<void> => {
  const name = `nodetool-${words[0]}`;
  const job = { name, key: JSON.stringify([words, key]), begin: () => ({ argv: ['sh', LAYOUT.nodetool, ...words] as const }) };
  const result = await execJob(machine, job, { signal, onLook: () => onProgress(awaited) });
  if (result.exitCode !== 0 || key === undefined) await removeJob(machine, name);
  requireSuccess(machine, ['nodetool', ...words], result);
};
