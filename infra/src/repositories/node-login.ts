// The login that a cluster's nodes get for a repository.
import { confinesNodes } from '@holdfast/domain';
import { authorizingScript, nodeKeyOf, type Authorization } from './node-keys.js';
import { failure, type Place } from './place.js';

/** When this process has last made sure that a server admits a cluster's confined nodes, by its address and their key. */
const authorizedAtMs = new Map<string, number>();
const AUTHORIZED_MS = 5 * 60_000;

/** Runs a script on the repository's server, and returns its output. */
export type ServerShell = (doing: string, script: string) => Promise<string>;

/** For confined nodes, it never falls back to the repository's own login. Throws RepositoryFailed. */
export const placeOfNodes = async (place: Place, mode: Exclude<Authorization, 'none'>, shell: ServerShell): Promise<Place> => {
  if (!confinesNodes(place.login)) return place;
  if (place.ssh !== undefined) {
    const { privateKey: sshPrivateKey, publicKey } = nodeKeyOf(place);
    const id = `${place.location.url} ${place.location.remotePath} ${publicKey}`;
    for (const [each, atMs] of authorizedAtMs) if (performance.now() - atMs > AUTHORIZED_MS) authorizedAtMs.delete(each);
    if (mode === 'add') await authorize(place, mode, shell);
    else if (!authorizedAtMs.has(id)) await authorize(place, mode, shell).then(() => authorizedAtMs.set(id, performance.now()));
    return { ...place, isConfined: true, login: { sshPrivateKey } };
  }
  const { nodeAccessKeyId: accessKeyId, nodeSecretAccessKey: secretAccessKey = '' } = place.login;
  if (accessKeyId !== undefined) return { ...place, isConfined: true, login: { accessKeyId, secretAccessKey } };
  const { nodeSessionOf } = await import('./s3-credentials.js');
  return { ...place, isConfined: true, login: await nodeSessionOf(place, `${place.base}/${place.clusterId}`) };
};

export const authorize = async (place: Place, mode: Authorization, shell: ServerShell): Promise<void> => {
  const doing = "Changing the nodes' key in ~/.ssh/authorized_keys, which needs a shell and flock,";
  const output = await shell(doing, authorizingScript(place, mode));
  if (!output.endsWith('authorized\n')) throw failure(place.location, 'repository-refused', doing, 'The server runs no script');
};
