import type { EngineCredentials, EngineNode, PasswordLogin } from './engine.js';

/** Replaces the passwords of the superuser, of replication and of the health check on running servers. Restarts none, and every call may be repeated. */
export interface InternalPasswords {
  /** Tries to log in. Throws if the server does not answer. */
  admits(node: EngineNode, login: PasswordLogin): Promise<boolean>;
  /** Makes the server accept exactly the passwords in the credentials, also after a restart. Absent where an account has only one. */
  accept?(node: EngineNode, credentials: EngineCredentials): Promise<void>;
  /** Makes everything on the node log in with `password`. Call it for the primary first: without `accept`, that changes the passwords of all servers. */
  use(node: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<void>;
  /** Whether the node was set up for a health check that cannot prove a password: see `hasOpenCheck`. */
  isCheckOpen?(node: EngineNode): Promise<boolean>;
  /** Engines with a pool: removes the password of the role that this one is not for. See `POOL_USERS`. */
  retirePoolPassword?(primary: EngineNode, password: string, credentials: EngineCredentials): Promise<void>;
}
