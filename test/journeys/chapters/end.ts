import { join } from 'node:path';
import { expect } from '@jest/globals';
import { leftovers } from '../../support/leftovers.js';
import { writeThroughEndpoint } from '../../support/write-through-endpoint.js';
import { capturesChanges, isOfPeers, type Chapter } from '../chapter.js';
import type { NamedChange } from '../differences.js';
import type { Life } from '../life.js';
import { ACME } from './acme.js';
import { USERS_NOT_KEPT } from './backups.js';
import { CAPTURE_ENDS, rotate } from './settings.js';

const SLOTS_ARE_GONE: NamedChange = [/^slot\/|^cluster\/cdc$/, /Create the slots again/];

export const END: readonly Chapter[] = [
  {
    name: 'undelete',
    operations: ['delete-cluster', 'undelete-cluster'],
    run: async (life) => {
      const { operator, journey, site } = life;
      // So that the chapter finds the same when it runs alone.
      if ((await life.cluster()).logins?.application === undefined) await rotate(life);
      // Clients keep the former password, which is in its grace period.
      await life.compare(await operator.run('rotate-credentials', { login: 'administrator' }), [/admin_alt/, /admin_alt/]);
      await life.capture.stop();
      const capturePassword = async () => capturesChanges(journey) && (await operator.get('/credentials?login=cdc')).password;
      const password = await capturePassword();
      const deleteAndUndelete = async () => {
        await deleteCluster(life);
        return operator.run('undelete-cluster', journey.provider === 'ssh' ? site.placement : {});
      };
      // The deletion of peers does not disconnect clients before the last backup.
      await life.compare(await (isOfPeers(journey) ? life.withoutWriters(deleteAndUndelete) : deleteAndUndelete()), SLOTS_ARE_GONE, USERS_NOT_KEPT);
      expect(await capturePassword()).toBe(password);
      if (capturesChanges(journey)) await life.compare(await life.capture.enable(), CAPTURE_ENDS);
    },
  },
  ACME,
  {
    name: 'delete',
    operations: ['delete-cluster'],
    needs: 'cluster-to-delete',
    run: async (life) => {
      await deleteCluster(life, { noBackup: true });
      const { secrets, stack } = life;
      expect(await secrets.find(await secrets.everySecret(), join(stack.configuration.home, 'log'))).toEqual([]);
    },
  },
  {
    // Last, since its host is not given back. machines/release.ssh has a cluster with replicas.
    name: 'release',
    operations: ['release-cluster'],
    isIn: ({ provider }) => provider === 'ssh',
    needs: 'nothing',
    run: async ({ stack, operator, journey: { engine, versions, provider } }) => {
      await operator.run('deploy-cluster', { name: 'leaving', engine, version: versions[0], provider, mode: 'single', nodes: 1 });
      const writer = await writeThroughEndpoint(stack, 'leaving');
      await operator.run('release-cluster', {}, { cluster: 'leaving' });
      await writer.nextAcknowledged(60_000);
      expect(await writer.stop()).toMatchObject({ brokenCount: 0, missingIds: [] });
    },
  },
];

const deleteCluster = async (life: Life, input: object = {}): Promise<void> => {
  const { id } = await life.cluster();
  await life.operator.run('delete-cluster', input);
  expect(await life.site.strayMachines([])).toEqual([]);
  expect(await leftovers(life.stack, id)).toEqual({ processes: [], directories: [] });
};
