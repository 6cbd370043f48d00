import { EMPTY_JOURNAL, evolveJournal, SUCCESSOR_GONE } from '@holdfast/domain';
import { describe, expect, it } from '@jest/globals';
import * as fc from 'fast-check';
import { PRIMARY_LOST } from '../contracts/activity-context.js';
import { StepEntries } from './step-entries.js';
import * as rules from './step-rules.js';

const problem = (code = 'disk-full') => ({ code, message: 'It failed.' });
const LATE = problem('deadline-exceeded');
const undo = { title: '', do: async () => undefined };
const step = (name, { forward = false, whenOverdue = 'ask', ...more } = {}) => ({
  planned: { name, afterPointOfNoReturn: forward, whenOverdue },
  skippable: false,
  ...more,
});
const of = (name, attempt = 1) => new StepEntries({ operationId: 'o', clusterId: 'c', step: name }, attempt);
const done = (name, result) => [...of(name).started(), of(name).completed(0, result)];
const answered = (verb, name) => ({ event: { type: 'OperatorAnswered', data: { step: name, verb, actor: 'ann' } } });
const fold = (entries) => entries.flat().reduce((journal, { event }) => evolveJournal(journal, event), EMPTY_JOURNAL);

/** @param direction of a run that resumes from these entries */
const next = (steps, entries, { direction, missing, ...position } = {}) => {
  const journal = fold(entries);
  const listed = new Map(steps.filter(({ planned }) => planned.name !== missing).map((each) => [each.planned.name, each]));
  const resume = direction && { direction, journal, cause: 'Lost.' };
  return rules.nextAction(listed, { plan: { steps: steps.map(({ planned }) => planned) }, journal, nowMs: 60_000, resume, ...position });
};

describe('the next action', () => {
  const steps = [step('a', { undo: { ...undo, always: true } }), step('b'), step('c', { undo }), step('d', { forward: true }), step('e', { forward: true })];
  const inC = [done('a'), done('b'), of('c').started()];
  const afterC = [...inC, done('c')];
  const inD = [...afterC, of('d').started(true)];
  const [resumed, terminated, cancelled] = [{ direction: 'forward' }, { direction: 'undo' }, { isCancelled: true }];
  const closed = { windowEndsAt: new Date(0).toISOString() };
  const stopped = (outcome, name) => ({ stopped: { outcome, step: name } });
  const words = (action) => {
    if (action.do === 'step') return `${action.commits ? 'commit, ' : ''}step ${action.step.planned.name}`;
    const undos = (action.undos ?? []).map((due) => (due.isDone ? ` (${due.step})` : ` ${due.step}`)).join('');
    return `${action.do}${undos}: ${action.reason?.problem?.code ?? action.reason?.outcome ?? 'succeeded'} at ${action.at}`;
  };

  it.each([
    ['at the start', [], {}, 'step a'],
    ['after a skip', [of('a').started(), of('a').skipped('ann')], {}, 'step b'],
    ['in an interrupted step', inC, resumed, 'step c'],
    ['at the point of no return', afterC, {}, 'commit, step d'],
    ['past it', [...inD, done('d')], {}, 'step e'],
    ['after the last step', [...inD, done('d'), done('e')], {}, 'end: succeeded at e'],
    ['after a result that fails the operation', [...inD, done('d', { failsWith: problem() })], {}, 'end: disk-full at d'],
    ['after a failure', inC, stopped('failed', 'c'), 'undo c a: failed at c'],
    ['after a step that stopped before its start was journalled', inC.slice(0, 2), stopped('cancelled', 'c'), 'undo c a: cancelled at c'],
    ['after a failure of an earlier run', [...inC, of('c').failed(problem())], { ...resumed, interruptedAt: 'c' }, 'undo c a: disk-full at c'],
    ['in a step that was stuck', [...inC, of('c').failed(LATE), of('c').stuck({ problem: LATE, answers: [] })], resumed, 'step c'],
    ['when cancelled at the start', [], cancelled, 'undo a: cancelled at a'],
    ['when cancelled between steps', inC.slice(0, 2), cancelled, 'undo a: cancelled at c'],
    ['when cancelled at the point of no return', afterC, cancelled, 'undo c a: cancelled at d'],
    ['when cancelled past it', [...inD, done('d'), answered('cancel', 'd')], { ...cancelled, ...resumed }, 'step e'],
    ['when terminated before it', inC, terminated, 'undo c a: undone at d'],
    ['when terminated past it', inD, terminated, 'step d'],
    ['when aborted past it', inD, stopped('undone', 'd'), 'end: undone at d'],
    ['when the successor is gone', [...inD, of('d').failed(problem(SUCCESSOR_GONE))], stopped('failed', 'd'), 'undo c a: failed at d'],
    ['in an interrupted undo', [...inC, of('c').undoStarted(), of('c').undone()], resumed, 'undo (c) a: undone at d'],
    ['in a continued undo', inC, { continuation: { undo: { reason: { outcome: 'cancelled' }, left: ['a'] } } }, 'undo a: cancelled at d'],
    ['when the window has closed', [], closed, 'undo a: window-closed at a'],
    ['when it has closed since the start', [done('a')], closed, 'step b'],
    ['at a step that the runbook lacks', [done('a')], { missing: 'b' }, 'undo a: plan-mismatch at a'],
    ['at such a step past the point of no return', [...inD, done('d')], { missing: 'e' }, 'confirm-end: plan-mismatch at d'],
  ])('%s', (_, entries, position, expected) => expect(words(next(steps, entries, position))).toBe(expected));
});

const failed = (code, mayPass = false) => ({ ended: 'failed', problem: problem(code), mayPass });
const forward = { forward: true };
const cancel = rules.afterAnswer('a', { verb: 'cancel', actor: 'ann' });

it.each([
  ['is done despite a cancellation', {}, { ended: 'done', result: 7 }, cancel, { do: 'complete', result: 7 }],
  ['fails after a cancellation', {}, failed(), cancel, { do: 'stop', reason: { outcome: 'cancelled', step: 'a' } }],
  ['fails for good', {}, failed(), undefined, { do: 'fail', problem: problem(), uncommits: false }],
  ['fails for a while', { givesUp: true, whenOverdue: 'undo' }, failed('busy', true), undefined, { do: 'retry', problem: problem('busy') }],
  ['fails past the point of no return', forward, failed(), undefined, { do: 'retry', problem: problem() }],
  ['gives up', { ...forward, givesUp: true }, failed(), undefined, { do: 'complete', result: { gaveUp: problem(), notice: 'It failed.' } }],
  ['gives the operation up', { ...forward, givesUp: 'operation' }, failed(), undefined, { do: 'complete', result: { failsWith: problem() } }],
  ['loses its successor', forward, failed(SUCCESSOR_GONE), undefined, { do: 'fail', problem: problem(SUCCESSOR_GONE), uncommits: true }],
  ['can do without its lost primary', { ...forward, skippable: true }, failed(PRIMARY_LOST), undefined, { do: 'complete', result: { notice: 'It failed.' } }],
  ['needs its lost primary', forward, failed(PRIMARY_LOST), undefined, { do: 'retry', problem: problem(PRIMARY_LOST) }],
  ['loses its primary early', { skippable: true }, failed(PRIMARY_LOST), undefined, { do: 'fail', problem: problem(PRIMARY_LOST), uncommits: false }],
  ['is late, and must not be', { whenOverdue: 'undo' }, { ended: 'overdue' }, undefined, { do: 'fail', problem: LATE, uncommits: false }],
  ['is late', {}, { ended: 'overdue' }, undefined, { do: 'retry', problem: LATE }],
  ['is stopped by an answer', {}, { ended: 'stopped' }, undefined, { do: 'retry' }],
])('the action after an attempt that %s', (_, traits, end, answer, action) => expect(rules.afterAttempt(step('a', traits), end, LATE, answer)).toEqual(action));

it.each([
  [{}, 'disk-full', undefined, 'retry abort cancel'],
  [forward, 'disk-full', undefined, 'retry'],
  [{ ...forward, skippable: true }, 'disk-full', undefined, 'retry skip'],
  [forward, rules.HOST_AWAY, undefined, 'retry abort'],
  [forward, 'deadline-exceeded', problem(rules.HOST_AWAY), 'retry abort'],
  [forward, rules.HOST_ANSWERS, undefined, 'retry abort'],
])('a step %j that is stuck with %s after %j takes: %s', (traits, code, last, verbs) => {
  expect(rules.questionOf(step('a', traits), problem(code), last).answers.join(' ')).toBe(verbs);
});

it.each([
  ['a skip', true, [answered('skip', 'a')], 'skip'],
  ['a skip that is not allowed', false, [answered('skip', 'a')], undefined],
  ['a skip of another step', true, [answered('skip', 'b')], undefined],
  ['a cancellation', false, [answered('cancel', 'b')], 'stop'],
  ['an undo by another run', false, [of('a').undoStarted()], 'stop'],
  ['a cancellation that came too late', true, [of('a').started(true), answered('cancel', 'a')], undefined],
])('a running step that finds %s in the journal', (_, skippable, entries, expected) => {
  expect(rules.answeredIn(fold(entries), step('a', { skippable }))?.do).toBe(expected);
});

it.each([
  [{ ended: 'done', result: null }, { do: 'complete' }],
  [
    { ended: 'done', result: { notice: 'Left.' } },
    { do: 'complete', notice: 'Left.' },
  ],
  [failed(PRIMARY_LOST), { do: 'complete', notice: 'The undo was not completed. It failed.' }],
  [failed(), { do: 'retry', problem: problem() }],
  [{ ended: 'overdue' }, { do: 'retry', problem: expect.objectContaining({ code: LATE.code }) }],
  [{ ended: 'stopped' }, { do: 'retry' }],
])('the action after an undo that ends as %j', (end, action) => expect(rules.afterUndoAttempt(end)).toEqual(action));

it('an undo whose host is away is stuck at once, and may be skipped', () => {
  const verdicts = [problem(), problem(rules.HOST_AWAY)].map((each) => [rules.isUndoStuck('workflow', 1, each), ...rules.undoQuestionOf(false, each).answers]);
  expect(verdicts).toEqual([
    [false, 'retry'],
    [true, 'retry', 'skip'],
  ]);
});

it('journals the first failures and new problems, but none of a stuck step', () => {
  const cases = [
    [3, false, false],
    [4, false, false],
    [4, true, false],
    [1, true, true],
  ];
  expect(cases.map(([failures, isNews, isStuck]) => rules.isJournalled('workflow', failures, { isNews, isStuck }))).toEqual([true, false, true, false]);
});

describe('for any plan, and whatever happens to its attempts', () => {
  const early = fc.record({ undo: fc.constantFrom(undo, undefined), whenOverdue: fc.constantFrom('ask', 'undo'), skippable: fc.boolean() });
  const late = fc.record({ forward: fc.constant(true), givesUp: fc.constantFrom(undefined, true, 'operation'), skippable: fc.boolean() });
  const plans = fc
    .tuple(fc.array(early, { maxLength: 4 }), fc.array(late, { minLength: 1, maxLength: 3 }))
    .map((both) => both.flat().map((traits, index) => step(`s${index}`, traits)));
  const faults = fc.constantFrom(failed(), failed('busy', true), failed(PRIMARY_LOST), failed(SUCCESSOR_GONE), { ended: 'overdue' });
  const attempts = fc.array(
    fc.record({ end: fc.oneof(fc.constant({ ended: 'done' }), faults), verb: fc.constantFrom('skip', 'cancel', ...Array(6).fill(undefined)) }),
  );

  /** With `resumes`, each attempt is made by a new run that knows only the journal. Attempts beyond the script succeed. */
  const run = (steps, script, resumes) => {
    const log = [];
    for (let turn = 0, memory = {}; turn <= script.length + steps.length; turn += 1) {
      const action = next(steps, log, resumes ? { direction: 'forward' } : memory);
      if (action.do !== 'step') return { action, events: log.map(({ event }) => event), journal: fold(log) };
      const [{ name }, { end, verb }] = [action.step.planned, script[turn] ?? { end: { ended: 'done' } }];
      const entries = of(name, turn + 1);
      log.push(...entries.started(action.commits));
      if (rules.questionOf(action.step, LATE).answers.includes(verb)) log.push(answered(verb, name));
      const then = rules.afterAttempt(action.step, end, LATE, rules.answeredIn(fold(log), action.step));
      if (then.do === 'complete') log.push(entries.completed(0, then.result));
      if (then.do === 'skip') log.push(entries.skipped(then.actor));
      if (then.do === 'fail') log.push(entries.failed(then.problem));
      const stopped = then.do === 'fail' ? { outcome: 'failed', step: name, problem: then.problem } : then.reason;
      memory = { stopped, isCancelled: fold(log).answers.some((answer) => answer.verb === 'cancel') };
    }
    throw new Error('The operation does not end.');
  };
  const always = (check) =>
    fc.assert(
      fc.property(plans, attempts, (steps, script) => check(run(steps, script, false), steps, script)),
      { numRuns: 300 },
    );

  it('steps begin in order, each on its side of the point of no return, and success needs them all', () =>
    always(({ action, events }, steps) => {
      let [ended, committed] = [0, false];
      for (const { type, data } of events) {
        committed ||= type === 'PointOfNoReturnPassed';
        if (type === 'StepStarted') expect(steps[ended].planned).toMatchObject({ name: data.step, afterPointOfNoReturn: committed });
        if (type === 'StepCompleted' || type === 'StepSkipped') ended += 1;
      }
      expect(action.reason !== undefined || ended === steps.length).toBe(true);
    }));

  it('exactly what was begun is undone, last one first, unless the point of no return holds', () =>
    always(({ action, journal }, steps) => {
      const due = steps.slice(0, journal.steps.length).flatMap((each) => (each.undo === undefined ? [] : [each.planned.name]));
      expect([action.do, action.undos?.map((each) => each.step)]).toEqual(journal.pointOfNoReturnPassed ? ['end', undefined] : ['undo', due.reverse()]);
    }));

  it('runs that know only the journal do what one uninterrupted run does', () =>
    always((whole, steps, script) => {
      const gist = ({ events, action: { undos, reason } }) => [events, undos, reason?.outcome, reason?.problem];
      expect(gist(run(steps, script, true))).toEqual(gist(whole));
    }));
});
