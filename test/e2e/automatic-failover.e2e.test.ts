// HOLDFAST_TEST_ENGINES: an engine, with or without a version, such as `mysql 8.4`.
import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { defaultVersionOf, primaryOf, servingPrimaryOf } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { eventually } from '../support/api-client.js';
import { loseMachine } from '../support/lose-machine.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster, stopWriters, writeThroughEndpoint } from '../support/truth.js';

const [engine = '', chosen] = (process.env['HOLDFAST_TEST_ENGINES'] ?? 'valkey').split(' ');
const spec = specOf(engine);
const version = chosen ?? defaultVersionOf(spec);
const NAME = 'shop';
const PATIENCE_MS = 300_000;
let stack: TestStack;

beforeAll(async () => {
  stack = await TestStack.start();
  await stack.deploy(NAME, { engine, version, replication: 'sync' });
}, 2 * PATIENCE_MS);

afterAll(async () => {
  await stopWriters();
  await stack?.stop();
}, 120_000);

it(
  `${engine} ${version} fails over by itself under a writing client when the primary's machine is lost`,
  async () => {
    const lost = servingPrimaryOf(await readCluster(stack, NAME));
    await eventually('the watcher has seen every node healthy', PATIENCE_MS, async () => {
      const nodes: { health?: { condition: string } }[] = (await stack.api.get(`/clusters/${NAME}`)).body['nodes'];
      return nodes.every(({ health }) => health?.condition === 'healthy') || undefined;
    });
    const writer = await writeThroughEndpoint(stack, NAME);
    await writer.nextAcknowledged(PATIENCE_MS);
    await loseMachine(stack, lost, 'local');
    await eventually('another node is the primary', PATIENCE_MS, async () => {
      const primary = primaryOf(await readCluster(stack, NAME));
      return (primary !== undefined && primary.id !== lost.id) || undefined;
    });
    await writer.nextAcknowledged(PATIENCE_MS);
    const { acknowledgedCount, missingIds } = await writer.stop();
    // The other engines acknowledge a write before a replica has it.
    expect(missingIds.length).toBeLessThan(spec.traits.syncCommitSurvivesFailover ? 1 : acknowledgedCount);
  },
  3 * PATIENCE_MS,
);
