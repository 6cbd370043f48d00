import type { StepContext } from './activity-context.js';

export interface TuningActivities {
  /** Gives the node's server the settings for its recorded size. Returns those that need a restart. Throws `parameter-refused`. */
  applyTuning(context: StepContext, nodeId: string): Promise<{ readonly restartNeeded: readonly string[] }>;
}
