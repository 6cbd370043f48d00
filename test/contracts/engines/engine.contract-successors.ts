import type { EngineNode } from '@holdfast/domain';
import { TEST_TIMEOUT_MS } from './engine.contract-context.js';
import { deploy, type EngineHarness, join, type MakeEngineHarness, never, readRows, writeRows } from './engine.harness.js';

const numbers = (first: number, count: number): number[] => Array.from({ length: count }, (_, at) => first + at);

/**
 * Which replica takes over from a lost primary.
 *
 * @param endLogFile makes a log longer than what was written, where a promotion does that too
 */
export const successors = (name: string, make: MakeEngineHarness, endLogFile: (node: EngineNode) => Promise<unknown> = async () => undefined): void => {
  describe(`${name}: the successor of a lost primary`, () => {
    let harness: EngineHarness;
    beforeAll(async () => void (harness = await make()), TEST_TIMEOUT_MS);
    afterAll(() => harness.destroy(), TEST_TIMEOUT_MS);

    it(
      'has what was written after an earlier failover, however much another one has of what that gave up',
      async () => {
        const { engine, credentials } = harness;
        const { primary, replicas } = await deploy(harness, 'heir', 3);
        const [second, third, silent] = replicas as [EngineNode, EngineNode, EngineNode];
        const hasMore = async (): Promise<boolean[]> => [await engine.hasMore(silent, third, credentials), await engine.hasMore(third, silent, credentials)];
        for (const node of [second, third]) await engine.halt(node);
        for (const id of numbers(100, 5)) {
          await writeRows(harness, primary, numbers(10 * id, 10));
          await endLogFile(primary);
        }
        await engine.waitUntilCaughtUp(silent, primary, credentials, never());
        await engine.halt(primary);
        for (const node of [second, third]) await engine.start(node, credentials);
        expect(await hasMore()).toEqual([true, false]);

        await engine.halt(silent);
        await engine.promote(second, credentials);
        await engine.reserveReplica(second, third.name, credentials);
        await engine.followUpstream(third, second, credentials);
        await writeRows(harness, second, numbers(20, 10));
        await engine.waitUntilCaughtUp(third, second, credentials, never());
        const last = await harness.createNode('heir-5');
        await join(harness, last, second);
        await writeRows(harness, second, [30]);
        await engine.waitUntilCaughtUp(last, second, credentials, never());
        await engine.waitUntilCaughtUp(third, second, credentials, never());
        await engine.halt(second);
        await engine.start(silent, credentials);
        expect(await hasMore()).toEqual([false, true]);
        // A copy of the new primary, which got the rest as the others did.
        expect([await engine.hasMore(silent, last, credentials), await engine.hasMore(last, silent, credentials)]).toEqual([false, true]);
        expect([await engine.hasMore(third, last, credentials), await engine.hasMore(last, third, credentials)]).toEqual([false, false]);

        // Restarted, they know only what their files say.
        for (const node of [third, silent]) await engine.halt(node);
        for (const node of [third, silent]) await engine.start(node, credentials);
        expect(await hasMore()).toEqual([false, true]);
        expect(await readRows(harness, third)).toEqual([1, 2, 3, ...numbers(20, 11)]);
      },
      TEST_TIMEOUT_MS,
    );
  });
};
