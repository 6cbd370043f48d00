import { join } from 'node:path';
import { expect } from '@jest/globals';
import { hasPeers } from '@holdfast/domain';
import { leftovers } from '../../support/leftovers.js';
import { isPostgresql, type Chapter } from '../chapter.js';
import type { Life } from '../life.js';
import { restoresRows, USERS_NOT_KEPT } from './backups.js';
import { poolOf } from './beginning.js';
import { CAPTURE_ENDS, rotate } from './settings.js';

export const END: readonly Chapter[] = [
  {
    name: 'undelete',
    operations: ['delete-cluster', 'undelete-cluster'],
    run: async (life) => {
      const { operator, journey, site } = life;
      // So that the chapter finds the same when it runs alone.
      if ((await life.cluster()).logins?.application === undefined) await rotate(life);
      await life.capture.stop();
      const deleteAndUndelete = async () => {
        await deleteCluster(life);
        if (!(await restoresRows(journey))) life.application.acknowledged = [];
        return operator.run('undelete-cluster', journey.provider === 'ssh' ? site.placement : {});
      };
      // The deletion of peers does not disconnect clients before the last backup.
      await life.compare(await (hasPeers(journey) ? life.withoutWriters(deleteAndUndelete) : deleteAndUndelete()), CAPTURE_ENDS, USERS_NOT_KEPT);
      if (isPostgresql(journey)) await life.compare(await operator.run('enable-pool', poolOf(journey)), [/^cluster\/pool$/, /pool/]);
    },
  },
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
];

const deleteCluster = async (life: Life, input: object = {}): Promise<void> => {
  const { id } = await life.cluster();
  await life.operator.run('delete-cluster', input);
  expect(await life.site.strayMachines([])).toEqual([]);
  expect(await leftovers(life.stack, id)).toEqual({ processes: [], directories: [] });
};
