import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { Pace } from './pace.js';

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

it('starts one round at once, and one more for all facts that follow soon', () => {
  const round = jest.fn();
  const pace = new Pace(round);
  for (let step = 0; step < 5; step += 1) pace.request([{ type: 'StepCompleted' }]);
  expect(round).toHaveBeenCalledTimes(1);
  jest.runAllTimers();
  expect(round).toHaveBeenCalledTimes(2);
  pace.request([{ type: 'StepCompleted' }]);
  expect(round).toHaveBeenCalledTimes(3);
});

it('does not hold back the end of an operation', () => {
  const round = jest.fn();
  const pace = new Pace(round);
  pace.request([{ type: 'StepStarted' }]);
  pace.request([{ type: 'StepCompleted' }, { type: 'OperationSucceeded' }]);
  expect(round).toHaveBeenCalledTimes(2);
});
