// Replacing the passwords with which Holdfast, the replicas, the pool and the health check log in.
import { POOL_LOOKUP } from '../ports/endpoint.js';
import type { PasswordLogin } from '../ports/engine.js';
import { alternateUser, checkPasswordReference, poolPasswordReference, secretPrefix, secretReference, type WithPasswordRotation } from './logins.js';

export const INTERNAL_LOGINS = ['superuser', 'replication', 'pool', 'check'] as const;
export type InternalLogin = (typeof INTERNAL_LOGINS)[number];

export const unfinishedRotationId = ({ passwordRotation }: WithPasswordRotation): string | undefined =>
  passwordRotation?.isUnfinished === true ? passwordRotation.id : undefined;

export const storedPasswordReference = (clusterId: string, login: InternalLogin): string => {
  if (login === 'check') return checkPasswordReference(clusterId);
  return login === 'pool' ? poolPasswordReference(clusterId) : secretReference(clusterId, login);
};

/** Holds a new password until its rotation is finished. Without a login, the prefix of all. */
export const nextPasswordReference = (clusterId: string, rotationId: string, login: InternalLogin | '' = ''): string =>
  `${secretPrefix(clusterId)}next-password/${rotationId}/${login}`;

/** Adds the other password, unless there is none or it is the same. */
export const withOtherPassword = ({ user, password }: PasswordLogin, otherPassword: string | undefined): PasswordLogin =>
  otherPassword === undefined || otherPassword === password ? { user, password } : { user, password, otherPassword };

export const passwordsOf = ({ password, otherPassword }: PasswordLogin): string[] => (otherPassword === undefined ? [password] : [password, otherPassword]);

/**
 * A role has one password, and a pool cannot try two. So rotations alternate between two roles. The password says which role it is for,
 * so that one write of the secret switches both.
 */
export const POOL_USERS = [POOL_LOOKUP.user, alternateUser(POOL_LOOKUP.user)] as const;
const OF_ALTERNATE = 'alt.';

export const poolUserOf = (password: string): string => POOL_USERS[password.startsWith(OF_ALTERNATE) ? 1 : 0];

/** Makes a password for the role that the present one is not for. */
export const nextPoolPassword = (present: string, random: string): string => (present.startsWith(OF_ALTERNATE) ? random : OF_ALTERNATE + random);
