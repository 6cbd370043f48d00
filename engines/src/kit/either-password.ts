import type { PasswordLogin } from '@holdfast/domain';

/** During a rotation, a server with one password for each account may have either. The first is tried again, since it may be set between the attempts. */
export const loginsToTry = ({ user, password, otherPassword }: PasswordLogin): PasswordLogin[] =>
  (otherPassword === undefined ? [password] : [password, otherPassword, password]).map((each) => ({ user, password: each }));

/** Returns the first result of `logIn` that is no refusal, or throws the last refusal. */
export const withEitherPassword = async <T>(
  login: PasswordLogin,
  logIn: (login: PasswordLogin) => Promise<T>,
  isRefusal: (error: unknown) => boolean,
): Promise<T> => {
  let refusal: unknown;
  for (const each of loginsToTry(login)) {
    try {
      return await logIn(each);
    } catch (error) {
      if (!isRefusal(error)) throw error;
      refusal = error;
    }
  }
  throw refusal;
};
