import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import type { RecordedFact } from '@holdfast/domain';
import { Pace } from './pace.js';

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

const fact = (type: string, meta: object = { step: 'install-engine' }) => ({ type, meta }) as RecordedFact;

it('starts one round at once, and one more for all facts that follow soon', () => {
  const round = jest.fn();
  const pace = new Pace(round);
  for (let step = 0; step < 5; step += 1) pace.request([fact('NodeProvisioned'), fact('StepCompleted')]);
  expect(round).toHaveBeenCalledTimes(1);
  jest.runAllTimers();
  expect(round).toHaveBeenCalledTimes(2);
  pace.request([fact('StepCompleted')]);
  expect(round).toHaveBeenCalledTimes(3);
});

it.each([fact('OperationSucceeded'), fact('OperationStuck'), fact('AlertAcknowledged', {})])('does not hold back $type', (awaited) => {
  const round = jest.fn();
  const pace = new Pace(round);
  pace.request([fact('StepStarted')]);
  pace.request([fact('StepCompleted'), awaited]);
  expect(round).toHaveBeenCalledTimes(2);
});
