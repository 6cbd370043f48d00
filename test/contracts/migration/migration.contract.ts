import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { type EngineNode, type MigrationJob, type Migrator, regressedChecks, type Side, type TableProgress } from '@holdfast/domain';
import { acknowledges } from '../../support/acknowledges.js';
import type { ForeignServer, Login } from '../../support/foreign-server.js';
import { startShopper } from '../../support/shopper.js';
import { deployEmpty, never, PATIENCE_MS, pause, type EngineHarness } from '../engines/engine.harness.js';
import { expectResumed, RESUMED_BYTES } from './migration.resumption.js';

export interface MigrationHarness {
  readonly nodes: EngineHarness;
  readonly migrator: Migrator;
  readonly foreign: ForeignServer;
  /** The shop's login on a node of the cluster. */
  shopOn(node: EngineNode): Login;
}

/** Deploys an empty primary with replicas, and returns the job of a live migration into it. Its databases are not resolved yet. */
export const newJob = async ({ nodes, foreign }: MigrationHarness, prefix: string, replicaCount: number): Promise<MigrationJob> => {
  const { primary: target, replicas } = await deployEmpty(nodes, prefix, replicaCount);
  return { id: randomBytes(6).toString('hex'), source: foreign.source, target, replicas, credentials: nodes.credentials, reversePassword: 'reverse-secret-6', method: 'live', signal: never(), log: () => undefined };
};

/** The steps of a cut-over or roll-back, in the order of the operations. */
export const handOverSteps = (migrator: Migrator, job: MigrationJob, from: Side): (() => Promise<unknown>)[] => {
  const to = from === 'source' ? 'target' : 'source';
  return [
    () => migrator.prepare(job, from, { reverse: true }),
    () => migrator.fence(job, from),
    () => migrator.drain(job, from, PATIENCE_MS),
    () => migrator.turn(job, to, { replicate: true }),
    () => migrator.open(job, to),
  ];
};

const TEST_MS = 600_000;

/** What every Migrator promises. The tests build on each other, with one source and one cluster. */
export const migrationContract = (name: string, makeHarness: () => Promise<MigrationHarness>, { hasSockets = true } = {}): void =>
  describe(`a migration of ${name}`, () => {
    let harness: MigrationHarness;
    let job: MigrationJob;
    let migrator: Migrator;
    let nextOrder = 1;
    let accepted: string[];
    const loginOf = (side: Side): Login => (side === 'source' ? harness.foreign.shop : harness.shopOn(job.target));
    const ordersAt = async (login: Login): Promise<number[]> => {
      const client = await harness.foreign.connect(login);
      return client.orders().finally(() => client.close());
    };
    const order = async (side: Side): Promise<number> => {
      const [client, number] = [await harness.foreign.connect(loginOf(side)), nextOrder++];
      await client.order(number).finally(() => client.close());
      return number;
    };
    const arrives = (number: number, login: Login): Promise<void> => until(`order ${number} is at ${login.host}`, async () => (await ordersAt(login)).includes(number));
    const reds = async (changes: Partial<MigrationJob['source']> = {}): Promise<unknown[]> => (await migrator.validate({ ...job, source: { ...job.source, ...changes } }, 'live')).checks.filter(({ level }) => level === 'red');
    const cancel = async (): Promise<void> => {
      for (const side of ['target', 'source'] as const) await migrator.cleanUp(job, side);
      await migrator.erase(job);
    };

    beforeAll(async () => {
      harness = await makeHarness();
      ({ migrator } = harness);
      job = await newJob(harness, 'mig', 1);
    }, TEST_MS);
    afterAll(async () => {
      await harness.nodes.destroy();
      await harness.foreign.destroy();
    }, TEST_MS);

    it('finds nothing red on a fit source, and leaves nothing there', async () => {
      const { method, checks, databases = [], sizeBytes } = await migrator.validate(job, undefined);
      expect([method, checks.filter(({ level }) => level === 'red'), await harness.foreign.leftovers()]).toEqual(['live', [], []]);
      expect(sizeBytes).toBeGreaterThan(0);
      job = { ...job, source: { ...job.source, databases } };
      accepted = checks.filter(({ level }) => level === 'amber').map(({ id }) => id);
    }, TEST_MS);

    it('reports a wrong password and a closed port as red checks, without the password', async () => {
      for (const changes of [{ password: 'a-wrong-secret-7' }, { port: 1 }]) {
        const found = await reds(changes);
        expect(found).toContainEqual(expect.objectContaining({ fix: expect.any(String) }));
        expect(JSON.stringify(found)).not.toContain('a-wrong-secret-7');
      }
    }, TEST_MS);

    it('that is cancelled leaves nothing on the source, and a target that is fit for another', async () => {
      await migrator.copy(job, () => undefined);
      // A cancellation compares like this when replication is broken.
      await migrator.cleanUp(job, 'source');
      expect(await migrator.compare({ ...job, method: 'offline' }, 'source', () => undefined)).toMatchObject({ differences: [] });
      await cancel();
      await cancel();
      expect(await migrator.filledTables(job, 'target')).toEqual([]);
      expect([await harness.foreign.leftovers(), await reds()]).toEqual([[], []]);
    }, TEST_MS);

    if (hasSockets) {
      it.each(['live', 'offline'] as const)('continues its copy when the worker has stopped: %s', async (method) => {
        await (method === 'live' ? harness.foreign.fill(RESUMED_BYTES) : migrator.fence({ ...job, method }, 'source'));
        await expectResumed(migrator, { ...job, method });
        await migrator.open({ ...job, method }, 'source');
        await cancel();
      }, TEST_MS);
    }

    it('copies while clients write, reaches the replicas, and keeps clients from writing to the target', async () => {
      const before = await order('source');
      const shopper = startShopper(harness.foreign, () => loginOf('source'), 100_000);
      let tables: readonly TableProgress[] = [];
      try {
        await migrator.copy(job, (now) => void (tables = now));
        await migrator.copy(job, () => undefined);
        expect(await migrator.compare(job, 'source', () => undefined)).toMatchObject({ differences: [] });
      } finally {
        await shopper.stop();
      }
      expect([shopper.failures, [...new Set(tables.map(({ state }) => state))]]).toEqual([[], ['done']]);
      for (const node of [job.target, ...job.replicas]) await arrives(shopper.acknowledged.at(-1) ?? before, harness.shopOn(node));
      expect(await ordersAt(loginOf('target'))).toEqual(await ordersAt(loginOf('source')));
      await expect(order('target')).rejects.toThrow();
      expect((await migrator.observe(job, 'source')).problem).toBeUndefined();
    }, TEST_MS);

    it('names the tables with rows alike on both sides', async () => {
      const copied = await migrator.filledTables(job, 'target');
      expect(copied).not.toEqual([]);
      expect(await migrator.filledTables(job, 'source')).toEqual(expect.arrayContaining([...copied]));
    }, TEST_MS);

    it.each([2, 3, 4])('goes on replicating when a cut-over is undone after step %i', async (count) => {
      for (const step of handOverSteps(migrator, job, 'source').slice(0, count)) await step();
      for (const side of ['source', 'target'] as const) await expect(order(side)).rejects.toThrow();
      await migrator.turn(job, 'source', { replicate: true });
      await migrator.open(job, 'source');
      await arrives(await order('source'), loginOf('target'));
      await expect(order('target')).rejects.toThrow();
    }, TEST_MS);

    it('makes no precheck worse by its own copy and its hand-overs', async () => {
      expect(regressedChecks({ accepted }, (await migrator.validate(job, job.method)).checks, [])).toEqual([]);
    }, TEST_MS);

    it('reports a dead source, refuses to cut over, and goes on when it is back', async () => {
      await harness.foreign.crash();
      try {
        await until('the problem is seen', async () => (await migrator.observe(job, 'source')).problem !== undefined);
        await expect(migrator.prepare(job, 'source', { reverse: true })).rejects.toThrow();
      } finally {
        await harness.foreign.restart();
      }
      await arrives(await order('source'), loginOf('target'));
    }, TEST_MS);

    it('loses and doubles no acknowledged write there and back and there, also when each step runs twice', async () => {
      let writer: Side = 'source';
      const shopper = startShopper(harness.foreign, () => loginOf(writer), 200_000);
      try {
        for (const [round, from] of (['source', 'target', 'source'] as const).entries()) {
          await acknowledges(shopper, 20);
          for (const step of handOverSteps(migrator, job, from)) for (let times = round === 2 ? 2 : 1; times > 0; times -= 1) await step();
          writer = from === 'source' ? 'target' : 'source';
          await expect(order(from)).rejects.toThrow();
        }
        await acknowledges(shopper, 20);
      } finally {
        await shopper.stop();
      }
      for (const login of [loginOf('target'), ...job.replicas.map((node) => harness.shopOn(node))]) {
        await arrives(shopper.acknowledged.at(-1) ?? 0, login);
        expect(shopper.faultsIn(await ordersAt(login))).toEqual({ lost: [], doubled: [] });
      }
      expect(await migrator.compare(job, 'target', () => undefined)).toMatchObject({ differences: [] });
      expect(await migrator.observe(job, 'target')).toMatchObject({ retention: expect.any(String) });
    }, TEST_MS);

    it('that is finished leaves a cluster that takes writes, and a source that takes none', async () => {
      for (const side of ['target', 'source'] as const) await migrator.cleanUp(job, side);
      const number = await order('target');
      for (const node of job.replicas) await arrives(number, harness.shopOn(node));
      await expect(order('source')).rejects.toThrow();
      expect(await harness.nodes.engine.health(job.target, job.credentials)).toMatchObject({ role: 'primary', replicas: [{ streaming: true }] });
      await migrator.open(job, 'source');
      expect(await harness.foreign.leftovers()).toEqual([]);
    }, TEST_MS);

    it('can be done offline', async () => {
      await migrator.erase(job);
      job = { ...job, id: randomBytes(6).toString('hex'), method: 'offline' };
      await order('source');
      const orders = await ordersAt(loginOf('source'));
      await migrator.fence(job, 'source');
      await migrator.copy(job, () => undefined);
      expect(await migrator.compare(job, 'source', () => undefined)).toMatchObject({ differences: [] });
      await migrator.open(job, 'target');
      const number = await order('target');
      expect(await ordersAt(loginOf('target'))).toEqual([...orders, number].sort((one, other) => one - other));
    }, TEST_MS);
  });

/** An error counts as "not yet": a replica may not have the account or the table. */
const until = async (what: string, holds: () => Promise<boolean>): Promise<void> => {
  let last: unknown;
  for (const deadline = performance.now() + 2 * PATIENCE_MS; performance.now() < deadline; await pause(200)) {
    if (await holds().catch((error: unknown) => void (last = error))) return;
  }
  throw new Error(`It did not come true that ${what}.`, { cause: last });
};
