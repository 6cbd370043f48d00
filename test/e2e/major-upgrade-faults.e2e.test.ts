import { afterAll, afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { exchangeNodes, servingPrimaryOf, type ClusterNode } from '@holdfast/domain';
import { run } from '../support/backups.js';
import { clientUrl } from '../support/client-url.js';
import { holdsSoon } from '../support/holds-soon.js';
import { loseMachine } from '../support/lose-machine.js';
import { SOON_MS, UPGRADE_LIMIT_MS, UpgradeScene } from '../support/major-upgrade-scene.js';
import { queryOnce } from '../support/pooled-clients.js';
import { signalAll } from '../support/signal-all.js';
import { TestStack } from '../support/test-stack.js';
import { leftovers, onNode, stepStarted } from '../support/truth.js';
import { stopWriters } from '../support/write-through-endpoint.js';

/** `serving`, `standby`: that primary is lost. Several are separated by spaces. */
const CHOSEN = (process.env['HOLDFAST_TEST_UPGRADE_FAULTS'] ?? 'serving').split(' ');
jest.setTimeout(2 * UPGRADE_LIMIT_MS);

let stack: TestStack;
let scene: UpgradeScene;
let deployed = 0;

const deploy = async (): Promise<void> => {
  scene = new UpgradeScene(stack, `major-${CHOSEN[0]}-${(deployed += 1)}`, '18');
  await stack.deploy(scene.name, { version: '15', nodes: 2, replication: 'sync' });
};
const sql = async (text: string): Promise<unknown> => queryOnce(clientUrl((await stack.api.get(`/clusters/${scene.name}/credentials`)).body), text);

/** Returns the operation, which has lost the primary of that version when the step began. */
const losePrimaryIn = async (step: string, version: string): Promise<unknown> => {
  const id = await scene.begin('upgrade');
  await stepStarted(stack, id, 'verify', SOON_MS);
  // Finding the processes takes longer than some steps.
  const { processes } = await leftovers(stack, (await primaryOf(version)).id);
  await stepStarted(stack, id, step, SOON_MS);
  signalAll(processes, 'SIGSTOP');
  await losePrimaryOf(version);
  return scene.ended(id);
};
const losePrimaryOf = async (version: string): Promise<void> => loseMachine(stack, await primaryOf(version), 'local');
const primaryOf = async (version: string): Promise<ClusterNode> => {
  const cluster = await scene.cluster();
  return servingPrimaryOf(cluster.version === version ? cluster : exchangeNodes(cluster));
};

const failedOver = (): Promise<void> =>
  holdsSoon(
    async () =>
      expect(Object.values((await scene.cluster()).operations)).toContainEqual(expect.objectContaining({ kind: 'fail-over-cluster', outcome: 'succeeded' })),
    SOON_MS,
  );

/** Nothing of the upgrade is left, in the facts or on the primary. */
const expectOrdinary = async (): Promise<void> => {
  const cluster = await scene.cluster();
  expect([cluster.upgrade, cluster.aside]).toEqual([undefined, undefined]);
  await sql('create table afterwards (); drop table afterwards');
  const { rows } = await onNode(stack, cluster, servingPrimaryOf(cluster), (client) =>
    client.query("select from pg_replication_slots where slot_type = 'logical'"),
  );
  expect(rows).toEqual([]);
};

beforeAll(async () => {
  stack = await TestStack.start();
});
afterEach(async () => {
  await stopWriters();
  await holdsSoon(async () => void (await run(stack, `clusters delete ${scene.name} --no-backup --confirm ${scene.name} --wait`)), SOON_MS);
});
afterAll(() => stack.stop());

if (CHOSEN.includes('serving')) {
  describe('an upgrade whose serving primary is lost', () => {
    it.each([
      ['copy', '15'],
      ['compare', '15'],
      ['hold-writes', '15'],
      ['switch', '18'],
    ])('in %s makes way for a failover', async (step, version) => {
      await deploy();
      await scene.losesNothing(() => losePrimaryIn(step, version).then(failedOver));
      expect((await scene.cluster()).version).toBe(version);
      if ((await scene.cluster()).aside !== undefined) await scene.run('finish');
      await expectOrdinary();
    });

    it('after the switch fails over, and refuses to roll back', async () => {
      await deploy();
      await scene.losesNothing(async () => {
        await scene.run('upgrade');
        await losePrimaryOf('18');
        await failedOver();
      });
      expect(await scene.view()).toMatchObject({ phase: 'broken', canRollBack: false, cause: expect.stringContaining('failover') });
      expect(await scene.ask('roll-back')).toMatchObject({ code: 'upgrade-not-following' });
      await scene.run('finish');
      await expectOrdinary();
    });
  });
}

if (CHOSEN.includes('standby')) {
  describe('an upgrade', () => {
    it('whose standby primary is lost, in any phase, leaves the serving nodes in order', async () => {
      await deploy();
      await scene.losesNothing(async () => {
        for (const step of ['copy', 'compare', 'hold-writes']) {
          expect([step, await losePrimaryIn(step, '18')]).toMatchObject([step, { state: 'failed' }]);
          if ((await scene.cluster()).aside !== undefined) await scene.run('finish');
          await expectOrdinary();
        }
        await scene.run('upgrade');
        await losePrimaryOf('15');
        await holdsSoon(async () => expect(await scene.view()).toMatchObject({ canRollBack: false, replication: { problem: expect.any(String) } }), SOON_MS);
        expect(await scene.ended(await scene.begin('roll-back'))).toMatchObject({ state: 'failed', problem: { code: 'standby-lost' } });
        expect(await scene.ask('roll-back')).toMatchObject({ code: 'upgrade-not-following' });
        await scene.run('finish');
      });
      await expectOrdinary();
    });

    it('offers --offline for a table without a key, refuses schema changes, and keeps its copy when the switch fails', async () => {
      await deploy();
      await sql('create table keyless (doc json)');
      const problem = { code: 'upgrade-checks-failed', message: expect.stringMatching(/keyless.*--offline/) };
      expect(await scene.ended(await scene.begin('upgrade'))).toMatchObject({ state: 'failed', problem });
      await sql('drop table keyless');
      await scene.losesNothing(async () => {
        const [id, cluster] = [await scene.begin('upgrade'), await scene.cluster()];
        await stepStarted(stack, id, 'compare', SOON_MS);
        await onNode(stack, cluster, servingPrimaryOf(cluster), async (client) => {
          await client.query('create database meanwhile');
          expect(await scene.ended(id)).toMatchObject({ state: 'failed', problem: { message: expect.stringContaining('meanwhile') } });
          await client.query('drop database meanwhile with (force)');
        });
        await expect(sql('create table late (id int primary key)')).rejects.toThrow('not possible during');
        await scene.run('upgrade', { oneWay: true });
      });
      expect(await scene.cluster()).toMatchObject({ version: '18', nodesEverReserved: 4 });
      expect(await scene.ask('roll-back')).toMatchObject({ code: 'upgrade-not-following' });
    });
  });
}
