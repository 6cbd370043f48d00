import { BACKUPS_STREAM_PREFIX, CLUSTER_FOLD, CLUSTER_STREAM_PREFIX, type EventStore } from '@holdfast/domain';

/** Finds the clusters whose backups need a keeper: those with events about backups, and those that are still to get their default repository. */
export class KeptClusters {
  /** By cluster id. A cluster's first event decides whether it wants the default, so each is read once. */
  private readonly wantsDefault = new Map<string, boolean>();

  constructor(private readonly store: Pick<EventStore, 'listStreams' | 'readState'>) {}

  async list(): Promise<string[]> {
    const ids = new Set((await this.store.listStreams(BACKUPS_STREAM_PREFIX)).map((stream) => stream.slice(BACKUPS_STREAM_PREFIX.length)));
    for (const stream of await this.store.listStreams(CLUSTER_STREAM_PREFIX)) {
      const id = stream.slice(CLUSTER_STREAM_PREFIX.length);
      if (!ids.has(id) && !this.wantsDefault.has(id)) {
        const cluster = (await this.store.readState(stream, CLUSTER_FOLD))?.state;
        if (cluster !== undefined && cluster.status !== 'absent') this.wantsDefault.set(id, cluster.defaultBackups?.outcome === 'scheduled');
      }
      if (this.wantsDefault.get(id) === true) ids.add(id);
    }
    return [...ids];
  }
}
