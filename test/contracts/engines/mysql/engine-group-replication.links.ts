// Two members that have lost each other, while the third hears both. MySQL sometimes leaves them so after a crash; here locked accounts do.
import { expect, it } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { holdsSoon } from '../../../support/holds-soon.js';
import { never } from '../engine.harness.js';
import { expectWhole, type GroupContext, LEAVE_MS, look, SEEN_MS, TEST_TIMEOUT_MS, third, write } from '../multi-primary-engine.contract-context.js';
import { ask, inOneSession } from './engine-mysql.harness.js';

const setAccount = (on: EngineNode, { name }: EngineNode, to: 'LOCK' | 'UNLOCK') =>
  inOneSession(on, ['SET sql_log_bin = 0', `ALTER USER 'replica:${name}' ACCOUNT ${to}`]);

const shutOut = async (on: EngineNode, other: EngineNode) => {
  await setAccount(on, other, 'LOCK');
  const sessions = await ask(on, `SELECT ID AS id FROM information_schema.PROCESSLIST WHERE USER = 'replica:${other.name}'`);
  for (const { id } of sessions) await ask(on, `KILL ${String(id)}`);
};

export const losingEachOther = (context: GroupContext): void => {
  it(
    'reports two members that have lost each other, and restarts one of them in a repair',
    async () => {
      const { harness, members } = context;
      const { engine, credentials } = harness;
      const [first, second, last] = third(context);
      // The oldest member would expel one that it has lost.
      for (const node of [second, last]) {
        await engine.leaveGroup(node, credentials, LEAVE_MS);
        await engine.joinGroup(node, members, credentials, never());
      }
      await Promise.all([shutOut(second, last), shutOut(last, second)]);
      const probe = engine.probe(second, credentials.superuser);
      const unheard = [`${last.machine.address}:${last.port}`];
      await holdsSoon(async () => expect(await probe.look()).toMatchObject({ writable: true, unheard }), SEEN_MS).finally(() => probe.close());
      await write(context, first);

      const repair = engine.startGroup(members, credentials, never());
      const mend = async () => {
        await holdsSoon(async () => expect(await look(context, last)).not.toMatchObject({ writable: true }), SEEN_MS);
        await setAccount(second, last, 'UNLOCK');
        await holdsSoon(async () => void (await setAccount(last, second, 'UNLOCK')), SEEN_MS);
      };
      await Promise.all([repair, mend()]);
      await expectWhole(context, members);
      for (const node of members) await holdsSoon(async () => expect(await look(context, node)).not.toHaveProperty('unheard'));
    },
    TEST_TIMEOUT_MS,
  );
};
