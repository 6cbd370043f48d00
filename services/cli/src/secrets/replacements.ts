import { DEFAULT_PROJECT } from '@holdfast/domain';
import { withCommandsIn } from '@holdfast/infra/configuration';

/** By the name in `secrets list`, without its owner's id. OWNER stands for the cluster's name or the host's address. */
const REPLACEMENTS: readonly (readonly [RegExp, string])[] = [
  [/^master-key$/, 'secrets rotate master-key'],
  [/^cluster\/authority$/, 'clusters rotate-ca OWNER'],
];

export const withoutOwnerId = (name: string): string => name.replace(/^(cluster|backup|cloud|host)\/[^/]+\//, '$1/');

/** Returns the command that replaces a secret, if there is one. */
export const replacementOf = (name: string, owner = '', project: string = DEFAULT_PROJECT): { readonly replaceWith?: string } => {
  const words = REPLACEMENTS.find(([pattern]) => pattern.test(withoutOwnerId(name)))?.[1];
  if (words === undefined) return {};
  const command = `./holdfast ${words.replace('OWNER', () => owner)}`;
  return { replaceWith: project === DEFAULT_PROJECT ? command : withCommandsIn(project, command) };
};
