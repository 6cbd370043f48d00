import { inspect } from 'node:util';
import { isEnd } from '../../services/worker/src/shared/dispatch-table.js';
import { Violation } from './checks/violation.js';
import { platform, releaseSignals } from './kernel/platform.js';
import { START_MS } from './kernel/scheduler.js';
import type { CaseResult } from './launch.js';
import { Simulation } from './simulation.js';

export interface Played extends CaseResult {
  readonly trace: readonly string[];
}

/** Plays one case in a new simulation. @param play returns how it ended, and throws what it found wrong */
export const playCase = async (name: string, seed: string, play: (simulation: Simulation) => Promise<string>): Promise<Played> => {
  const simulation = new Simulation(seed);
  const { trace, store } = simulation;
  let end: Pick<CaseResult, 'ending' | 'failure'> = {};
  try {
    await platform.scheduler.run(async () => void (end = { ending: await play(simulation) }));
  } catch (error) {
    end = { failure: error instanceof Violation ? `${error.invariant}: ${error.message}` : `error: ${String(error)}` };
    if (!(error instanceof Violation)) trace.note(inspect(error));
  }
  releaseSignals();
  return { name, ...end, operations: store.all.filter(isEnd).length, virtualMs: Date.now() - START_MS, digest: trace.digest(), trace: trace.lines };
};
