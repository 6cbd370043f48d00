import type { ExtensionPackage, ExtensionVersions } from '../catalogue/extensions.js';
import type { EngineCredentials, EngineNode } from './engine.js';
import { SoftwareNotAvailable, type Machine } from './machine.js';

/** Adds extensions to running servers. A node that is installed or started gets `EngineNode.extensions` without it. Every method is idempotent. */
export interface EngineExtensions {
  /** Fetches their packages and installs nothing. Throws SoftwareNotAvailable if the node's sources lack one, or it would replace the server. */
  download(node: EngineNode, names: readonly string[]): Promise<void>;
  /**
   * Installs their files, and checks that the server can load those that it must preload. Users notice nothing yet.
   * Returns a sentence if a package holds something other than its name says.
   */
  install(node: EngineNode, names: readonly string[], credentials: EngineCredentials): Promise<string | undefined>;
  /**
   * Configures the server for exactly `node.extensions`, and reloads it if it runs. What is preloaded is in force after the next start.
   * Returns a sentence for the user if the others need a restart too.
   */
  apply(node: EngineNode, credentials: EngineCredentials): Promise<string | undefined>;
  /** The extensions that the node offers its users: those that were added, and those that came with its programs. */
  versionsOn(machine: Machine): Promise<ExtensionVersions>;
  /** What the source of the node's server has for that version, as far as the machine knows without asking the source. */
  packagesOn(machine: Machine, engineVersion: string): Promise<readonly ExtensionPackage[]>;
}

/** The sources may have the add-on, but it must not be installed on this machine. `why` is one or more sentences. */
export class AddOnRefused extends SoftwareNotAvailable {
  constructor(
    software: string,
    version: string,
    readonly why: string,
  ) {
    super(software, version, [], why);
  }
}
