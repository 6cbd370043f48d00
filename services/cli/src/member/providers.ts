// Members never offer the providers whose machines run on the worker's host: those would be out of reach after a move,
// and `local` nodes would run as the account that holds the keys.
import { CLOUD_PROVIDER_IDS, splitList } from '@holdfast/domain/grammar';

const ON_WORKER_HOST: readonly string[] = ['local', 'docker'];

/** Narrows a value of HOLDFAST_PROVIDERS for members. Returns `none` if nothing is left, since an empty value would allow every provider. */
export const providersOfMembers = (setting: string = ''): string => {
  const named = splitList(setting);
  const allowed = named.length === 0 ? ['ssh', ...CLOUD_PROVIDER_IDS] : named;
  return allowed.filter((provider) => !ON_WORKER_HOST.includes(provider)).join(',') || 'none';
};

/** The providers in a value of HOLDFAST_PROVIDERS that members do not offer. */
export const barredProvidersIn = (setting: string = ''): string[] => ON_WORKER_HOST.filter((provider) => splitList(setting).includes(provider));
