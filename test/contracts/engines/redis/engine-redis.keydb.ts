import type { EngineNode } from '@holdfast/domain';
import { KEYDB_SETTINGS } from '../../../../engines/src/redis/spec/settings.js';
import { ask, REDIS_CREDENTIALS } from './engine-redis.harness.js';
import { TEST_TIMEOUT_MS } from '../engine.contract-context.js';
import { deploy, type EngineHarness, type MakeEngineHarness, never } from '../engine.harness.js';

const { application } = REDIS_CREDENTIALS;

/** Where KeyDB differs from the rest of its family. */
export const keydbSpecifics = (make: MakeEngineHarness): void => {
  describe('the dialect of KeyDB', () => {
    let harness: EngineHarness, primary: EngineNode, replica: EngineNode;
    beforeAll(async () => {
      harness = await make();
      const cluster = await deploy(harness, 'dialect', 1);
      [primary, replica] = [cluster.primary, cluster.replicas[0] as EngineNode];
    }, TEST_TIMEOUT_MS);
    afterAll(() => harness.destroy(), TEST_TIMEOUT_MS);

    it('has every parameter that users may set, and does not contact its maker', async () => {
      const settings = (await ask(primary, ['CONFIG', 'GET', '*'])) as string[];
      expect(Object.keys(KEYDB_SETTINGS).filter((name) => !settings.includes(name))).toEqual(['default-user']);
      expect(await ask(primary, ['CONFIG', 'GET', 'enable-motd'])).toEqual(['enable-motd', 'no']);
    });

    it('lets the application name its connection, but not use the commands that ignore rights or roles', async () => {
      expect(await ask(primary, ['CLIENT', 'SETNAME', 'shop'], application)).toBe('OK');
      await expect(ask(primary, ['KEYDB.CRON', 'job', 'single', '1', 'return 1'], application)).rejects.toThrow('NOPERM');
      await expect(ask(replica, ['KEYDB.NHSET', 'nested.key', '1'], application)).rejects.toThrow('NOPERM');
    });

    it('finds that only one server expires a key, although their times of expiry always differ', async () => {
      const compare = (): Promise<unknown> => harness.engine.compareRows(replica, primary, harness.credentials, never());
      await ask(primary, ['HSET', 'session', 'user', '1']);
      await ask(primary, ['EXPIRE', 'session', '86400']);
      expect(await compare()).toEqual({ different: [], skipped: [] });
      await ask(replica, ['CONFIG', 'SET', 'replica-read-only', 'no']);
      await ask(replica, ['PERSIST', 'session']);
      expect(await compare()).toEqual({ different: ['db0'], skipped: [] });
    });
  });
};
