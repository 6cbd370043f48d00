import {
  alternateUser,
  LOGINS,
  primaryOf,
  SqlChangeRefused,
  userPasswordReference,
  type EngineCredentials,
  type PasswordLogin,
  type SchemaChanger,
  type SchemaLogin,
  type SchemaTarget,
} from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { Refused } from '../calls/failures.js';
import { cancellationSignal } from '../calls/poll.js';
import { claimedNode, findSecret, type ClusterAccess } from '../cluster/cluster-access.js';
import { partOf } from '../cluster/engine-drivers.js';
import { unlessLost, whilePrimaryLives } from '../failover/lost-node.js';

export interface OnPrimary {
  readonly driver: SchemaChanger;
  readonly target: SchemaTarget;
  /** Also aborts when the work is no longer waited for. */
  readonly signal: AbortSignal;
}

/** @param sourceId the cluster that has the passwords of users' own users */
export const onPrimary = async <R>(
  clusters: ClusterAccess,
  context: StepContext,
  { user, database, sourceId = context.clusterId }: SchemaLogin & { readonly sourceId?: string },
  work: (on: OnPrimary) => Promise<R>,
): Promise<R> => {
  const open = await clusters.open(context);
  const [driver, credentials, id] = [partOf(open, 'schema'), await clusters.credentials(context), primaryOf(open.cluster)?.id ?? ''];
  const login = shownLogin(credentials, user) ?? { user, password: await storedPassword(clusters, sourceId, user) };
  const left = new AbortController();
  const signal = AbortSignal.any([cancellationSignal(), left.signal]);
  return refusingChange(() =>
    whilePrimaryLives(open, id, credentials, async () => {
      const target = { server: await claimedNode(open, id), superuser: credentials.superuser, login: { ...login, database } };
      return unlessLost(open, id, credentials, work({ driver, target, signal }));
    }),
  ).finally(() => left.abort());
};

export const refusingChange = async <R>(work: () => R | Promise<R>): Promise<R> => {
  try {
    return await work();
  } catch (error) {
    throw error instanceof SqlChangeRefused ? new Refused({ code: error.code, detail: error.message }) : error;
  }
};

const shownLogin = ({ application, administrator, rotated }: EngineCredentials, name: string): PasswordLogin | undefined => {
  const is = (user: string): boolean => [user, alternateUser(user)].includes(name);
  if (is(LOGINS.application.user)) return rotated?.application?.[0] ?? application;
  if (!is(LOGINS.administrator.user) || administrator === undefined) return undefined;
  return rotated?.administrator?.[0] ?? { user: administrator.username, password: administrator.password };
};

export const storedPassword = async ({ secrets }: ClusterAccess, clusterId: string, user: string): Promise<string> => {
  const password = await findSecret(secrets, userPasswordReference(clusterId, user));
  if (password !== undefined) return password;
  throw new Refused({ code: 'password-unknown', detail: `Holdfast has no password for a user ${user}. For a new one, run ./holdfast users reset-password.` });
};
