// Which database user a name stands for, who may use its password, and whether Holdfast has it.
import {
  alternateUser,
  isOwnUser,
  loginOf,
  LOGINS,
  SecretNotFound,
  SHOWN_LOGINS,
  SQL_NAME_CHARACTERS_MAX,
  userPasswordReference,
  type ExistingCluster,
  type Secrets,
  type ShownLogin,
} from '@holdfast/domain';
import { z } from 'zod';
import { requirePermission, SEE_ADMINISTRATOR, type Rights } from '../access/permissions.js';
import { notFound, Problem } from '../problems/problem.js';

export const nameOnServer = z
  .string()
  .min(1)
  .max(SQL_NAME_CHARACTERS_MAX)
  .regex(/^[^\0\p{Cs}]*$/u, 'Expected text.');

export interface DatabaseUser {
  /** The name to log in with. After a rotation it can differ from the account's. */
  readonly user: string;
  /** Absent for a user that is not one of Holdfast's accounts for clients. */
  readonly kind?: ShownLogin;
}

/** Throws 422 for the users with which Holdfast and the servers log in. */
export const databaseUserOf = (cluster: ExistingCluster, name: string = LOGINS.application.user): DatabaseUser => {
  const kind = SHOWN_LOGINS.find((each) => [LOGINS[each].user, alternateUser(LOGINS[each].user)].includes(name));
  if (kind !== undefined) return { user: loginOf(cluster, kind).user, kind };
  if (!isOwnUser(name)) return { user: name };
  throw new Problem(422, 'protected-user', `The user name ${name} belongs to Holdfast. Choose app, admin or a user of your own.`);
};

/** Throws 403 unless the caller may see this user's password. */
export const requirePasswordOf = (rights: Rights, { kind }: DatabaseUser): void =>
  requirePermission(rights, kind === 'application' ? 'credentials.read' : SEE_ADMINISTRATOR);

/** Throws 409 or, for a user that is none of Holdfast's accounts, 404 if Holdfast has no password that the servers accept. */
export const passwordOf = async (secrets: Pick<Secrets, 'get'>, cluster: ExistingCluster, { user, kind }: DatabaseUser): Promise<string> => {
  const { name } = cluster;
  if (kind === 'cdc' && cluster.changeCapture === undefined) {
    throw new Problem(409, 'cdc-off', `Change data capture of ${name} is off. To turn it on, run ./holdfast clusters cdc enable ${name}.`);
  }
  if (kind === undefined && cluster.userPasswords?.some((each) => each.user === user && each.isRefused) === true) {
    const remedy = 'Run ./holdfast users create, or users reset-password.';
    throw notFound('password-unknown', `The restored data of ${name} lacks the user ${user}, or has another password for it. ${remedy}`);
  }
  try {
    return await secrets.get(kind === undefined ? userPasswordReference(cluster.id, user) : loginOf(cluster, kind).reference);
  } catch (error) {
    throw error instanceof SecretNotFound ? whyMissing(name, { user, ...(kind && { kind }) }) : error;
  }
};

const whyMissing = (name: string, { user, kind }: DatabaseUser): Problem => {
  switch (kind) {
    case undefined:
      return notFound('password-unknown', `Holdfast has no password for a user ${user} of ${name}. For a new one, run ./holdfast users reset-password.`);
    case 'administrator':
      return new Problem(409, 'no-administrator', `Cluster ${name} has no administrator yet. Configure it, without any change, to create one.`);
    case 'cdc':
      return new Problem(409, 'password-unknown', `Holdfast no longer has this password. For a new one, run ./holdfast clusters cdc enable ${name}.`);
    case 'application': {
      const detail = `Cluster ${name} has no application user yet, or its events were restored from before a rotation; if so, rotate with --grace 0.`;
      return new Problem(409, 'cluster-not-running', detail);
    }
  }
};
