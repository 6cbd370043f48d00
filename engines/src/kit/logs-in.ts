import type { PasswordLogin } from '@holdfast/domain';

/** Reports whether a server admits a login. Throws if it fails in any other way than by refusing it. */
export const logsIn = async (logIn: () => Promise<unknown>, isRefusal: (error: unknown) => boolean): Promise<boolean> => {
  try {
    await logIn();
    return true;
  } catch (error) {
    if (isRefusal(error)) return false;
    throw error;
  }
};

/** Tries the other password of a rotation if the new one is refused: a standby's server gets the new one only after Holdfast has logged in. */
export const withEitherPassword = async <T>(
  { user, password, otherPassword }: PasswordLogin,
  isRefusal: (error: unknown) => boolean,
  connect: (login: PasswordLogin) => Promise<T>,
): Promise<T> => {
  try {
    return await connect({ user, password });
  } catch (error) {
    if (otherPassword === undefined || !isRefusal(error)) throw error;
    return connect({ user, password: otherPassword });
  }
};
