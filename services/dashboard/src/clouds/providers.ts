import TRAITS from '../api/traits.generated.json';

/** Reads a flag of the domain's `ProviderTraits`. False for an unknown provider. */
export const providerHas = (provider: unknown, trait: keyof (typeof TRAITS.providers)[number]): boolean =>
  TRAITS.providers.find(({ id }) => id === provider)?.[trait] === true;

export const isCloud = (provider: unknown): boolean => providerHas(provider, 'isCloud');

/** By id. */
export const CLOUD_TITLES: Readonly<Record<string, string>> = Object.fromEntries(
  TRAITS.providers.flatMap((each) => (each.isCloud ? [[each.id, each.title]] : [])),
);

/** The fields whose values mean nothing at another provider. */
export const CLOUD_CHOICES: readonly string[] = ['account', 'region', 'size', 'disk'];

/** A change that empties these fields. */
export const emptied = (names: readonly string[] = []): Record<string, undefined> => Object.fromEntries(names.map((name) => [name, undefined]));
