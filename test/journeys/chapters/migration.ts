import { expect } from '@jest/globals';
import { acknowledges } from '../../support/acknowledges.js';
import { startForeignMysql } from '../../support/foreign-mysql.js';
import { startForeignRedis } from '../../support/foreign-redis.js';
import type { ForeignServer } from '../../support/foreign-server.js';
import { MigrationScene, startSource } from '../../support/migration-scene.js';
import { hasOnePrimary, isOnServers, isPostgresql, isSql, type Chapter } from '../chapter.js';
import type { Life } from '../life.js';
import { NAME } from '../operator.js';
import type { Journey } from '../table.js';

export const MIGRATION: readonly Chapter[] = [
  {
    name: 'migrate',
    operations: ['configure', 'validate', 'start', 'cancel', 'compare', 'cut-over', 'roll-back', 'finish'].map((verb) => `${verb}-migration`),
    // The source listens on loopback.
    isIn: (journey) => hasOnePrimary(journey) && !isOnServers(journey),
    needs: 'empty-cluster',
    run: async (life) => {
      const source = await sourceFor(life.journey);
      await migrate(life, new MigrationScene(life.stack, NAME, source)).finally(() => source.destroy());
      // It has tables for which switchovers and live upgrades are rightly refused.
      if (isSql(life.journey)) await life.operator.run('drop-database', { database: 'shop' });
      await life.settle();
    },
  },
];

const sourceFor = (journey: Journey): Promise<ForeignServer> => {
  const [engine, version] = [journey.engine, journey.versions[0]];
  if (isPostgresql(journey)) return startSource('postgresql');
  return engine === 'mysql' || engine === 'mariadb' ? startForeignMysql({ engine, version }) : startForeignRedis({ engine, version });
};

const migrate = async ({ operator }: Life, scene: MigrationScene): Promise<void> => {
  const start = async (input: object = {}) => {
    await operator.run('configure-migration', scene.foreign.source);
    await operator.run('start-migration', { ...(await scene.validate()), ...input });
  };
  await start();
  await operator.run('cancel-migration');
  expect(await scene.foreign.leftovers()).toEqual([]);

  await start({ forward: true });
  const shopper = await scene.shop(1);
  try {
    for (const verb of ['compare', 'cut-over', 'roll-back', 'cut-over', 'finish']) {
      await operator.run(`${verb}-migration`);
      await acknowledges(shopper, 5);
    }
  } finally {
    await shopper.stop();
  }
  expect(shopper.faultsIn(await scene.orders())).toEqual({ lost: [], doubled: [] });
};
