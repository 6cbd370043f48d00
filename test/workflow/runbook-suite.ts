import { beforeAll, describe, expect, it } from '@jest/globals';
import type { PlannedStep } from '@holdfast/domain';
import { givenOf, operationNamed, readRunbook } from '@holdfast/workflows/operations';
import { failing, hanging, nthOf } from './fakes/behaviours.js';
import { begun, callsOf, endData, journalOf, undone, type Entry, type FakeOperation } from './fakes/fake-world.js';
import { Harness, runWithoutTemporal, type Started } from './harness.js';
import { namesOf, undoOrder, upTo, withDeadline, type Scene } from './scenes.js';

const ALL_MS = 300_000;
/** Within it a step must come to its last call, beside all others on a busy computer. */
const SHORT_DEADLINE_MS = 2_500;
/** Only these are also late, cancelled and lost in each step. */
export const CHANGE_PRIMARY = ['promote-node', 'fail-over-cluster'];
const CAUSE = 'Its workflow was terminated in Temporal.';

/**
 * An operation on a real Temporal, step by step: it does what its plan says, and it fails here, is late here, is cancelled here, is
 * lost here. What each step and each undo calls is in the reviewed snapshot beside the test file.
 */
export const describeScenes = (scenes: readonly Scene[]): void => {
  const harness = new Harness();
  describe.each(scenes)('$name', (scene) => describeScene(harness, scene));
};

/** How one operation ended when something happened in one step. */
type Outcomes = ReadonlyMap<string, FakeOperation>;

const describeScene = (harness: Harness, { request }: Scene): void => {
  const { plan } = request.input;
  // A rolling change has the same steps for each node: those of the last are tried.
  const kindOf = ({ name, afterPointOfNoReturn }: PlannedStep): string => `${name.replace(/(?<=-node|-turn|take-over)-\d+$/, '')} ${afterPointOfNoReturn}`;
  const tried = plan.steps.filter((step) => plan.steps.findLast((other) => kindOf(other) === kindOf(step)) === step);
  const before = tried.filter((step) => !step.afterPointOfNoReturn);
  const after = plan.steps.filter((step) => step.afterPointOfNoReturn);
  let whole: FakeOperation;
  beforeAll(async () => {
    whole = await harness.run(request);
  }, ALL_MS);

  /** All at once: a test file has many operations, and each of them mostly waits. */
  const eachStep = async (steps: readonly PlannedStep[], run: (step: PlannedStep) => Promise<FakeOperation>): Promise<Outcomes> =>
    new Map(await Promise.all(steps.map(async (step) => [step.name, await run(step)] as const)));
  const lastCallOf = (step: PlannedStep): number => callsOf(whole, step.name).length;
  /** Some steps act only after a failure. */
  const acting = (): PlannedStep[] => tried.filter((step) => lastCallOf(step) > 0);
  const undoable = (): PlannedStep[] => acting().filter((step) => !step.afterPointOfNoReturn);
  /** Steps that give up are in rolling-change.test.ts. */
  const asking = (): PlannedStep[] => {
    const operation = operationNamed(plan.kind);
    const { steps } = readRunbook(operation, givenOf(operation, request.input.cluster!, request.input.input, plan));
    return acting().filter((step) => step.afterPointOfNoReturn && !steps.some(({ planned, givesUp }) => planned.name === step.name && givesUp));
  };

  /** Everything that was begun is undone, last one first, and never beside what it undoes. */
  const expectUndone = (world: FakeOperation, step: string): void => {
    const order = undoOrder(upTo(plan, step));
    expect(undone(world)).toEqual(order);
    expect(endData(world)['undone']).toEqual(order);
    for (const call of world.calls.filter(({ undoes }) => undoes)) expect(call.beside.filter(({ undoes }) => !undoes)).toEqual([]);
  };

  it('does every planned step and no other', () => {
    expect(whole.end?.type).toBe('OperationSucceeded');
    expect(begun(whole)).toEqual(namesOf(plan.steps));
    expect(whole.of('StepCompleted').map((data) => data.step)).toEqual(namesOf(plan.steps));
    expect(whole.of('PointOfNoReturnPassed').map((data) => data.step)).toEqual(namesOf(after).slice(0, 1));
    expect([...whole.of('StepFailed'), ...whole.of('StepUndone'), ...whole.of('OperationStuck')]).toEqual([]);
  });

  it('gives each attempt a higher fencing token', () => {
    const tokens = plan.steps.map((step) => new Set(whole.calls.filter((call) => call.step === step.name).map(({ fencingToken }) => fencingToken))).filter(({ size }) => size > 0);
    for (const each of tokens) expect(each.size).toBe(1);
    const sequence = tokens.map((each) => Number([...each][0]));
    expect(sequence).toEqual([...new Set(sequence)].sort((one, other) => one - other));
  });

  it(
    'that fails before its point of no return is undone whole, last one first, and calls what is in the snapshot',
    async () => {
      const outcomes = await eachStep(undoable(), async (step) => harness.run(request, { behaviour: failing(nthOf(step.name, 1)) }));
      for (const { name } of undoable()) {
        const world = outcomes.get(name) as FakeOperation;
        const problem = { code: 'disk-full', message: 'No space is left on the machine.', node: 'pg-000001', command: 'initdb', outputTail: 'no space' };
        expect(world.end?.type).toBe('OperationFailed');
        expect(endData(world)).toMatchObject({ step: name, problem });
        expect(world.of('StepFailed')).toEqual([expect.objectContaining({ step: name, attempt: 1, problem })]);
        expectUndone(world, name);
      }
      const last = outcomes.get(undoable().at(-1)?.name ?? '') as FakeOperation;
      const textOf = (calls: readonly string[]): string => [...calls].sort().join(', ');
      const undoes = (name: string): string => textOf(last.calls.filter((call) => call.undoes && call.step === name).map(({ text }) => text));
      const calls = plan.steps.map(({ name, undo }) => `${name}: ${textOf(callsOf(whole, name))}${'how' in undo ? `; undo: ${undoes(name)}` : ''}`);
      expect(calls).toMatchSnapshot();
    },
    ALL_MS,
  );

  it('does the same without Temporal, from each fact of the workflow on, and so does its undo', async () => {
    const failed = before.length === 0 ? [] : [await harness.run(request, { behaviour: failing(nthOf(undoable().at(-1)?.name ?? '', 1)) })];
    for (const model of [whole, ...failed]) {
      for (const written of prefixesOf(model)) {
        const { steps } = journalOf(written);
        const statusOf = (step: string): string => steps.find(({ name }) => name === step)?.status ?? 'running';
        const world = await runWithoutTemporal(request, written, (call) => (call.undoes ? undefined : model.behaviour(call)));
        const left = model.calls.filter(({ step, undoes }) => (undoes ? statusOf(step) !== 'undone' : statusOf(step) === 'running'));
        const undoesOrAll = (calls: typeof left): string[] => calls.filter(({ undoes }) => undoes || model === whole).map(({ step, text }) => `${step}: ${text}`).sort();
        expect(undoesOrAll(world.calls)).toEqual(undoesOrAll(left));
        expect(world.journal.map(({ type }) => type).filter((type) => type !== 'StepStarted')).toEqual(model.journal.map(({ type }) => type).filter((type) => type !== 'StepStarted'));
        expect(world.end?.type).toBe(model.end?.type);
      }
    }
  }, ALL_MS);

  if (!CHANGE_PRIMARY.includes(plan.kind)) return;

  it(
    'that fails after its point of no return asks a person, and goes on after a retry',
    async () => {
      const outcomes = await eachStep(asking(), async ({ name }) => {
        const started = await harness.start(request, { behaviour: failing(nthOf(name, 1)) });
        await started.stuck();
        await started.answer('retry', name);
        await started.result();
        return started.world;
      });
      for (const [step, world] of outcomes) {
        expect(world.of('OperationStuck')).toEqual([expect.objectContaining({ step, undoing: false, problem: expect.objectContaining({ code: 'disk-full' }) })]);
        expect(world.of('StepStarted').filter((data) => data.step === step).map((data) => data.attempt)).toEqual([1, 2]);
        expect(undone(world)).toEqual([]);
        expect(world.end?.type).toBe('OperationSucceeded');
      }
    },
    ALL_MS,
  );

  it(
    'that is late in a step does what its plan says: it is undone, or goes on while a person is told',
    async () => {
      const outcomes = await eachStep(acting(), async (step) => {
        let release: (value: unknown) => void = () => undefined;
        const released = new Promise((resolve) => (release = resolve));
        const started = await harness.start(request, {
          plan: withDeadline(plan, step.name, SHORT_DEADLINE_MS),
          behaviour: hanging(nthOf(step.name, lastCallOf(step)), step.whenOverdue === 'ask' ? released : undefined),
        });
        if (step.whenOverdue === 'ask') {
          await started.stuck();
          release(undefined);
        }
        await started.result();
        return started.world;
      });
      for (const step of acting()) {
        const world = outcomes.get(step.name) as FakeOperation;
        const overdue = expect.objectContaining({ step: step.name, problem: expect.objectContaining({ code: 'deadline-exceeded' }) });
        expect(world.of('StepFailed')).toEqual([overdue]);
        if (step.whenOverdue === 'undo') {
          expect(world.end?.type).toBe('OperationFailed');
          expectUndone(world, step.name);
        } else {
          expect(world.of('OperationStuck')).toEqual([overdue]);
          expect(callsOf(world, step.name).sort()).toEqual(callsOf(whole, step.name).sort());
          expect(world.end?.type).toBe('OperationSucceeded');
        }
      }
    },
    ALL_MS,
  );

  it(
    'that is cancelled is undone whole before its point of no return, and goes on after it',
    async () => {
      const refusals = new Map<string, string | undefined>();
      const outcomes = await eachStep(acting(), async (step) => {
        let release: (value: unknown) => void = () => undefined;
        const released = new Promise((resolve) => (release = resolve));
        const nth = lastCallOf(step);
        const started: Started = await harness.start(request, { behaviour: hanging(nthOf(step.name, nth), released) });
        await started.until(`call ${nth} of ${step.name}`, (world) => callsOf(world, step.name).length >= nth);
        refusals.set(step.name, await started.refusalOf('cancel', step.name));
        if (step.afterPointOfNoReturn) release(undefined);
        await started.result();
        return started.world;
      });
      for (const { name, afterPointOfNoReturn } of acting()) {
        const world = outcomes.get(name) as FakeOperation;
        expect([name, refusals.get(name)]).toEqual([name, afterPointOfNoReturn ? 'answer-not-allowed' : undefined]);
        expect(world.end?.type).toBe(afterPointOfNoReturn ? 'OperationSucceeded' : 'OperationCancelled');
        if (!afterPointOfNoReturn) expectUndone(world, name);
      }
    },
    ALL_MS,
  );

  const resumed = (written: readonly Entry[], direction: 'forward' | 'undo'): Promise<FakeOperation> =>
    harness.run(request, { written, resume: { direction, journal: journalOf(written), cause: CAUSE } });

  it(
    'that is lost after any of its facts continues where it was, or is undone before its point of no return',
    async () => {
      const prefixes = prefixesOf(whole);
      const [forward, backward] = await Promise.all((['forward', 'undo'] as const).map((direction) => Promise.all(prefixes.map((written) => resumed(written, direction)))));
      for (const [index, written] of prefixes.entries()) {
        const journal = journalOf(written);
        const completed = journal.steps.filter(({ status }) => status === 'completed').map(({ name }) => name);
        const world = forward?.[index] as FakeOperation;
        expect(world.end?.type).toBe('OperationSucceeded');
        expect(world.calls.map(({ step, text }) => `${step}: ${text}`).sort()).toEqual(whole.calls.filter(({ step }) => !completed.includes(step)).map(({ step, text }) => `${step}: ${text}`).sort());
        const back = backward?.[index] as FakeOperation;
        expect(back.end?.type).toBe(journal.pointOfNoReturnPassed ? 'OperationSucceeded' : 'OperationUndone');
        if (!journal.pointOfNoReturnPassed) expect(undone(back)).toEqual(undoOrder(plan.steps.filter(({ name }) => journal.steps.some((step) => step.name === name))));
      }
    },
    ALL_MS,
  );

  // Nothing to undo where the first step is past the point of no return.
  if (before.length > 0) {
    it(
      'that is lost while it fails and is undone never goes forward again',
      async () => {
        const failed = await harness.run(request, { behaviour: failing(nthOf(undoable().at(-1)?.name ?? '', 1)) });
        // From the moment in which the failure is written.
        const prefixes = prefixesOf(failed).filter((written) => written.some((entry) => entry.event.type === 'StepFailed'));
        expect(prefixes.length).toBeGreaterThan(0);
        for (const world of await Promise.all(prefixes.map((written) => resumed(written, 'forward')))) {
          expect(world.end).toMatchObject({ type: 'OperationFailed', data: { step: undoable().at(-1)?.name } });
          expect(world.calls.filter(({ undoes }) => !undoes)).toEqual([]);
          expect(undone(world)).toEqual(undone(failed));
        }
      },
      ALL_MS,
    );
  }
};

const prefixesOf = ({ log }: FakeOperation): (readonly Entry[])[] => log.map((_, length) => log.slice(0, length));
