import { expect, it } from '@jest/globals';
import type { Machine, MigrationJob } from '@holdfast/domain';
import { holdsSoon } from '../../support/holds-soon.js';
import { PATIENCE_MS } from '../engines/engine.harness.js';
import type { Scene } from './migration-postgresql.harness.js';
import { RESUMED_BYTES, whileCopyIsHeld } from './migration.resumption.js';

const quietly = (): void => undefined;

const withCores = (job: MigrationJob, cpuCount: number): MigrationJob => {
  const { machine } = job.target;
  const metrics: Machine['metrics'] = async () => ({ ...(await machine.metrics()), cpuCount });
  return { ...job, target: { ...job.target, machine: Object.assign(Object.create(machine) as Machine, { metrics }) } };
};

/** What the job on the node does by itself. */
export const copyTests = (scene: Scene): void => {
  const copies = `select from pg_stat_activity where application_name ~ '^holdfast_migration_'`;

  it('gives way to a change of the schema while no worker is there', async () => {
    await scene.foreign.fill(6 * RESUMED_BYTES);
    await whileCopyIsHeld(scene.migrator, scene.job, async ({ job, release }) => {
      const altered = scene.foreign.sql('alter table stock alter shelf set default 1');
      await holdsSoon(async () => expect(await job.target.machine.fileExists('migration-copy.job/result')).toBe(true), PATIENCE_MS);
      // This network passes on a closed connection only when it is released.
      release();
      await altered;
      await expect(scene.migrator.copy(job, quietly)).rejects.toThrow(/restarting because it blocked session \d+ on/);
    });
    await scene.cancel();
  });

  it('is ended by a cancellation while no worker is there', async () => {
    await whileCopyIsHeld(scene.migrator, scene.job, async ({ release }) => {
      await scene.cancel();
      release();
      await holdsSoon(async () => expect(await scene.foreign.sql(copies)).toEqual([]), PATIENCE_MS);
    });
    expect([await scene.foreign.leftovers(), await scene.job.target.machine.fileExists('migration-copy.job')]).toEqual([[], false]);
  });

  it('does not count if the target may have lost its asynchronous commits', async () => {
    await whileCopyIsHeld(scene.migrator, scene.job, async ({ job, release }) => {
      // A crash between two commands would end this session alone.
      const ended = `select pg_terminate_backend(pid) from pg_stat_activity where usename ~ '^holdfast_migration_' and query = 'select 1;'`;
      expect(await scene.onTarget('superuser', ended)).toHaveLength(1);
      release();
      await expect(scene.migrator.copy(job, quietly)).rejects.toMatchObject({ name: 'Error', message: expect.stringContaining('no connection to the target') });
    });
    await scene.cancel();
  });

  it.each([
    [2, 1],
    [8, 4],
  ])('of a large table with %i cores takes %i streams, and one is written frozen', async (cores, streams) => {
    // Four parts need about 100 MB, with what the tests above have left.
    await scene.foreign.fill((streams > 1 ? 6 : 1) * RESUMED_BYTES);
    const job = withCores(scene.job, cores);
    await scene.onTarget('superuser', `alter system set wal_writer_delay = 99`, 'postgres');
    await scene.migrator.copy(job, quietly);
    const settings = `select setting from pg_file_settings where name in ('wal_init_zero', 'wal_writer_delay')`;
    const count = 'count(*) as rows, sum(id) as sum';
    const found = `select ${count}, count(distinct xmin::text)::int as streams from public.stock`;
    expect(await scene.onTarget('superuser', found)).toEqual([{ ...(await scene.foreign.sql(`select ${count} from stock`))[0], streams }]);
    if (streams === 1) expect(await scene.onTarget('superuser', `select from pg_class where relname = 'stock' and relallvisible = relpages`)).toHaveLength(1);
    expect(await scene.onTarget('superuser', settings)).toEqual([{ setting: '99' }]);
    await scene.cancel(job);
  });
};
