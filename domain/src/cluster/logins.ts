/** The users that every cluster's servers have. Their passwords are secrets: see `secretReference`. */
export const LOGINS = {
  superuser: { user: 'holdfast' },
  replication: { user: 'holdfast_replication' },
  application: { user: 'app', database: 'app' },
  /** Manages databases and users, and is no superuser. Clusters of versions before 0.2 have none until they are configured. */
  administrator: { user: 'admin' },
} as const;

export type LoginKind = keyof typeof LOGINS;

/** Random text that a group of members is named after. No password: whoever knows it gets in nowhere. */
export const groupIdentityReference = (clusterId: string): string => `${secretPrefix(clusterId)}group-identity`;

/** The password by which a pool looks up users. */
export const poolPasswordReference = (clusterId: string): string => `${secretPrefix(clusterId)}pool`;

/** The password by which endpoints ask servers. */
export const checkPasswordReference = (clusterId: string): string => `${secretPrefix(clusterId)}check`;

/** Reference of a login's password; may stand in facts, histories and logs. */
export const secretReference = (clusterId: string, login: LoginKind): string => `${secretPrefix(clusterId)}${login}`;

/** What all secrets of a cluster begin with. */
export const secretPrefix = (clusterId: string): string => `cluster/${clusterId}/`;
