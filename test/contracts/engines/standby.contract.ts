// What every `StandbyDriver` promises, on real servers. The tests build on each other.
import { setTimeout as sleep } from 'node:timers/promises';
import { jest } from '@jest/globals';
import type { EngineNode, LagGauge, Replay, SourceLink, StandbyDriver } from '@holdfast/domain';
import { holdsSoon } from '../../support/holds-soon.js';
import { deploy, join, never, PATIENCE_MS, writeRows, type EngineHarness } from './engine.harness.js';

export interface StandbyHarness extends EngineHarness {
  readonly standby: StandbyDriver;
  readonly lag: LagGauge;
}

export const standbyContract = (makeHarness: () => Promise<StandbyHarness>, { canDelay }: { canDelay: boolean }) => {
  jest.setTimeout(180_000);
  let harness: StandbyHarness;
  let [source, replica, node] = [] as unknown as [EngineNode, EngineNode, EngineNode];

  const withReplay = (standby: Replay): EngineNode => (node = { ...node, standby });
  const follow = () => harness.standby.follow({ node, source, credentials: harness.credentials, signal: never() });
  const rowsOn = async (server: EngineNode) => {
    const client = await harness.connect(server);
    return client.read().finally(() => client.close());
  };
  const look = async () => {
    const probe = harness.standby.probe(node, harness.credentials.superuser);
    return (await probe.look().finally(() => probe.close())) as SourceLink;
  };
  const hasReceivedAll = async () => {
    const health = await harness.engine.health(source, harness.credentials);
    await holdsSoon(async () => expect(health.reachable && harness.lag.hasReached((await look()).received, health.position)).toBe(true), PATIENCE_MS);
  };
  const switchOver = async (to: EngineNode, others: EngineNode[]) => {
    const { engine, credentials } = harness;
    await engine.waitForPosition(to, await engine.fence(source, credentials, PATIENCE_MS, [to, ...others]), credentials, PATIENCE_MS);
    await engine.promote(to, credentials);
  };

  beforeAll(async () => {
    harness = await makeHarness();
    const cluster = await deploy(harness, 'here', 1);
    [source, replica] = [cluster.primary, cluster.replicas[0] as EngineNode];
    node = { ...(await harness.createNode('there-1')), standby: {} };
    await join(harness, node, source);
  });
  afterAll(() => harness.destroy());

  it('streams, serves reads and refuses writes', async () => {
    expect(await follow()).toBe('follows');
    await writeRows(harness, source, [4]);
    await hasReceivedAll();
    expect(await look()).toMatchObject({ link: 'streaming', upstreamHost: source.machine.addresses.peers });
    await holdsSoon(async () => expect(await rowsOn(node)).toEqual([1, 2, 3, 4]));
    await expect(writeRows(harness, node, [99])).rejects.toThrow();
  });

  it('reports a broken link, and follows the source to its next primary', async () => {
    const { engine, credentials } = harness;
    await switchOver(replica, []);
    await engine.halt(source);
    await holdsSoon(async () => expect(await look()).toMatchObject({ link: 'broken', upstreamHost: source.machine.addresses.peers }), PATIENCE_MS);
    [source, replica] = [replica, source];
    await engine.rejoinAsReplica(replica, source, credentials, never());
    await writeRows(harness, source, [5]);
    expect(await follow()).toBe('follows');
    await holdsSoon(async () => expect(await rowsOn(node)).toContain(5), PATIENCE_MS);
  });

  it('is started by follow, with its data', async () => {
    await harness.engine.halt(node);
    await writeRows(harness, source, [6]);
    expect(await follow()).toBe('follows');
    await holdsSoon(async () => expect(await rowsOn(node)).toEqual([1, 2, 3, 4, 5, 6]), PATIENCE_MS);
  });

  it('takes over without a loss, and its former source follows it', async () => {
    const { engine, credentials, standby } = harness;
    for (const row of [7, 8]) {
      const { standby: _, ...successor } = node;
      await switchOver(successor, [replica]);
      [source, node] = [successor, { ...source, standby: {} }];
      await writeRows(harness, source, [row]);
      await engine.halt(node);
      expect((await engine.rejoinAsReplica(node, source, credentials, never())).kept).toBeUndefined();
      expect(await standby.follow({ node: replica, source, credentials, signal: never() })).toBe('follows');
      await holdsSoon(async () => expect([await rowsOn(node), await rowsOn(replica)].map((rows) => rows.at(-1))).toEqual([row, row]), PATIENCE_MS);
    }
  });

  if (!canDelay) return;

  it('receives at once and applies late, also after a restart and after follow', async () => {
    const { engine, credentials, standby } = harness;
    expect(await standby.setReplay?.(withReplay({ delayMs: 3_600_000 }), credentials)).toBe('set');
    await writeRows(harness, source, [9]);
    await hasReceivedAll();
    await engine.halt(node);
    expect(await follow()).toBe('follows');
    await sleep(1_000);
    expect(await rowsOn(node)).not.toContain(9);
    expect((await look()).link).not.toBe('broken');
  });

  it('stops just before a time, and refuses a time that it has passed', async () => {
    const { engine, credentials, standby } = harness;
    // Some engines date commits by the second.
    await sleep(1_100);
    const stopAt = new Date(Math.floor(Date.now() / 1000) * 1000).toISOString();
    await writeRows(harness, source, [10]);
    expect(await standby.setReplay?.({ ...node, standby: { stopAt: '2020-01-01T00:00:00.000Z' } }, credentials)).toBe('too-late');
    expect(await standby.setReplay?.(withReplay({ delayMs: 3_600_000, stopAt }), credentials)).toBe('set');
    for (const restarts of [false, true]) {
      if (restarts) await engine.halt(node).then(() => engine.start(node, credentials));
      await holdsSoon(async () => expect((await look()).link).toBe('stopped'), PATIENCE_MS);
      expect((await rowsOn(node)).slice(-2)).toEqual([8, 9]);
    }
  });

  it('goes on when it is no longer stopped', async () => {
    expect(await harness.standby.setReplay?.(withReplay({}), harness.credentials)).toBe('set');
    await holdsSoon(async () => expect(await rowsOn(node)).toContain(10), PATIENCE_MS);
  });

  it('takes over where it was stopped, or else with all that it has received', async () => {
    const { engine, credentials, standby } = harness;
    const other = { ...replica, standby: { delayMs: 3_600_000 } };
    for (const each of [withReplay({ delayMs: 3_600_000 }), other]) await standby.setReplay?.(each, credentials);
    await writeRows(harness, source, [11]);
    await sleep(1_100);
    const stopAt = new Date(Math.floor(Date.now() / 1000) * 1000).toISOString();
    await writeRows(harness, source, [12]);
    await hasReceivedAll();
    await standby.setReplay?.(withReplay({ stopAt }), credentials);
    await holdsSoon(async () => expect((await look()).link).toBe('stopped'), PATIENCE_MS);
    await engine.halt(source);
    for (const [each, last] of [[node, 11] as const, [other, 12] as const]) {
      await standby.finishReplay?.(each, credentials, never());
      const { standby: _, ...successor } = each;
      await engine.promote(successor, credentials);
      await writeRows(harness, successor, [13]);
      expect((await rowsOn(successor)).slice(-2)).toEqual([last, 13]);
    }
  });
};
