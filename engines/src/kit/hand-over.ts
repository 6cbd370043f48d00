import type { EngineCredentials, EngineNode, PasswordLogin } from '@holdfast/domain';
import { SWEEPER } from './kept-data.js';

/** Removes the repositories' logins and key. Data that a failover has preserved stays, and no longer expires. */
export const removeOwnTools = async ({ machine }: EngineNode): Promise<void> => {
  await machine.removeService(SWEEPER);
  await machine.removePath('repositories');
};

/** Returns the credentials that the server accepts now: an earlier call, or replication, may have changed them already. */
export const acceptedOf = async (
  ours: EngineCredentials,
  theirs: EngineCredentials,
  logIn: (login: PasswordLogin) => Promise<unknown>,
  isRefusal: (error: unknown) => boolean,
): Promise<EngineCredentials> => {
  try {
    await logIn(theirs.superuser);
    return theirs;
  } catch (error) {
    if (!isRefusal(error)) throw error;
    return ours;
  }
};
