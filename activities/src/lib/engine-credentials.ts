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
 * Throws ConditionNotMet for a cluster that runs and whose passwords are missing: its servers have them, and new ones would lock
 * everybody out.
 */
export const ensureCredentials = async (secrets: Secrets, clusterId: string, readCluster: () => Promise<Cluster>, { makesAdministrator = false, logins = {} }: CredentialsOptions = {}): Promise<EngineCredentials> => {
  const referenceOf = (login: LoginKind): string => (logins as Partial<Record<LoginKind, ClientLogin>>)[login]?.reference ?? secretReference(clusterId, login);
  /** Undefined where there is none and the cluster runs. */
  const findPassword = async (login: LoginKind): Promise<string | undefined> => {
    const reference = referenceOf(login);
    try {
      return await secrets.get(reference);
    } catch (error) {
      if (!(error instanceof SecretNotFound)) throw error;
    }
    return ['running', 'stopped'].includes((await readCluster()).status) ? undefined : secrets.ensure(reference);
  };
  const passwordOf = async (login: LoginKind): Promise<string> => {
    const password = await findPassword(login);
    if (password === undefined) throw secretMissing(await readCluster(), referenceOf(login));
    return password;
  };
  const [superuser, replication, application, known] = await Promise.all([passwordOf('superuser'), passwordOf('replication'), passwordOf('application'), findPassword('administrator')]);
  // Another one locks nobody out.
  const checkPassword = await secrets.ensure(checkPasswordReference(clusterId));
  const administrator = known ?? (makesAdministrator ? await secrets.ensure(secretReference(clusterId, 'administrator')) : undefined);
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
  for (const kind of CLIENT_LOGINS) if (logins[kind] !== undefined) rotated = { ...rotated, [kind]: await acceptedLogins(secrets, logins[kind]) };
  return rotated === undefined ? {} : { rotated };
};

/** Looks up the passwords. Throws SecretNotFound. */
export const acceptedLogins = async (secrets: Secrets, login: ClientLogin): Promise<AcceptedLogins> => {
  const read = async ({ user, reference }: StoredLogin): Promise<PasswordLogin> => ({ user, password: await secrets.get(reference) });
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
