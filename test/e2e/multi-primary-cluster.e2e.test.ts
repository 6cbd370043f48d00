import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { defaultVersionOf, workingModes, type ClusterNode } from '@holdfast/domain';
import { deployableEngines } from '@holdfast/engines/specs';
import { membersSayWhatFactsSay, rowsOnEach } from '../support/group-truth.js';
import { renewsCertificates } from '../support/is-maintained.js';
import { loseMachine } from '../support/lose-machine.js';
import { pidOf } from '../support/servers/group-asker.js';
import { leftovers, readCluster, targetOf, writeThroughEndpoint } from '../support/truth.js';
import { TestStack } from '../support/test-stack.js';

const TABLE = 'holdfast_write_gap';
/** Which engines to run, e.g. `mariadb,mysql`; default: every one that has the mode. */
const wanted = process.env['HOLDFAST_TEST_ENGINES']?.split(',').map((entry) => entry.trim().split(' ')[0]);
const able = deployableEngines()
  .filter(({ traits }) => traits?.peers === undefined)
  .filter((engine) => workingModes(engine, defaultVersionOf(engine)).includes('multi-primary'))
  .map((engine) => ({ name: engine.id, version: defaultVersionOf(engine) }));
const chosen = able.filter(({ name }) => wanted?.includes(name) ?? true).map(({ name, version }) => [name, version] as const);

it('has an engine to run', () => expect(chosen.length).toBeGreaterThan(0));

/** Through every layer: accepted by the API, run by the runbooks, verified on real servers. What a driver does by itself is in its contract. */
describe.each(chosen)('a group of %s %s', (engine, version) => {
  const name = `group-${engine}`;
  let stack: TestStack;
  beforeAll(async () => {
    stack = await TestStack.start();
  }, 180_000);
  afterAll(() => stack.stop(), 120_000);

  it('is deployed with three members that all take writes', async () => {
    const order = { name, engine, version, mode: 'multi-primary', nodes: 3, provider: 'local' };
    await stack.succeeded(await stack.api.accepted('POST', '/clusters', order), 280_000);
    const { nodes } = await readCluster(stack, name);
    expect(nodes.map((node) => node.role)).toEqual(['member', 'member', 'member']);
    await membersSayWhatFactsSay(stack, name);
  }, 400_000);

  it('tells clients to verify it, and gets new certificates while one writes', async () => {
    expect((await stack.cli('clusters', 'connect', name)).stdout).toContain('ssl-mode=VERIFY_IDENTITY&ssl-ca=');
    const writer = await writeThroughEndpoint(stack, name);
    await renewsCertificates(stack, name);
    expect(await writer.stop()).toMatchObject({ missingIds: [], brokenCount: 0 });
  }, 240_000);

  it('takes writes on when the server is killed that clients wrote to, which comes back by itself', async () => {
    const writer = await writeThroughEndpoint(stack, name);
    const cluster = await readCluster(stack, name);
    process.kill(await pidOf(await targetOf(stack, cluster, cluster.nodes[0] as ClusterNode)), 'SIGKILL');
    await writer.nextAcknowledged(60_000);
    const report = await writer.stop();
    expect(report.missingIds).toEqual([]);
    await membersSayWhatFactsSay(stack, name);
    expect(await rowsOnEach(stack, name, TABLE)).toBeGreaterThanOrEqual(report.acknowledgedCount);
    console.log(`${engine} ${version}: longest gap when the writer's member was killed ${report.longestGapMs} ms, ${report.acknowledgedCount} writes acknowledged, ${report.brokenCount} broken.`);
  }, 240_000);

  it('has a member replaced whose machine is gone for good, while clients write', async () => {
    const writer = await writeThroughEndpoint(stack, name);
    const [lost, staying] = (await readCluster(stack, name)).nodes as [ClusterNode, ClusterNode];
    const remove = (node: ClusterNode, more: object): readonly [string, string, object] => ['DELETE', `/clusters/${name}/nodes/${node.name}`, { confirm: node.name, ...more }];
    await loseMachine(stack, lost, 'local');
    await writer.nextAcknowledged(60_000);
    expect((await stack.api.request(...remove(lost, {}))).body).toMatchObject({ code: 'too-few-members' });
    const refused = await stack.api.accepted(...remove(staying, { lost: true }));
    expect([await stack.ended(refused, 120_000), (await stack.api.get(`/operations/${refused}`)).body['problem']]).toEqual(['failed', expect.objectContaining({ code: 'member-serves' })]);
    await stack.succeeded(await stack.api.accepted(...remove(lost, { lost: true })));
    expect((await readCluster(stack, name)).nodes).toHaveLength(2);
    expect(await leftovers(stack, lost.id)).toEqual({ processes: [], directories: [] });
    await stack.succeeded(await stack.api.accepted('POST', `/clusters/${name}/nodes`, {}), 180_000);
    const report = await writer.stop();
    expect(report.missingIds).toEqual([]);
    await membersSayWhatFactsSay(stack, name);
    expect((await readCluster(stack, name)).nodes).toHaveLength(3);
    expect(await rowsOnEach(stack, name, TABLE)).toBeGreaterThanOrEqual(report.acknowledgedCount);
    console.log(`${engine} ${version}: longest gap while a member was lost and replaced ${report.longestGapMs} ms, ${report.acknowledgedCount} writes acknowledged, ${report.brokenCount} broken.`);
  }, 400_000);
});
