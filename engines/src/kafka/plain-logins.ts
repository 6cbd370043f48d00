// The accounts in a server's file. A user has one password there, which the server reads only when it starts.
// So each password of the nodes also has a user of its own, with which they log in while the usual one changes.
import { passwordsOf, type EngineCredentials, type PasswordLogin } from '@holdfast/domain';
import { tagOf } from '../kit/password-rounds.js';

const ROUNDS = { acceptNew: 1, useNew: 2, refuseFormer: 3 } as const;

export interface PlainLogins {
  readonly holdfast: PasswordLogin;
  /** With which the server logs in to the others. */
  readonly own: PasswordLogin;
  /** With which the others may log in. */
  readonly ofNodes: readonly PasswordLogin[];
}

/** @param round undefined outside a rotation */
export const plainLoginsOf = ({ superuser, replication }: EngineCredentials, round: number | undefined): PlainLogins => {
  const keepsFormer = round !== undefined && round < ROUNDS.refuseFormer;
  const usual = ({ user, password, otherPassword = password }: PasswordLogin): PasswordLogin => ({ user, password: keepsFormer ? otherPassword : password });
  const tagged = (password: string): PasswordLogin => ({ user: `${replication.user}_${tagOf(password)}`, password });
  return {
    holdfast: usual(superuser),
    own: round !== undefined && round >= ROUNDS.useNew ? tagged(replication.password) : usual(replication),
    ofNodes: [usual(replication), ...(keepsFormer ? passwordsOf(replication) : [replication.password]).map(tagged)],
  };
};
