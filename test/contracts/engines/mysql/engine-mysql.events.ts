import { expect, it } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { ask } from './engine-mysql.harness.js';
import { TEST_TIMEOUT_MS } from '../engine.contract-context.js';
import { type EngineHarness, never, PATIENCE_MS, switchOver, type TestCluster } from '../engine.harness.js';

/** Makes the server refuse every change of an event in the database `frozen`, or of any. Returns what ends that. */
const refuseChanges = async (primary: EngineNode, replica: EngineNode): Promise<() => Promise<unknown>> => {
  const [{ version } = {}] = await ask(replica, 'SELECT VERSION() AS version');
  if (!String(version).includes('MariaDB')) {
    await ask(primary, 'ALTER DATABASE frozen READ ONLY = 1');
    return () => ask(replica, 'ALTER DATABASE frozen READ ONLY = 0');
  }
  await ask(replica, 'SET GLOBAL TRANSACTION READ ONLY');
  return () => ask(replica, 'SET GLOBAL TRANSACTION READ WRITE');
};

export const refusedEvents = (context: { readonly harness: EngineHarness; readonly cluster: TestCluster; readonly replica: EngineNode }): void => {
  it(
    'is promoted although it cannot enable a scheduled event, and names that',
    async () => {
      const { harness, cluster, replica } = context;
      const [{ engine, credentials }, { primary }] = [harness, cluster];
      await ask(primary, 'CREATE DATABASE frozen');
      await ask(primary, 'CREATE EVENT frozen.nightly ON SCHEDULE EVERY 1 DAY DO DO 0');
      await engine.waitUntilCaughtUp(replica, primary, credentials, never());
      await engine.reserveReplica(replica, primary.name, credentials);
      await engine.prepareSwitchover(primary, replica, credentials);
      const allowChanges = await refuseChanges(primary, replica);
      await engine.waitForPosition(replica, await engine.fence(primary, credentials, PATIENCE_MS), credentials, PATIENCE_MS);
      const told = await engine.promote(replica, credentials).finally(allowChanges);
      const repeated = await engine.promote(replica, credentials);
      const events = await ask(replica, "SELECT STATUS AS status FROM information_schema.EVENTS WHERE EVENT_SCHEMA = 'frozen'");
      await ask(replica, 'DROP DATABASE frozen');
      await engine.rejoinAsReplica(primary, replica, credentials, never());
      await engine.waitUntilCaughtUp(primary, replica, credentials, never());
      await switchOver(harness, replica, primary, []);
      expect(told).toEqual({ notice: expect.stringMatching(/do not run on .*`frozen`\.`nightly` \(.*read only.*ALTER EVENT/i) });
      expect([repeated, events]).toEqual([undefined, [{ status: 'ENABLED' }]]);
    },
    TEST_TIMEOUT_MS,
  );
};
