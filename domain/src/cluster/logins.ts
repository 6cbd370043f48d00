/** The users that every cluster's servers have. Their passwords are secrets: see `secretReference`. */
export const LOGINS = {
  superuser: { user: 'holdfast' },
  replication: { user: 'holdfast_replication' },
  application: { user: 'app', database: 'app' },
  /** Manages databases and users, and is no superuser. Clusters of versions before 0.2 have none until they are configured. */
  administrator: { user: 'admin' },
  /** Reads changes for capture tools. Exists only while change data capture is on. */
  cdc: { user: 'holdfast_cdc' },
} as const;

export type LoginKind = keyof typeof LOGINS;

/** Random text from which a group's name is derived. It grants no access. */
export const groupIdentityReference = (clusterId: string): string => `${secretPrefix(clusterId)}group-identity`;

/** The password by which a pool looks up users. */
export const poolPasswordReference = (clusterId: string): string => `${secretPrefix(clusterId)}pool`;

/** The password of the endpoint's health check. */
export const checkPasswordReference = (clusterId: string): string => `${secretPrefix(clusterId)}check`;

/** Returns the reference of a login's password. References may appear in facts, histories and logs. */
export const secretReference = (clusterId: string, login: LoginKind): string => `${secretPrefix(clusterId)}${login}`;

/** A secret that was part of a request, such as the password of a migration's source. */
export const inputReference = (clusterId: string, operationId: string, field: string): string => `${secretPrefix(clusterId)}input/${operationId}/${field}`;

/** What all secrets of a cluster begin with. */
export const secretPrefix = (clusterId: string): string => `cluster/${clusterId}/`;

/** The logins of clients. */
export const CLIENT_LOGINS = ['application', 'administrator'] as const;
export type LoginWithOwnPassword = (typeof CLIENT_LOGINS)[number];

/** The logins whose passwords are shown and rotated. */
export const SHOWN_LOGINS = [...CLIENT_LOGINS, 'cdc'] as const;
export type ShownLogin = (typeof SHOWN_LOGINS)[number];

/** A user name, and the reference of its password. */
export interface StoredLogin {
  readonly user: string;
  readonly reference: string;
}

/** The current login of clients, and the previous one during a grace period. */
export interface ClientLogin extends StoredLogin {
  /** What clients were given before. Absent once it is retired, and after a rotation without a grace period. */
  readonly former?: StoredLogin;
  /** End of the grace period, RFC 3339 UTC. Present until every server is known to refuse former passwords. */
  readonly formerValidUntil?: string;
}

export type ClientLogins = Readonly<Partial<Record<ShownLogin, ClientLogin>>>;

interface WithLogins {
  readonly id: string;
  readonly logins?: ClientLogins;
}

export const loginOf = ({ id, logins }: WithLogins, login: ShownLogin): ClientLogin =>
  logins?.[login] ?? { user: LOGINS[login].user, reference: secretReference(id, login) };

/** Each rotation has a secret of its own, so that one fact switches user name and password together. */
export const rotationReference = (clusterId: string, operationId: string): string => `${secretPrefix(clusterId)}rotation/${operationId}/password`;

/** A PostgreSQL role has only one password, so rotations alternate between the role and this second role, which acts as the first. */
export const alternateUser = (user: string): string => `${user}_alt`;

/** The logins whose grace period is over, and whose former password a server may still accept. */
export const loginsToRetire = (cluster: WithLogins, now: Date): ShownLogin[] =>
  SHOWN_LOGINS.filter((login) => {
    const { formerValidUntil } = loginOf(cluster, login);
    return formerValidUntil !== undefined && Date.parse(formerValidUntil) <= now.getTime();
  });

/** The latest rotation of Holdfast's own passwords. While it is unfinished, a server may have the new passwords, the former ones, or both. */
export interface PasswordRotation {
  /** Of the operation that began it. */
  readonly id: string;
  readonly isUnfinished?: true;
}

export interface WithPasswordRotation {
  readonly passwordRotation?: PasswordRotation | undefined;
}
