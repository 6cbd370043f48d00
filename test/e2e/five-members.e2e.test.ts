import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { findEngine } from '@holdfast/engines/specs';
import { membersSayWhatFactsSay, rowsOnEach } from '../support/group-truth.js';
import { loseMachine } from '../support/lose-machine.js';
import { readCluster, writeThroughEndpoint } from '../support/truth.js';
import { TestStack } from '../support/test-stack.js';

const TABLE = 'holdfast_write_gap';
const engine = process.env['HOLDFAST_TEST_ENGINES'] ?? 'mariadb';
const version = findEngine(engine)?.defaultVersion ?? findEngine(engine)?.versions[0] ?? '';

/** Five servers and two more take minutes on two cores. */
describe(`a group of five of ${engine}`, () => {
  const name = `five-${engine}`;
  let stack: TestStack;
  beforeAll(async () => {
    stack = await TestStack.start();
  }, 180_000);
  afterAll(() => stack.stop(), 120_000);

  it('loses two machines at once under a client that writes, gives up one after the other, and is whole again', async () => {
    const order = { name, engine, version, mode: 'multi-primary', nodes: 5, provider: 'local' };
    await stack.succeeded(await stack.api.accepted('POST', '/clusters', order), 900_000);
    await membersSayWhatFactsSay(stack, name);
    const writer = await writeThroughEndpoint(stack, name);
    const lost = (await readCluster(stack, name)).nodes.slice(0, 2);
    await Promise.all(lost.map((node) => loseMachine(stack, node, 'local')));
    await writer.nextAcknowledged(60_000);
    for (const node of lost) await stack.succeeded(await stack.api.accepted('DELETE', `/clusters/${name}/nodes/${node.name}`, { confirm: node.name, lost: true }), 180_000);
    await membersSayWhatFactsSay(stack, name);
    expect((await readCluster(stack, name)).nodes).toHaveLength(3);
    for (const _ of lost) await stack.succeeded(await stack.api.accepted('POST', `/clusters/${name}/nodes`, {}), 400_000);
    const report = await writer.stop();
    expect(report.missingIds).toEqual([]);
    await membersSayWhatFactsSay(stack, name);
    expect((await readCluster(stack, name)).nodes).toHaveLength(5);
    expect(await rowsOnEach(stack, name, TABLE)).toBeGreaterThanOrEqual(report.acknowledgedCount);
    console.log(`${engine} ${version}: longest gap while two of five were lost and replaced ${report.longestGapMs} ms, ${report.acknowledgedCount} writes acknowledged, ${report.brokenCount} broken.`);
    await stack.succeeded(await stack.api.accepted('DELETE', `/clusters/${name}`, { confirm: name, noBackup: true }), 240_000);
  }, 2_400_000);
});
