import { describe, expect, it } from '@jest/globals';
import { waitDeadline, type WaitStart } from './wait-deadline.js';

type Entry = readonly [second: number, type: string, step: string];

const CONTEXT = { operationId: 'op-1', clusterId: 'cl-1', step: 'drain', actor: 'test' };
const factsOf = (entries: readonly Entry[]): never[] =>
  entries.map(([second, type, step]) => ({ type, data: { step }, at: new Date(second * 1000).toISOString() }) as never);

/** What is left of a wait of 300 s when the event store's clock shows 1000 s. */
const secondsLeft = async (journal: readonly Entry[], recorded: readonly Entry[] = [], start?: WaitStart): Promise<number> => {
  const ledger = { journalOf: async () => factsOf(journal), recordedBy: async () => factsOf(recorded), now: async () => new Date(1_000_000) };
  return Math.round(((await waitDeadline(ledger, CONTEXT, 300_000, start)) - performance.now()) / 10_000) * 10;
};

describe('the deadline of a wait', () => {
  it('counts from the first attempt of the step', async () => {
    const journal: Entry[] = [
      [100, 'StepStarted', 'check'],
      [800, 'StepStarted', 'drain'],
      [900, 'StepFailed', 'drain'],
      [990, 'StepStarted', 'drain'],
    ];
    expect(await secondsLeft(journal)).toBe(100);
  });

  it('may have passed', async () => {
    expect(await secondsLeft([[600, 'StepStarted', 'drain']])).toBe(-100);
  });

  it('is the whole wait without a start, and when the clock was set back', async () => {
    expect(await secondsLeft([])).toBe(300);
    expect(await secondsLeft([[2000, 'StepStarted', 'drain']])).toBe(300);
  });

  it('of an undo counts from the end of the undo before it', async () => {
    const journal: Entry[] = [
      [100, 'StepStarted', 'drain'],
      [800, 'UndoStarted', 'stop'],
    ];
    expect(await secondsLeft(journal)).toBe(100);
    expect(await secondsLeft([...journal, [950, 'StepUndone', 'stop']])).toBe(250);
  });

  it('counts from the first event of a type, if the step has recorded one', async () => {
    const journal: Entry[] = [[800, 'StepStarted', 'drain']];
    const recorded: Entry[] = [
      [900, 'EndpointRouted', 'drain'],
      [990, 'EndpointRouted', 'drain'],
    ];
    expect(await secondsLeft(journal, recorded, { after: 'EndpointRouted' })).toBe(200);
    expect(await secondsLeft(journal, [], { after: 'EndpointRouted' })).toBe(100);
  });
});
