import { expect } from '@jest/globals';
import { allNodesOf, holderOf } from '@holdfast/domain';
import { writeTo } from '../support/mode-truth.js';
import { readCluster } from '../support/truth.js';
import { NAME, PATIENCE_MS, type CloudScene } from './cluster.scene.js';

/** The account has so many servers, all of them the cluster's, and a floating address only at the endpoint's holder. */
export const expectBilled = async (scene: CloudScene, servers: number): Promise<void> => {
  const cluster = await readCluster(scene.stack, NAME);
  const holder = holderOf(cluster);
  const machines = [...allNodesOf(cluster), ...(cluster.endpoint && !holder ? [cluster.endpoint] : [])];
  const held = async (kind: 'server' | 'address') => (await scene.held(kind)).map(({ machine }) => machine?.publicAddress).sort();
  expect(machines).toHaveLength(servers);
  expect(await held('server')).toEqual(machines.map(({ address }) => address).sort());
  expect(await held('address')).toEqual(holder ? [holder.address] : []);
};

/** A client outside the cloud writes before, during and after the work, and loses nothing. */
export const underWrites = async (scene: CloudScene, work: () => Promise<unknown>): Promise<void> => {
  const writer = await writeTo(scene.stack, NAME);
  try {
    await writer.nextAcknowledged(PATIENCE_MS);
    await work();
    await writer.nextAcknowledged(PATIENCE_MS);
  } catch (problem) {
    await Promise.allSettled([writer.stop()]);
    throw problem;
  }
  expect((await writer.stop()).missingIds).toEqual([]);
};
