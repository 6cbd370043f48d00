// How far the login that a cluster's nodes hold reaches. See "Confine the nodes" in docs/how-to/set-up-a-repository.md.
import type { RepositoryLogin } from '../ports/backups.js';
import type { RepositoryKind } from './backup-choice.js';

/** `shared`: the repository's own login. `own-cluster`: only this cluster's folder, where they can delete. `append-only`: there, they cannot. */
export const NODE_ACCESSES = ['shared', 'own-cluster', 'append-only'] as const;
export type NodeAccess = (typeof NODE_ACCESSES)[number];

/** A client of an append-only Borg can still delete archives, and the next expiry then frees their space. */
const BEST_ACCESS: Readonly<Record<RepositoryKind, NodeAccess>> = { s3: 'append-only', local: 'append-only', borg: 'own-cluster' };

export const confinesNodes = ({ confineNodes, nodeAccessKeyId }: RepositoryLogin): boolean => confineNodes ?? nodeAccessKeyId !== undefined;

export const nodeAccessOf = ({ kind }: { readonly kind: RepositoryKind }, hasConfinedNodes: boolean | undefined): NodeAccess =>
  hasConfinedNodes === true ? BEST_ACCESS[kind] : 'shared';

/** A new login that says nothing of the nodes keeps their confinement. Otherwise a script that replaces a key would hand it to them. */
export const keepingConfinement = (given: RepositoryLogin, former: RepositoryLogin): RepositoryLogin => {
  if ((given.confineNodes ?? given.nodeAccessKeyId ?? given.nodeSecretAccessKey) !== undefined || !confinesNodes(former)) return given;
  const { nodeAccessKeyId, nodeSecretAccessKey = '' } = former;
  return { ...given, confineNodes: true, ...(nodeAccessKeyId !== undefined && { nodeAccessKeyId, nodeSecretAccessKey }) };
};
