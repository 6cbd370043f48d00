// An administrator's consent to extensions that may let a user become a superuser.
import { ALLOW_SUPERUSER } from '@holdfast/domain';

export const SUPERUSER_FIELD = {
  type: 'flag',
  description: `Consent to extensions that may let their users become superusers. Needs the permission ${ALLOW_SUPERUSER}.`,
} as const;

type Input = { readonly allowSuperuser?: true };

/** Part of an operation's declaration. A superuser can destroy any data, so a project with four eyes needs a second person. */
export const SUPERUSER_CONSENT = {
  furtherPermission: ({ allowSuperuser }: Input): string | undefined => (allowSuperuser === true ? ALLOW_SUPERUSER : undefined),
  mayLoseData: ({ allowSuperuser }: Input): boolean => allowSuperuser === true,
};
