import { isAbsolute } from 'node:path';
import { originOf } from './clouds.js';

/** The Vault or OpenBao that may wrap the master key; see docs/how-to/replace-secrets.md. */
export interface VaultSettings {
  readonly url: string;
  /** A file rather than a variable, which child processes would inherit and an agent could not renew. */
  readonly tokenFile: string;
}

export const readVaultSettings = (env: NodeJS.ProcessEnv, Failure: new (message: string) => Error): VaultSettings | undefined => {
  const { HOLDFAST_VAULT_URL: address = '', HOLDFAST_VAULT_TOKEN_FILE: tokenFile = '' } = env;
  if (address === '' && tokenFile === '') return undefined;
  const url = originOf(address);
  if (url === undefined) {
    throw new Failure('HOLDFAST_VAULT_URL must be an address without a path, such as https://vault.example.org:8200. Plain HTTP is allowed only on localhost.');
  }
  if (!isAbsolute(tokenFile)) throw new Failure('HOLDFAST_VAULT_TOKEN_FILE must be an absolute path when HOLDFAST_VAULT_URL is set.');
  return { url, tokenFile };
};
