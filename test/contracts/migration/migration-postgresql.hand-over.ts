import { expect, it } from '@jest/globals';
import type { EngineNode, MigrationJob, Side } from '@holdfast/domain';
import { connectAs, queryAs } from '../../support/foreign-postgresql.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { PATIENCE_MS } from '../engines/engine.harness.js';
import { handOverSteps } from './migration.contract.js';
import { loginOn, type Scene } from './migration-postgresql.harness.js';

/** What keeps a cut-over and a roll-back safe when workers are late and servers die. The tests build on each other. */
export const handOverTests = (scene: Scene): void => {
  let lastToken = 0;
  /** The job of a new attempt. @param pause called whenever the attempt has been admitted by the machine */
  const attempt = async (node: EngineNode = scene.job.target, pause?: () => Promise<void>): Promise<MigrationJob> => {
    const fencingToken = ++lastToken;
    const machine = await scene.harness.provider.get(node.machine.id, { fencingToken });
    const assertFencingToken = machine.assertFencingToken.bind(machine);
    await assertFencingToken();
    return { ...scene.job, fencingToken, target: { ...node, machine: Object.assign(machine, { assertFencingToken: () => assertFencingToken().then(pause) }) } };
  };
  /** Begins the work as an attempt that is paused once it has passed the machine. Returns the function that lets it go on, and that returns its error. */
  const paused = async (work: (job: MigrationJob) => Promise<unknown>): Promise<() => Promise<unknown>> => {
    let [isPaused, goOn] = [false, (): void => undefined];
    const gate = new Promise<void>((resolve) => (goOn = resolve));
    const ended = work(await attempt(undefined, () => ((isPaused = true), gate))).then(() => 'It went on.', (error: unknown) => error);
    await holdsSoon(async () => expect(isPaused).toBe(true), PATIENCE_MS);
    return () => (goOn(), ended);
  };
  const write = (side: Side): Promise<unknown> =>
    queryAs(side === 'source' ? scene.foreign.shop : scene.harness.shopOn(scene.job.target), 'begin read write; insert into orders (number) values (0); commit');
  const steps = async (from: Side, count = 5): Promise<void> => {
    for (const step of handOverSteps(scene.migrator, await attempt(), from).slice(0, count)) await step();
  };
  const settle = async (writer: Side): Promise<void> => scene.migrator.settle?.(await attempt(), writer);
  const problem = async (): Promise<string | undefined> => (await scene.migrator.observe(scene.job, 'source')).problem;
  const asReverseRole = (): Promise<unknown> => queryAs({ ...loginOn(scene.job, scene.job.target, 'application'), user: `holdfast_reverse_${scene.job.id}`, password: scene.job.reversePassword }, 'select');
  const slotsOfTarget = (): Promise<unknown[]> => scene.onTarget('superuser', `select slot_name from pg_replication_slots where slot_type = 'logical'`);
  const halt = (): Promise<unknown> => scene.harness.nodes.engine.halt(scene.job.target);
  const start = (): Promise<unknown> => scene.harness.nodes.engine.start(scene.job.target, scene.job.credentials);

  it('connects to the pinned address, whatever the name says', async () => {
    scene.job = { ...scene.job, source: { ...scene.job.source, host: 'moved.invalid', address: scene.job.source.host } };
    await scene.migrator.copy(await attempt(), () => undefined);
  });

  it('leaves no slot and no login behind when it is given up after its preparation', async () => {
    await steps('source', 1);
    await asReverseRole();
    expect(await problem()).toMatch(/left a replication slot on the target/);
    await settle('source');
    await expect(asReverseRole()).rejects.toThrow(/authentication failed/);
    expect([await slotsOfTarget(), await problem(), await scene.foreign.sql('select from pg_subscription')]).toEqual([[], undefined, []]);
    await scene.onTarget('application', 'select from orders');
  });

  it('does not let a late attempt fence the source after it was undone', async () => {
    const older = await attempt();
    const goOn = await paused((job) => scene.migrator.fence(job, 'source'));
    await scene.migrator.open(await attempt(), 'source');
    expect(await goOn()).toBeInstanceOf(Error);
    await expect(scene.migrator.fence(older, 'source')).rejects.toMatchObject({ name: 'StaleFencingToken' });
    await write('source');
  });

  it('does not let a late attempt open the source after a cut-over, nor fence the target', async () => {
    for (const late of [(job: MigrationJob) => scene.migrator.open(job, 'source'), (job: MigrationJob) => scene.migrator.fence(job, 'target')]) {
      const goOn = await paused(late);
      await steps('source');
      expect(await goOn()).toBeInstanceOf(Error);
      await expect(write('source')).rejects.toThrow(/permission denied/);
      await write('target');
      await steps('target');
    }
  });

  it('takes the source’s login away after a roll-back', async () => {
    await settle('source');
    await expect(asReverseRole()).rejects.toThrow(/authentication failed/);
  });

  it('opens the source while the target’s server is down, ends a fence that is still on its way, and replicates again afterwards', async () => {
    await steps('source', 3);
    const onItsWay = await connectAs({ ...scene.foreign.source, user: scene.foreign.source.user ?? '' });
    await onItsWay.query(`set application_name = 'holdfast_migration_${scene.job.id}'`);
    await halt();
    await scene.migrator.open(await attempt(), 'source');
    await write('source');
    await expect(onItsWay.query('select').finally(() => onItsWay.end())).rejects.toThrow();
    await start();
    await settle('source');
    expect(await scene.migrator.compare(scene.job, 'source', () => undefined)).toMatchObject({ differences: [] });
  });

  it('names the tables that the source has lost', async () => {
    await scene.foreign.sql('alter table visits rename to gone; truncate orders');
    const kept = await scene.migrator.filledTables(scene.job, 'source');
    expect(['shop.public.customers', 'shop.public.orders', 'shop.public.visits'].filter((table) => kept.includes(table))).toEqual(['shop.public.customers']);
    await scene.foreign.sql('alter table gone rename to visits');
  });

  it('opens and cleans the source from a replica when the primary has died after replication was reversed', async () => {
    await steps('source', 4);
    await halt();
    const job = await attempt(scene.job.replicas[0]);
    await scene.migrator.open(job, 'source');
    await write('source');
    expect(await scene.foreign.sql('select from pg_subscription')).toEqual([]);
    await scene.migrator.cleanUp(job, 'source');
    expect(await scene.foreign.leftovers()).toEqual([]);
    await start();
    await expect(write('target')).rejects.toThrow(/permission denied/);
    await expect(scene.migrator.prepare(await attempt(), 'source', { reverse: true })).rejects.toMatchObject({ name: 'MigrationRefused' });
  });
};
