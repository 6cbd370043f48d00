import type { EngineCredentials, EngineNode } from './engine.js';

/** Gives a server the settings that follow from its node's size. */
export interface EngineTuning {
  /**
   * Writes them to the configuration, also of a server that is stopped, and puts in force what needs no restart.
   * Returns the names of those that a running server does not have yet. Throws ParameterRefused if the data does not fit.
   */
  apply(node: EngineNode, credentials: EngineCredentials): Promise<readonly string[]>;
}
