import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { holdsSoon } from '../../../support/holds-soon.js';
import { ask, inOneSession } from './engine-mysql.harness.js';
import { ageLog, creatingEvent, enabledEvents, jobServers } from './engine-mysql.losses.js';
import { never } from '../engine.harness.js';
import { LEAVE_MS, TEST_TIMEOUT_MS, third, type GroupContext } from '../multi-primary-engine.contract-context.js';

/** Removes a member, so it comes last. */
export const keepingEvents = (context: GroupContext): void => {
  it(
    'runs each enabled event on one member, when its member is away, returns or is removed',
    async () => {
      const {
        harness: { engine, credentials },
        members,
      } = context;
      const [first, second, last] = third(context);
      const tend = () => ENGINE_DRIVERS['mysql']![1]!.jobs?.tend(jobServers(members), credentials.superuser);
      await inOneSession(last, [creatingEvent('daily'), creatingEvent('resting', 'DISABLE'), creatingEvent('paused')]);
      const [{ position } = {}] = await ask(last, 'SELECT @@gtid_executed AS position');
      for (const node of members) await ask(node, `DO WAIT_FOR_EXECUTED_GTID_SET('${String(position)}')`);
      await tend();
      await ageLog(first);
      await ask(last, 'ALTER EVENT app.paused DISABLE');
      await ask(last, 'STOP GROUP_REPLICATION');
      await holdsSoon(async () => {
        await tend();
        expect(await enabledEvents(first)).toEqual(['daily']);
      });
      await engine.joinGroup(last, members, credentials, never());
      expect(await Promise.all([first, second, last].map(enabledEvents))).toEqual([['daily'], [], []]);

      await inOneSession(first, ['CREATE DATABASE frozen', creatingEvent('idle', 'DISABLE').replace('app.', 'frozen.'), 'ALTER DATABASE frozen READ ONLY = 1']);
      await engine.leaveGroup(first, credentials, LEAVE_MS);
      const rest = members.filter((node) => node !== first);
      await Promise.all(rest.map((node) => engine.rememberMembers(node, rest, credentials)));
      expect((await Promise.all(rest.map(enabledEvents))).flat()).toEqual(['daily']);
    },
    TEST_TIMEOUT_MS,
  );
};
