import { CLOUD_PROVIDER_IDS } from '../../../../domain/src/grammar/cloud-credentials.js';

export const isCloud = (provider: unknown): boolean => CLOUD_PROVIDER_IDS.some((id) => id === provider);

/** The fields whose values mean nothing at another provider. */
export const CLOUD_CHOICES: readonly string[] = ['account', 'region', 'size', 'disk'];

/** A change that empties these fields. */
export const emptied = (names: readonly string[] = []): Record<string, undefined> => Object.fromEntries(names.map((name) => [name, undefined]));
