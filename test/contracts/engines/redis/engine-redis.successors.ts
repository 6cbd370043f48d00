import { appendFileSync, existsSync, readdirSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import type { EngineNode } from '@holdfast/domain';
import { ask, askConfirmed, powerCut } from './engine-redis.harness.js';
import { TEST_TIMEOUT_MS } from '../engine.contract-context.js';
import { deploy, type EngineHarness, type MakeEngineHarness, never } from '../engine.harness.js';

const HOUR_MS = 3_600_000;

/** The same write again and again, so that the ends of two logs align in many ways. */
const count = (primary: EngineNode, replicas: number, times: number): Promise<unknown> => askConfirmed(primary, replicas, Array.from({ length: times }, () => ['INCR', 'counter']));

const logsOf = ({ machine }: EngineNode): string[] => {
  const single = join(machine.dataDirectory, 'data/appendonly.aof');
  if (existsSync(single)) return [single];
  const folder = join(machine.dataDirectory, 'data/appendonlydir');
  return readdirSync(folder).filter((name) => /\.(?:aof|rdb)$/.test(name)).map((name) => join(folder, name));
};

const dateLogs = (node: EngineNode, ms: number): void => {
  for (const file of logsOf(node)) utimesSync(file, new Date(ms), new Date(ms));
};

/** Leaves a partial command, as a power cut does. The server truncates it at its next start. */
const tearLog = (node: EngineNode, writtenAtMs: number): void => {
  appendFileSync(String(logsOf(node).findLast((file) => file.endsWith('.aof'))), '*2\r\n$4\r\nIN');
  dateLogs(node, writtenAtMs);
};

/** Which replica has more where neither offsets nor logs tell. */
export const redisSuccessors = (name: string, make: MakeEngineHarness): void => {
  describe(`${name}: replicas whose logs do not align`, () => {
    let harness: EngineHarness;
    beforeAll(async () => void (harness = await make()), TEST_TIMEOUT_MS);
    afterAll(() => harness.destroy(), TEST_TIMEOUT_MS);

    /** `behind` is stopped at 100, and `ahead` has confirmed 150. */
    const apart = async (prefix: string): Promise<Record<'primary' | 'behind' | 'ahead', EngineNode>> => {
      const { primary, replicas } = await deploy(harness, prefix, 2);
      const [behind, ahead] = replicas as [EngineNode, EngineNode];
      await count(primary, 2, 100);
      await harness.engine.halt(behind);
      await count(primary, 1, 50);
      tearLog(behind, Date.now() - 1_000);
      return { primary, behind, ahead };
    };
    const verdict = async (one: EngineNode, other: EngineNode): Promise<unknown[]> => {
      const { engine, credentials } = harness;
      return [await engine.hasMore(one, other, credentials), await engine.hasMore(other, one, credentials), await engine.findRival?.([other, one], credentials)];
    };

    it('are not ranked by the time of a restart, and the one that is passed over is named', async () => {
      const { engine, credentials } = harness;
      const { primary, behind, ahead } = await apart('torn');
      await engine.halt(primary);
      await engine.start(behind, credentials);
      expect(await verdict(ahead, behind)).toEqual([true, false, behind.name]);
      // The clock of its machine is late.
      dateLogs(ahead, Date.now() - HOUR_MS);
      expect(await verdict(ahead, behind)).toEqual([true, false, behind.name]);

      // It was still written to long after the other one had lost its connection.
      const later = new Date(Date.now() + HOUR_MS);
      utimesSync(join(behind.machine.dataDirectory, 'last-write'), later, later);
      expect(await verdict(behind, ahead)).toEqual([true, false, ahead.name]);

      for (const node of [ahead, behind]) await engine.halt(node);
      dateLogs(ahead, Date.now() - HOUR_MS);
      tearLog(behind, Date.now() - 2 * HOUR_MS);
      for (const node of [ahead, behind]) await engine.start(node, credentials);
      expect(await verdict(ahead, behind)).toEqual([true, false, behind.name]);
    }, TEST_TIMEOUT_MS);

    it('are ranked for certain if one has followed a newer primary, whatever the times of their files', async () => {
      const { engine, credentials } = harness;
      const { primary, replicas } = await deploy(harness, 'term', 3);
      const [second, third, left] = replicas as [EngineNode, EngineNode, EngineNode];
      await count(primary, 3, 100);
      await engine.halt(primary);
      expect(await engine.findRival?.(replicas, credentials)).toBeUndefined();
      await engine.promote(second, credentials);
      await engine.followUpstream(third, second, credentials);
      await count(second, 1, 50);
      for (const node of [second, third]) await engine.halt(node);
      dateLogs(third, Date.now() - HOUR_MS);
      await engine.start(third, credentials);
      expect(await verdict(third, left)).toEqual([true, false, undefined]);
    }, TEST_TIMEOUT_MS);

    it('give a primary that returns the data of the one that has more', async () => {
      const { engine, credentials } = harness;
      const { primary, behind, ahead } = await apart('back');
      await powerCut(primary, async () => void (await count(primary, 1, 10)));
      await engine.start(behind, credentials);
      expect(await engine.reopenPrimary?.(primary, [behind, ahead], credentials, { signal: never(), withoutSilent: false })).toMatchObject({ source: ahead.name });
      expect(await ask(primary, ['GET', 'counter'])).toBe('160');
    }, TEST_TIMEOUT_MS);
  });
};
