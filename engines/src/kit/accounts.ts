import type { AcceptedLogins, EngineCredentials, LoginWithOwnPassword } from '@holdfast/domain';

export interface Account {
  readonly kind: LoginWithOwnPassword;
  readonly name: string;
  readonly logins: AcceptedLogins;
}

/** The accounts of users, each with the logins that it accepts since its last rotation. */
export const accountsOf = ({ application, administrator, rotated }: EngineCredentials): Account[] => {
  const account = (kind: LoginWithOwnPassword, user: string, password: string): Account => ({
    kind,
    name: user,
    logins: rotated?.[kind] ?? [{ user, password }],
  });
  return [
    account('application', application.user, application.password),
    ...(administrator ? [account('administrator', administrator.username, administrator.password)] : []),
  ];
};
