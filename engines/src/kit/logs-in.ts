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
