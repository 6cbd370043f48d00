import { DEFAULT_PROJECT } from '@holdfast/domain';
import { withCommandsIn } from '@holdfast/infra/configuration';
import type { Owner } from './owners.js';

/** Stands for a cluster's CA that has a successor, and is not yet retired. */
export const FORMER_AUTHORITY = 'former-authority';

/**
 * By the name in `secrets list`, without its owner's id. OWNER stands for the name of the cluster or the cloud account, or for the host's id.
 * SOURCE is the same, except for a standby: it has copies of its source's passwords and CA.
 */
const REPLACEMENTS: readonly (readonly [RegExp, string])[] = [
  [/^(master|audit)-key$/, 'secrets rotate master-key'],
  [/^payload-key\//, 'secrets rotate payload-key'],
  [/^answer-key$/, 'secrets rotate answer-key'],
  [/^cluster\/(superuser|replication|pool|check)$/, 'clusters rotate-passwords SOURCE'],
  [/^cluster\/application$/, 'credentials rotate SOURCE'],
  [/^cluster\/administrator$/, 'credentials rotate SOURCE --login administrator'],
  [/^cluster\/cdc$/, 'credentials rotate SOURCE --login cdc'],
  // A former key that encrypts stays until its backups have expired, so only the key that signs tells the age.
  [/^backup\/manifest$/, 'backups rotate-key OWNER'],
  [/^cloud\/login$/, 'clusters rotate-keys OWNER'],
  [/^host\/(?!.*jump)/, 'hosts rotate-keys OWNER'],
  [/^cluster\/authority$/, 'clusters rotate-ca SOURCE'],
  [/^former-authority$/, 'clusters retire-ca SOURCE'],
  [/^cloud-account\//, 'accounts rotate OWNER'],
];

export const withoutOwnerId = (name: string): string => name.replace(/^(cluster|backup|cloud|host)\/[^/]+\//, '$1/');

/** Returns the command that replaces a secret, if there is one. */
export const replacementOf = (name: string, owner: Partial<Owner> = {}): { readonly replaceWith?: string } => {
  const { name: own = '', source = own, project = DEFAULT_PROJECT } = owner;
  const words = REPLACEMENTS.find(([pattern]) => pattern.test(withoutOwnerId(name)))?.[1];
  if (words === undefined) return {};
  const command = `./holdfast ${words.replace(/OWNER|SOURCE/, (word) => (word === 'OWNER' ? own : source))}`;
  return { replaceWith: project === DEFAULT_PROJECT ? command : withCommandsIn(project, command) };
};
