// ColumnStore is not among the gate's servers, and these parts of its driver speak only to MariaDB.
import { jest } from '@jest/globals';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { startWithPausedEvents } from '../../../engines/src/mysql/columnstore/paused-events.js';
import { LAYOUT, SERVICE } from '../../../engines/src/mysql/layout.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { NEW_CREDENTIALS } from './backups-engines.scene.js';
import { never, PATIENCE_MS } from '../engines/engine.harness.js';

export const columnstoreOnMariadb = ({ scene, engine, column, EVENTS, TEST_MS, backup }) => {
  it(
    'takes no writes while ColumnStore’s driver has closed it, until a cancellation or repair',
    async () => {
      const [{ backups, server }, node] = [ENGINE_DRIVERS['columnstore'][0], await scene.installed('closed-1')];
      await engine.startAsPrimary(node, NEW_CREDENTIALS);
      await node.machine.removePath(LAYOUT.role);
      const { username: user, password } = NEW_CREDENTIALS.administrator;
      const write = () => column(node, 'CREATE OR REPLACE TABLE app.late (id INT PRIMARY KEY)', { user, password });
      const repair = () => server.resume({ members: [node], credentials: NEW_CREDENTIALS }, { signal: never(), onProgress: () => undefined });
      for (const reopen of [() => backups.admitClients(node, NEW_CREDENTIALS, true), repair]) {
        await backups.admitClients?.(node, NEW_CREDENTIALS, false);
        await expect(write()).rejects.toThrow(/read.only/);
        await reopen();
        await write();
      }
      await scene.remove(node);
    },
    TEST_MS,
  );

  it(
    'runs no event in a server that ColumnStore’s driver starts with paused events',
    async () => {
      const node = await scene.installed('held-1');
      const services = jest.spyOn(node.machine, 'ensureService');
      await scene.restore(node, backup());
      await engine.startAsPrimary(node, NEW_CREDENTIALS);
      const [service] = services.mock.calls.findLast(([{ name }]) => name === SERVICE)!;
      const [scheduler, usual] = [() => column(node, 'SELECT @@event_scheduler'), await node.machine.readFile(LAYOUT.config)];
      await node.machine.stopService(SERVICE, { timeoutMs: PATIENCE_MS, killAfterTimeout: false });
      await startWithPausedEvents({ node, credentials: NEW_CREDENTIALS }, async () => {
        await node.machine.ensureService(service);
        await holdsSoon(async () => expect(await scheduler()).toEqual(['OFF']));
      });
      expect([await column(node, EVENTS), await scheduler()]).toEqual([['daily DISABLED', 'paused DISABLED'], ['ON']]);
      expect(await node.machine.readFile(LAYOUT.config)).toBe(usual);
      expect(await ENGINE_DRIVERS['columnstore'][0].backups.howToResumeJobs(node)).toMatch(/: ALTER EVENT `app`.`daily` ENABLE;$/);
      await scene.remove(node);
    },
    TEST_MS,
  );
};
