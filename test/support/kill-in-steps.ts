import { expect } from '@jest/globals';
import type { OperationPlan } from '@holdfast/domain';
import type { TestStack } from './test-stack.js';
import { stepStarted } from './truth.js';

const STEP_MS = 240_000;

/** Kills the worker as each matching step of the plan begins. Throws unless the operation succeeds. */
export const killWorkerInSteps = async (stack: TestStack, operationId: string, pattern = /./): Promise<void> => {
  const [accepted] = await stack.store.readOperationBounds(operationId);
  const steps = (accepted?.data as { plan: OperationPlan }).plan.steps.filter(({ name }) => pattern.test(name));
  expect(steps).not.toEqual([]);
  for (const { name } of steps) {
    await stepStarted(stack, operationId, name, STEP_MS).catch(async (cause: unknown) => {
      const { state, problem, stuck } = (await stack.api.get(`/operations/${operationId}`)).body;
      throw new Error(`${name} did not begin: ${JSON.stringify({ state, problem, stuck })}`, { cause });
    });
    await stack.kill('worker');
    await stack.startPart('worker');
  }
  await stack.succeeded(operationId);
};
