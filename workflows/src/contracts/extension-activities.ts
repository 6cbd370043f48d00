import type { StepContext } from './activity-context.js';

/** See the port `EngineExtensions`. */
export interface ExtensionActivities {
  /** Throws `software-not-available`. */
  downloadExtensions(context: StepContext, nodeId: string, names: readonly string[]): Promise<void>;
  /** Throws `extension-refused`. */
  installExtensions(context: StepContext, nodeId: string, names: readonly string[]): Promise<{ notice: string } | undefined>;
  /** Configures the node for the recorded extensions. */
  applyExtensions(context: StepContext, nodeId: string): Promise<{ notice?: string }>;
}
