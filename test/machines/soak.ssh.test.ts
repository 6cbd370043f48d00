// The short form of `./holdfast test soak`. HOLDFAST_TEST_ENGINES chooses one engine.
import { expect, it } from '@jest/globals';
import { Evidence } from '../soak/evidence.js';
import { describeRound, roundOf } from '../soak/schedule.js';
import { soak } from '../soak/soak.js';

const engine = process.env['HOLDFAST_TEST_ENGINES'] ?? 'postgresql';
/** Its switchover makes the holder the primary, so that the third round takes both away at once. */
const SEED = 217_799;
const TEST_MS = 14 * 60_000;

it(
  `${engine} on three servers over SSH keeps its writes, has one primary, and heals by itself`,
  async () => {
    expect([1, 2, 3].map((number) => describeRound(roundOf(SEED, number, 'apart')))).toEqual([
      expect.stringMatching(/^kill: the holder .* until writes resume/),
      expect.stringMatching(/^switchover: the grantor; restart of .*worker/),
      expect.stringMatching(/^isolate: the primary .* until writes resume/),
    ]);
    const evidence = Evidence.of('soak', `${engine}-${SEED}`, (line) => process.stdout.write(`${line}\n`));
    const { rounds, acknowledged } = await soak(
      { engine, layout: 'apart', addressOn: 'replica', seed: SEED, minutes: Infinity, rounds: [1, 3], load: 0 },
      evidence,
    );
    expect(rounds).toBe(3);
    expect(acknowledged).toBeGreaterThan(0);
  },
  TEST_MS,
);
