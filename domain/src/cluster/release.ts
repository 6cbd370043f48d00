// A released cluster runs on without Holdfast. It is recorded as deleted, so that earlier versions leave it alone too.

export const RELEASE_GUIDE = 'docs/how-to/release-a-cluster.md';

/** Where the owner finds the passwords and keys, on each node. */
export const OWNER_FOLDER = '/var/lib/holdfast/owner';

/** In a host's marker, in place of an installation's id. Every version of Holdfast refuses a host whose marker is not its own. */
export const RELEASED_OWNER = 'released';

/** In each repository of a released cluster. A Holdfast that is recovered from an earlier backup of itself removes nothing where it finds this. */
export const RELEASE_NOTE = { prefix: 'released/', name: 'released/note' } as const;

export const RELEASED_HOST = {
  code: 'host-taken',
  detail: 'It belongs to a cluster that was released, so Holdfast leaves it alone. To use it again, save its data and reinstall its system.',
} as const;

export interface ReleasedServer {
  readonly id: string;
  readonly name: string;
  readonly address: string;
}

export const releasedText = (name: string): string => `Cluster ${name} was released to its owner, and Holdfast no longer manages it: see ${RELEASE_GUIDE}.`;
