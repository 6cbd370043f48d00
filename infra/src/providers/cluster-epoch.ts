import { setTimeout as delay } from 'node:timers/promises';
import {
  ABSENT_CLUSTER,
  CLUSTER_FOLD,
  clusterIdOfMachine,
  clusterStream,
  CONTROL_PLANE_STREAM,
  ControlPlaneSuperseded,
  machineIdsOf,
  StaleFencingToken,
} from '@holdfast/domain';
import type { ControlPlaneRecovered, EventStore, Provider } from '@holdfast/domain';

const ANSWER_MS = 10_000;

/** See `FencingOptions.epoch`. */
export const readEpoch = async (store: EventStore): Promise<number> =>
  ((await store.readStream(CONTROL_PLANE_STREAM)).at(-1)?.data as ControlPlaneRecovered['data'] | undefined)?.epoch ?? 0;

/** The first machine that answers decides, so that a lost one delays nothing. Silent machines refuse nothing. */
const requireOurs = async (get: Provider['get'], store: EventStore, clusterId: string): Promise<void> => {
  const cluster = (await store.readState(clusterStream(clusterId), CLUSTER_FOLD))?.state ?? ABSENT_CLUSTER;
  const answers = machineIdsOf(cluster).map(async (machineId) =>
    (await get(machineId, { fencingToken: 0 })).assertFencingToken().catch((error: unknown) => {
      if (error instanceof StaleFencingToken) return error;
      throw error;
    }),
  );
  const answer = await Promise.race([Promise.any(answers).catch((silence: unknown) => silence), delay(ANSWER_MS, undefined, { ref: false })]);
  if (answer instanceof ControlPlaneSuperseded) throw answer;
};

/** For the changes that a provider makes by itself. */
export const requireOwnCluster = async (provider: Pick<Provider, 'get'>, store: EventStore, clusterId: string): Promise<void> => {
  const epoch = await readEpoch(store);
  await requireOurs((machineId, fencing) => provider.get(machineId, { epoch, ...fencing }), store, clusterId);
};

/** Changes at a cloud that concern no machine, or one that may be off. They throw ControlPlaneSuperseded if the cluster was taken over. */
export const askingCluster = (provider: Provider, get: Provider['get'], store: EventStore): Partial<Provider> => {
  const guarded =
    <Rest extends unknown[], Result>(change: (id: string, ...rest: Rest) => Promise<Result>) =>
    async (id: string, ...rest: Rest): Promise<Result> => {
      await requireOurs(get, store, clusterIdOfMachine(id));
      return change(id, ...rest);
    };
  return {
    // At once, so that its undo cannot overtake it.
    ...(provider.reserveAddress && { reserveAddress: provider.reserveAddress.bind(provider) }),
    ...(provider.releaseAddress && { releaseAddress: guarded(provider.releaseAddress.bind(provider)) }),
    ...(provider.updateFirewall && { updateFirewall: guarded(provider.updateFirewall.bind(provider)) }),
    // Called before every use of a node, so it must be cheap.
    ...(provider.admitHoldfast && { admitHoldfast: provider.admitHoldfast.bind(provider) }),
    ...(provider.powerOn && { powerOn: guarded(provider.powerOn.bind(provider)) }),
    ...(provider.recoverFromResize && { recoverFromResize: guarded(provider.recoverFromResize.bind(provider)) }),
    ...(provider.growDisk && { growDisk: guarded(provider.growDisk.bind(provider)) }),
  };
};
