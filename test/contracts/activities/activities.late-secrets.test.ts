// A worker is paused between its check of the lock and its write of a secret, while a later operation replaces that secret.
import { expect, it, jest } from '@jest/globals';
import { authorityReference, nextAuthorityReference, rotationReference, userPasswordReference } from '@holdfast/domain';
import { Scene } from './activities.harness.js';
import { keys, store } from './activities.store.js';

const authority = (name: string): string => `key of ${name}\n-----BEGIN CERTIFICATE-----\n${name}\n`;

const overtake = (scene: Scene, reference: string): void => {
  const { put, replace } = { ...scene.secrets };
  const pause = async (): Promise<void> => {
    await scene.nextOperation('add-node');
    await put(reference, 'of the later operation');
  };
  jest.spyOn(scene.secrets, 'put').mockImplementationOnce((...args) => pause().then(() => put(...args)));
  jest.spyOn(scene.secrets, 'replace').mockImplementationOnce((...args) => pause().then(() => replace(...args)));
};

it('a late stage of a CA’s replacement does not bring the former CA back', async () => {
  const scene = new Scene(store, keys);
  await scene.serving();
  const [present, next] = [authorityReference(scene.clusterId), nextAuthorityReference(scene.clusterId, scene.operationId)];
  await Promise.all([scene.secrets.put(present, authority('former')), scene.secrets.put(next, authority('next'))]);
  overtake(scene, present);
  expect(await scene.failureOf((a, c) => a.stageAuthority(c, next, 'trusted'))).toMatchObject({ type: 'lock-not-held' });
  expect(await scene.secrets.get(present)).toBe('of the later operation');
});

it('a user’s password that is published late does not replace a newer one', async () => {
  const scene = new Scene(store, keys);
  await scene.serving();
  const reference = userPasswordReference(scene.clusterId, 'reports');
  await scene.secrets.put(rotationReference(scene.clusterId, scene.operationId), 'late');
  overtake(scene, reference);
  expect(await scene.failureOf((a, c) => a.publishUserPassword(c, 'reports'))).toMatchObject({ type: 'lock-not-held' });
  expect(await scene.secrets.get(reference)).toBe('of the later operation');
});
