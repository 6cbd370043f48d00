import { randomUUID } from 'node:crypto';
import { checkPasswordReference, CLIENT_LOGINS, LOGINS, SecretNotFound, secretReference, type AcceptedLogins, type ClientLogin, type ClientLogins, type Cluster, type EngineCredentials, type LoginKind, type PasswordLogin, type Secrets, type StoredLogin } from '@holdfast/domain';
import { ConditionNotMet } from './refused.js';

export interface CredentialsOptions {
  /** Set by who makes an administrator on the servers: clusters of versions before 0.2 run without one. */
  readonly makesAdministrator?: boolean;
  /** Those that were rotated. */
  readonly logins?: ClientLogins | undefined;
}

/**
 * The passwords of a cluster's users, created while the cluster is deployed. They live in this process's memory for one call.
 * Throws ConditionNotMet for a cluster that runs and lacks Holdfast's own passwords: its servers have them, and new ones would lock
 * everybody out. Those of clients may be missing: restored facts can name one that a later rotation has destroyed, and no failover needs it.
 */
export const ensureCredentials = async (secrets: Secrets, clusterId: string, readCluster: () => Promise<Cluster>, { makesAdministrator = false, logins = {} }: CredentialsOptions = {}): Promise<EngineCredentials> => {
  const referenceOf = (login: LoginKind): string => (logins as Partial<Record<LoginKind, ClientLogin>>)[login]?.reference ?? secretReference(clusterId, login);
  /** Undefined where there is none and the cluster runs. */
  const findPassword = async (login: LoginKind): Promise<string | undefined> => {
    const reference = referenceOf(login);
    const password = await findSecret(secrets, reference);
    if (password !== undefined) return password;
    return ['running', 'stopped'].includes((await readCluster()).status) ? undefined : secrets.ensure(reference);
  };
  const passwordOf = async (login: LoginKind): Promise<string> => {
    const password = await findPassword(login);
    if (password === undefined) throw secretMissing(await readCluster(), referenceOf(login));
    return password;
  };
  const [superuser, replication, application = unknownPassword(), known] = await Promise.all([passwordOf('superuser'), passwordOf('replication'), findPassword('application'), findPassword('administrator')]);
  // Another one locks nobody out.
  const checkPassword = await secrets.ensure(checkPasswordReference(clusterId));
  const lost = logins.administrator && unknownPassword();
  const administrator = known ?? lost ?? (makesAdministrator ? await secrets.ensure(secretReference(clusterId, 'administrator')) : undefined);
  return {
    superuser: { ...LOGINS.superuser, password: superuser },
    replication: { ...LOGINS.replication, password: replication },
    application: { ...LOGINS.application, password: application },
    checkPassword,
    ...(await rotatedOf(secrets, logins)),
    ...(administrator === undefined ? {} : { administrator: { username: LOGINS.administrator.user, password: administrator } }),
  };
};

const rotatedOf = async (secrets: Secrets, logins: ClientLogins): Promise<Pick<EngineCredentials, 'rotated'>> => {
  let rotated: EngineCredentials['rotated'];
  for (const kind of CLIENT_LOGINS) if (logins[kind] !== undefined) rotated = { ...rotated, [kind]: await acceptedLogins(secrets, logins[kind], unknownPassword) };
  return rotated === undefined ? {} : { rotated };
};

const findSecret = async (secrets: Secrets, reference: string): Promise<string | undefined> => {
  try {
    return await secrets.get(reference);
  } catch (error) {
    if (error instanceof SecretNotFound) return undefined;
    throw error;
  }
};

/** Stands in for a lost password of clients, and is stored nowhere. Drivers leave the password of an existing user alone. */
export const unknownPassword = (): string => randomUUID();

const refuseUnknown = (user: string): never => {
  throw new ConditionNotMet('password-unknown', `Holdfast no longer has the password of ${user}, as after a restore of facts from before a rotation. Rotate with --grace 0.`, undefined, true);
};

/** Looks up the passwords. By default, throws ConditionNotMet when one is missing. */
export const acceptedLogins = async (secrets: Secrets, login: ClientLogin, whenMissing: (user: string) => string = refuseUnknown): Promise<AcceptedLogins> => {
  const read = async ({ user, reference }: StoredLogin): Promise<PasswordLogin> => ({ user, password: (await findSecret(secrets, reference)) ?? whenMissing(user) });
  return login.former === undefined ? [await read(login)] : [await read(login), await read(login.former)];
};

/** Not final: the step goes on once the secrets are there again. */
export const secretMissing = (cluster: Cluster, reference: string): ConditionNotMet =>
  new ConditionNotMet(
    'password-missing',
    `Cluster ${cluster.status === 'absent' ? '' : cluster.name} runs, but its secret ${reference} is not in the event store's database, as after a restore without the schema "secrets". ` +
      'Restore that schema from the newest backup; no new one was created, since the servers would refuse it.',
    undefined,
    false,
  );
