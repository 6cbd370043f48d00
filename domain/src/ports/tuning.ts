import type { EngineCredentials, EngineNode, ServerAddress } from './engine.js';

export interface ParameterReading {
  readonly name: string;
  /** What the server runs with. */
  readonly value: string;
  /** What a reset gives. */
  readonly default: string;
  readonly description?: string;
}

/** Gives a server the settings that follow from its node's size. */
export interface EngineTuning {
  /**
   * Writes them to the configuration, also of a server that is stopped, and puts in force what needs no restart.
   * Returns the names of those that a running server does not have yet. Throws ParameterRefused if the data does not fit.
   */
  apply(node: EngineNode, credentials: EngineCredentials): Promise<readonly string[]>;
  /** Returns all parameters of a running server, also those that users must not see. Absent for peers. */
  readonly read?: (node: ServerAddress & Pick<EngineNode, 'machine'>, login: EngineCredentials['superuser']) => Promise<readonly ParameterReading[]>;
}
