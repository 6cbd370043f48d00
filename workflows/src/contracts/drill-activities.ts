import type { DrillResult, StepProblem } from '@holdfast/domain';
import type { StepContext } from './activity-context.js';

/** These only read what the watcher's write probe has found. */
export interface DrillActivities {
  /** Returns once the probe writes. Throws the non-retryable `probe-cannot-write`. */
  awaitProbe(context: StepContext): Promise<{ readonly probeId: string }>;
  /** Returns once the probe has written since this call began. If it cannot, the result has `failsWith`. */
  measureDrill(context: StepContext, probeId: string): Promise<DrillResult & { readonly failsWith?: StepProblem }>;
}
