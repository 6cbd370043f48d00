import { CLUSTER_FOLD, clusterStream, SecretNotFound, secretPrefix, type EventStore, type Secrets } from '@holdfast/domain';

/**
 * Keeps a worker that was paused until a cluster was deleted from bringing back any of its secrets. Secrets have no fencing tokens,
 * so each new one is checked afterwards, and destroyed again. Reading a secret that exists costs nothing more.
 */
export const guardDeletedClusters = (secrets: Secrets, store: EventStore): Secrets => {
  const checkOwner = async (reference: string): Promise<void> => {
    const clusterId = reference.split('/')[1] ?? '';
    if (!reference.startsWith(secretPrefix(clusterId))) return;
    const cluster = await store.readState(clusterStream(clusterId), CLUSTER_FOLD);
    if (cluster?.state.status === 'deleted') await secrets.destroy(reference);
  };
  return {
    ensure: (reference, make) =>
      secrets.get(reference).catch(async (error: unknown) => {
        if (!(error instanceof SecretNotFound)) throw error;
        const value = await secrets.ensure(reference, make);
        await checkOwner(reference);
        return value;
      }),
    put: (reference, value) => secrets.put(reference, value).then(() => checkOwner(reference)),
    replace: (reference, replaced, value) => secrets.replace(reference, replaced, value).finally(() => checkOwner(reference)),
    get: (reference) => secrets.get(reference),
    prepareNext: (reference) => secrets.prepareNext(reference),
    activateNext: (reference) => secrets.activateNext(reference),
    destroy: (prefix) => secrets.destroy(prefix),
  };
};
