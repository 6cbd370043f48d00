import ssh2 from 'ssh2';

/** The comment of the keys that Holdfast makes, which nobody else has. scripts/keys.sh knows it too. */
const OWN_COMMENT = 'made-by-holdfast';

/** ssh2 drops a leading zero byte of the public key, which spoils one key in 256. */
export const newKey = (): string => {
  const key = ssh2.utils.generateKeyPairSync('ed25519', { comment: OWN_COMMENT }).private;
  return ssh2.utils.parseKey(key) instanceof Error ? newKey() : key;
};

export interface PublicKey {
  /** In base64. */
  readonly blob: string;
  /** For authorized_keys. */
  readonly line: string;
  readonly isOwn: boolean;
}

export const publicKeyOf = (privateKey: string): PublicKey => {
  const parsed = ssh2.utils.parseKey(privateKey);
  // The library's message may contain parts of the key.
  if (parsed instanceof Error) throw new Error('A stored SSH key cannot be read.');
  const blob = parsed.getPublicSSH().toString('base64');
  return { blob, line: `${parsed.type} ${blob} ${OWN_COMMENT}`, isOwn: parsed.comment === OWN_COMMENT };
};

export const isSameKey = (one: string, other: string): boolean => publicKeyOf(one).blob === publicKeyOf(other).blob;
