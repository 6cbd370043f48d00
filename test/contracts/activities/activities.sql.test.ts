import { SqlChangeRefused, userPasswordReference } from '@holdfast/domain';
import { expect, it } from '@jest/globals';
import { Scene } from './activities.harness.js';
import { keys, store } from './activities.store.js';

it('a change does not wait for a statement whose primary has vanished', async () => {
  const scene = new Scene(store, keys);
  await scene.serving();
  const apply = (): Promise<never> => new Promise(() => scene.world.machines.delete(scene.id(1)));
  Object.assign(scene.driver().sql, { apply });
  expect(await scene.failureOf((a, c) => a.applySqlChange(c, { action: 'drop-database', name: 'large' }))).toMatchObject({ type: 'primary-lost' });
});

it.each([
  ['drop database', 'unknown-database', ['SqlObjectChanged'], 'kept'],
  ['drop user', 'unknown-user', ['SqlObjectChanged'], 'destroyed'],
  ['drop user', 'user-owns-objects', [], 'kept'],
] as const)('the undo of %s records what is gone: %s', async (action, code, events, password) => {
  const scene = new Scene(store, keys);
  await scene.serving();
  const reference = userPasswordReference(scene.clusterId, 'old');
  await scene.secrets.put(reference, 'kept');
  Object.assign(scene.driver().sql, { check: () => Promise.reject(new SqlChangeRefused(code, 'No.')) });
  for (let attempt = 0; attempt < 2; attempt += 1) await scene.run((a, c) => a.withdrawSqlChange(c, { action, name: 'old' }));
  expect([await scene.recorded(), await scene.secrets.get(reference).catch(() => 'destroyed')]).toEqual([events, password]);
});
