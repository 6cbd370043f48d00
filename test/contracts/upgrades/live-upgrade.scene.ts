// Two sets of nodes for the live upgrade of the MySQL and Redis families, and the tests that both must pass.
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from '@jest/globals';
import type { EngineNode, LiveUpgrader, Machine, UpgradeJob, UpgradeNodes, UpgradeSide } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import type { EngineHarness } from '../engines/engine.harness.js';
import { eventually, request } from '../machines/machine.harness.js';
import { localHarness } from '../machines/machine.local-harness.js';
import { installWithCertificate } from '../engines/node-identity.js';

export const PATIENCE_MS = 480_000;
export const SWITCH = { reverse: true, timeoutMs: 20_000 };
export const quiet = (): void => undefined;
export const other = (side: UpgradeSide): UpgradeSide => (side === 'old' ? 'new' : 'old');

type HarnessFor = (version: string, createMachine: (name: string, port: number) => Promise<Machine>, destroy: () => Promise<void>) => EngineHarness;

export class UpgradeScene {
  harness!: EngineHarness;
  job!: UpgradeJob;
  readonly upgrader: LiveUpgrader;

  constructor(engine: string) {
    this.upgrader = ENGINE_DRIVERS[engine]!.find(({ topology }) => topology === 'primary-replica')!.upgrader!;
  }

  /** A set with a replica is synchronous. */
  async deploy(harnessFor: HarnessFor, from: string, to: string, hasReplica = true): Promise<void> {
    const local = await localHarness();
    const { engine, credentials } = (this.harness = harnessFor(from, (name, port) => local.provider.create(request([port], name)), local.destroy));
    const { signal } = new AbortController();
    const deploySet = async (side: UpgradeSide, engineVersion: string): Promise<UpgradeNodes> => {
      const create = async (name: string): Promise<EngineNode> => {
        const node = { ...(await this.harness.createNode(`${side}-${name}`)), engineVersion };
        await installWithCertificate(engine, node);
        return node;
      };
      const primary = await create('1');
      await engine.startAsPrimary(primary, credentials);
      if (!hasReplica) return { primary, replicas: [] };
      const replica = await create('2');
      await engine.cloneFrom(replica, primary, credentials, signal);
      await engine.followUpstream(replica, primary, credentials);
      await engine.waitUntilCaughtUp(replica, primary, credentials, signal);
      await engine.setSyncPolicy(primary, { required: 1, among: [replica.name] }, credentials);
      return { primary, replicas: [replica] };
    };
    const [old, fresh] = await Promise.all([deploySet('old', from), deploySet('new', to)]);
    this.job = { id: randomBytes(6).toString('hex'), credentials, signal, log: quiet, old, new: fresh };
  }

  /** Returns the pause in milliseconds. */
  async switchFrom(from: UpgradeSide, options = SWITCH): Promise<number> {
    const { upgrader, job } = this;
    await upgrader.prepare(job, from, options);
    const began = performance.now();
    await upgrader.handOver(job, from, options);
    await upgrader.open(job, other(from), job[other(from)]);
    const pauseMs = Math.round(performance.now() - began);
    for (const side of [from, other(from)]) expect(await upgrader.isFenced(job, side, job[side])).toBe(side === from);
    return pauseMs;
  }

  async restart(node: EngineNode): Promise<void> {
    await this.harness.engine.halt(node);
    await this.harness.engine.start(node, this.job.credentials);
  }
}

/** A list that accepts the same number twice, so that a doubled write shows. */
export interface Journal {
  connect(node: EngineNode): Promise<{ append(id: number): Promise<unknown>; close(): void }>;
  read(node: EngineNode): Promise<number[]>;
}

export const append = async (journal: Journal, node: EngineNode, id: number): Promise<void> => {
  const client = await journal.connect(node);
  await client.append(id).finally(() => client.close());
};

export const READ_ONLY = /read.only/i;

/** They begin after `copy`, and end as they began: the old side takes writes. */
export const switchContract = (scene: UpgradeScene, journal: Journal): void => {
  const { upgrader } = scene;

  it('undoes a hand-over, and repeats each call without harm', async () => {
    const { job } = scene;
    await upgrader.prepare(job, 'old', SWITCH);
    for (let round = 0; round < 2; round += 1) await upgrader.handOver(job, 'old', SWITCH);
    for (const { primary } of [job.old, job.new]) await expect(append(journal, primary, -1)).rejects.toThrow(READ_ONLY);
    for (let round = 0; round < 2; round += 1) await upgrader.takeBack(job, 'old');
    for (let round = 0; round < 2; round += 1) await upgrader.open(job, 'old', job.old);
    await append(journal, job.old.primary, -2);
    await upgrader.takeBack(job, 'old');
    await eventually('the new side follows again', async () => (await journal.read(job.new.primary)).includes(-2));
  });

  it('neither loses nor doubles a write in 20 changes of direction, with a writer on each side', async () => {
    const { job } = scene;
    const acknowledged = { old: [] as number[], new: [] as number[] };
    let [next, isOver] = [1, false];
    const writeUntilRefused = async (side: UpgradeSide): Promise<void> => {
      const client = await journal.connect(job[side].primary);
      try {
        for (; !isOver; await sleep(10)) {
          const id = next++;
          await client.append(id).then(
            () => acknowledged[side].push(id),
            (error: Error) => (READ_ONLY.test(error.message) ? undefined : Promise.reject(error)),
          );
        }
      } finally {
        client.close();
      }
    };
    const writers = (['old', 'new'] as const).map(async (side) => {
      while (!isOver) await writeUntilRefused(side).catch(() => sleep(20));
    });
    const pauses: number[] = [];
    try {
      for (let from: UpgradeSide = 'old'; pauses.length < 20; from = other(from)) {
        const taken = acknowledged[other(from)];
        const before = taken.length;
        pauses.push(await scene.switchFrom(from));
        await eventually('the other side takes writes', () => taken.length > before + 3);
      }
      expect((await upgrader.compare(job, 'old', quiet)).differences).toEqual([]);
    } finally {
      isOver = true;
      await Promise.all(writers);
    }
    console.info(`Pauses in ms: ${pauses.join(' ')}`);
    const stored = await journal.read(job.old.primary);
    const distinct = new Set(stored);
    expect(distinct.size).toBe(stored.length);
    expect([...acknowledged.old, ...acknowledged.new].filter((id) => !distinct.has(id))).toEqual([]);
    for (const node of [job.new.primary, ...job.new.replicas, ...job.old.replicas]) {
      await eventually(`${node.name} has the same writes`, async () => (await journal.read(node)).join() === stored.join());
    }
    expect((await upgrader.observe(job, 'old')).problem).toBeUndefined();
  });

  it('lets no late call harm the side that was opened, which lists only its own replicas', async () => {
    const { job, harness } = scene;
    await scene.switchFrom('old');
    await upgrader.handOver(job, 'old', SWITCH);
    await expect(upgrader.takeBack(job, 'old')).rejects.toThrow('already takes writes');
    await expect(upgrader.copy(job, quiet)).rejects.toThrow('no longer takes writes');
    await append(journal, job.new.primary, -3);
    await eventually('the old side follows', async () => (await journal.read(job.old.primary)).includes(-3));
    expect(await harness.engine.health(job.new.primary, job.credentials, 30_000)).toMatchObject({ role: 'primary', replicas: [{ name: 'new-2' }] });
    await scene.switchFrom('new');
  });
};
