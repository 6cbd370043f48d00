import type { BackupAccess } from '@holdfast/activities';
import type { ExistingCluster, Repository } from '@holdfast/domain';

/** A node keeps the login that it got for its last backup, which may be the whole one. This replaces it once a repository confines the nodes. */
export class NodeConfinement {
  /** Pairs of a node's id and a repository's. */
  private readonly done = new Set<string>();

  constructor(private readonly access: BackupAccess) {}

  async apply(cluster: ExistingCluster, repositories: readonly Repository[], nodeId: string): Promise<void> {
    for (const repository of repositories) {
      const pair = `${nodeId} ${repository.id}`;
      if (repository.hasConfinedNodes !== true) this.done.delete(pair);
      else if (!this.done.has(pair)) {
        await (await this.access.open(repository)).attach((await this.access.node(cluster, nodeId)).machine);
        this.done.add(pair);
      }
    }
  }
}
