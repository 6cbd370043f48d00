import { beforeAll, describe, expect, it } from '@jest/globals';
import { historyToJSON } from '@temporalio/common/proto-utils';
import { Worker } from '@temporalio/worker';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { peersShape } from '../../domain/src/cluster/peers.test-support.js';
import { REPOSITORY_ROOT } from '../support/repository-root.js';
import { workflowBundle } from '../support/workflow-bundle.js';
import { failing, faltering, hanging, nthOf } from './fakes/behaviours.js';
import { Harness, reached, type Started } from './harness.js';
import { PEERS_SCENES, peersRequest } from './peers-scenes.js';
import { requestFor, scenesOf } from './scenes.js';

interface RecordedHistory {
  events: { activityTaskScheduledEventAttributes?: { activityType: { name: string } } }[];
}

const FOLDER = join(REPOSITORY_ROOT, 'test/histories');
const VERSION = '0.2';
const TIMEOUT_MS = 120_000;
/** Their first histories of this version are older than chains. */
const CHAINED = ['promote-node', 'fail-over-cluster', 'cut-over-migration', 'roll-back-migration'];

/** Replays all in one worker. Returns `replayed` or the error for each name. */
const replay = async (histories: [string, RecordedHistory][]): Promise<Map<string, Error | 'replayed'>> => {
  const outcomes = new Map<string, Error | 'replayed'>();
  const named = histories.map(([workflowId, history]) => ({ workflowId, history }));
  for await (const { workflowId, error } of Worker.runReplayHistories({ workflowBundle: { codePath: workflowBundle() } }, named)) {
    outcomes.set(workflowId, error ?? 'replayed');
  }
  return outcomes;
};
const load = (file: string): RecordedHistory => JSON.parse(readFileSync(join(FOLDER, file), 'utf8')) as RecordedHistory;

/**
 * Histories that this and earlier versions wrote. A running operation is replayed by the worker that takes it over, so a change that breaks these
 * needs a patch (`patched()` of the SDK), never a new recording of an old one.
 * HOLDFAST_SAVE_HISTORIES=1 records those of this version that are missing.
 */
describe('a recorded history is replayed:', () => {
  if (process.env['HOLDFAST_SAVE_HISTORIES'] === '1') describeRecording();

  const files = readdirSync(FOLDER).sort();
  let outcomes: Map<string, Error | 'replayed'>;

  beforeAll(async () => {
    outcomes = await replay(files.map((file) => [file, load(file)]));
  }, 3 * TIMEOUT_MS);

  it.each(files)('%s', (file) => expect(outcomes.get(file)).toBe('replayed'));

  it.each(CHAINED)('and one of %s holds a chain of steps', (kind) => {
    const events = files.filter((file) => file.startsWith(kind)).flatMap((file) => load(file).events);
    expect(events.map((event) => event.activityTaskScheduledEventAttributes?.activityType.name)).toContain('runSteps');
  });

  it(
    'and a runbook that differs from it is found out',
    async () => {
      const history = load('promote-node-v1.json');
      const scheduled = history.events.find((event) => event.activityTaskScheduledEventAttributes !== undefined)?.activityTaskScheduledEventAttributes;
      if (scheduled === undefined) throw new Error('The history has no activity.');
      scheduled.activityType.name = 'paintNode';
      expect(String((await replay([['changed', history]])).get('changed'))).toMatch(/paintNode|[Nn]ondeterminism/);
    },
    TIMEOUT_MS,
  );
});

function describeRecording(): void {
  const harness = new Harness();
  const record = (name: string, start: () => Promise<Started>): void =>
    it(
      `records ${name}`,
      async () => {
        const file = join(FOLDER, `${name.replaceAll(' ', '-')}-v${VERSION}.json`);
        if (existsSync(file)) return;
        const started = await start();
        await started.result();
        // Stack traces would name the folder in which they were taken.
        const json = historyToJSON(await started.handle.fetchHistory()).replaceAll(`${REPOSITORY_ROOT}/`, '');
        const { events, ...rest } = JSON.parse(json) as { events: unknown[] };
        writeFileSync(file, `{${JSON.stringify(rest).slice(1, -1)}"events":[\n${events.map((event) => JSON.stringify(event)).join(',\n')}\n]}\n`);
      },
      TIMEOUT_MS,
    );
  for (const { name, request } of (['replicated', 'groups', 'sharded'] as const).flatMap(scenesOf).filter(({ brief }) => !brief)) {
    const lastUndoable = request.input.plan.steps.filter((step) => !step.afterPointOfNoReturn).at(-1)?.name ?? '';
    const isChained = CHAINED.some((kind) => name === `${kind} of 3 synchronous nodes`);
    for (const each of isChained ? [name, `${name} chained`] : [name]) {
      record(each, () => harness.start(request));
      record(`${each} undone`, () => harness.start(request, { behaviour: failing(nthOf(lastUndoable, 1)) }));
    }
  }

  for (const { name, request } of PEERS_SCENES) {
    if (/^(?:(?:deploy|reboot)-cluster|(?:add|drain|remove)-node) /.test(name)) record(name.replace(/ allow\w+/, ''), () => harness.start(request));
  }
  const addition = peersRequest('add-node');
  const lastUndoable = addition.input.plan.steps.findLast((step) => !step.afterPointOfNoReturn)?.name ?? '';
  record('add-node of 3 peers undone', () => harness.start(addition, { behaviour: failing(nthOf(lastUndoable, 1)) }));
  record('remove-node of 4 peers unsettled', async () => {
    const started = await harness.start(peersRequest('remove-node', {}, 4), { behaviour: hanging(nthOf('settle', 1)) });
    await reached(started, 'settle', 1);
    await started.answer('skip', 'settle');
    return started;
  });

  const shards = requestFor('deploy-cluster', peersShape('clickhouse', 3, 'sharded'));
  record('deploy-cluster of sharded peers shortened', () => harness.start(shards));
  for (const step of ['form-cluster', 'verify']) {
    record(`deploy-cluster of sharded peers ${step} retried shortened`, () => harness.start(shards, { behaviour: faltering(nthOf(step, 1)) }));
  }

  // The ways in which a workflow takes over from a chain.
  const [switchover, promotion] = [requestFor('promote-node', { nodes: 3 }), nthOf('promote', 1)];
  record('promote-node chained retried', () => harness.start(switchover, { behaviour: faltering(promotion) }));
  record('promote-node chained slow', () => harness.start(switchover, { behaviour: hanging(promotion, sleep(8_000)) }));
  record('promote-node chained cancelled', async () => {
    const started = await harness.start(switchover, { behaviour: hanging(promotion) });
    await reached(started, 'promote', 1);
    await started.answer('cancel', 'promote');
    return started;
  });
}
