// A member of a group applies a write some time after it was acknowledged: see docs/reference/known-limits.md.
import { expect, it } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { pause } from '../engine.harness.js';
import { expectWhole, repairAfterCrash, TEST_TIMEOUT_MS, third, write, type GroupContext } from '../multi-primary-engine.contract-context.js';
import { rowsOn } from '../multi-primary-engine.harness.js';
import { connectTo, MYSQL_CREDENTIALS, rowsOf } from './engine-mysql.harness.js';

/** Long enough for a read that does not wait. */
const READ_MS = 1_000;

const whileNotApplying = async <T>({ machine, port }: EngineNode, work: () => Promise<T>): Promise<T> => {
  const session = await connectTo(machine.address, port, MYSQL_CREDENTIALS.superuser);
  try {
    await session.query('FLUSH TABLES WITH READ LOCK');
    return await work();
  } finally {
    session.close();
  }
};

/** @param waitForWrites the statement with which a session asks for fresh reads */
export const applyingLate = (context: GroupContext, waitForWrites: string): void => {
  it(
    'shows a write that a member has not applied to a session that waits, and keeps it when the writer’s member is killed',
    async () => {
      const { harness, members, written } = context;
      const [first, behind] = third(context);
      await write(context, first);
      await expectWhole(context, members);
      const reader = await connectTo(behind.machine.address, behind.port);
      await reader.query(waitForWrites);
      const { fresh } = await whileNotApplying(behind, async () => {
        await write(context, first);
        const reading = rowsOf(reader).read();
        await Promise.race([reading, pause(READ_MS)]);
        return { fresh: reading };
      });
      expect(await fresh.finally(reader.close)).toContain(written.at(-1));

      await expectWhole(context, members);
      await whileNotApplying(behind, async () => {
        await write(context, first);
        expect(await rowsOn(harness, behind)).not.toContain(written.at(-1));
        await harness.kill(first);
      });
      await expectWhole(context, members);
      await repairAfterCrash(context);
    },
    TEST_TIMEOUT_MS,
  );
};
