// Scheduled jobs in a copy and in a restore in place, on real servers.
import { expect, it, jest } from '@jest/globals';
import type { EngineNode } from '@holdfast/domain';
import { PostgresqlEngine, type PostgresqlFlavour } from '@holdfast/engines/postgresql';
import { BackupScene } from '../../backups/backups-engines.scene.js';
import { TEST_TIMEOUT_MS } from './engine-postgresql.context.js';
import { POSTGRESQL_CREDENTIALS as credentials } from './engine-postgresql.harness.js';
import { app, run, superuser } from './postgresql-ordinary.scene.js';

jest.setTimeout(2 * TEST_TIMEOUT_MS);

interface Case {
  readonly extensions?: string[];
  /** A query of the jobs that run. */
  readonly running: string;
  furnish(source: EngineNode): Promise<unknown>;
  examine(copy: EngineNode, resuming: string): Promise<void>;
}

const restoreWithoutJobs = async (flavour: PostgresqlFlavour, version: string, { extensions = [], running, furnish, examine }: Case): Promise<void> => {
  const engine = new PostgresqlEngine({ flavour });
  const scene = new BackupScene(engine, version, [5432], credentials);
  await scene.open();
  try {
    const installed = async (name: string) => {
      const node = { ...(await scene.installed(name)), extensions };
      return engine.install(node).then(() => node);
    };
    const [source, copy] = [await installed('jobs-1'), await installed('jobs-2')];
    await engine.startAsPrimary(source, credentials);
    await furnish(source);
    const backup = await scene.take(source);
    await scene.restore(copy, backup, { credentials, withoutJobs: true });
    await engine.startAsPrimary(copy, credentials);
    await examine(copy, String(await engine.backups.howToResumeJobs?.(copy)).replace(/^.*database app.*?: /, ''));

    const successor = await installed('jobs-3');
    await scene.restore(successor, backup, { credentials, isInPlace: true });
    await engine.startAsPrimary(successor, credentials);
    expect(await run(successor, superuser, running)).toEqual([null]);
    for (const node of [successor, successor, source]) await engine.backups.releaseJobs?.(node, credentials);
    expect(await run(successor, superuser, running)).toEqual(await run(source, superuser, running));
  } finally {
    await scene.close();
  }
};

it('pauses the jobs of pg_cron, and their owner resumes exactly those that ran', () =>
  restoreWithoutJobs('postgresql', '15', {
    extensions: ['pg_cron'],
    running: 'select array_agg(jobid order by jobid) from cron.job where active',
    furnish: async (source) => {
      await run(source, app, `create extension pg_cron; select cron.schedule('0 0 1 6 *', 'select') from generate_series(1, 3)`);
      await run(source, app, 'select cron.alter_job(2, active => false)');
    },
    examine: async (copy, resuming) => {
      const active = () => run(copy, app, `select string_agg(jobid::text, ' ' order by jobid) from cron.job where active`);
      expect(await active()).toEqual([null]);
      await run(copy, app, resuming);
      expect(await active()).toEqual(['1 3']);
    },
  }));

it('pauses the jobs of TimescaleDB’s users, and not its own', () =>
  restoreWithoutJobs('timescaledb', '17', {
    running: 'select array_agg(job_id) from timescaledb_information.jobs where scheduled and job_id >= 1000',
    // The Apache edition lacks add_job and alter_job.
    furnish: async (source) => {
      const [jobs] = (await run(source, superuser, `select oid::regclass::text from pg_class where relname = 'bgw_job' and relkind = 'r'`)) as [string];
      const columns = 'id, application_name, schedule_interval, max_runtime, max_retries, retry_period, proc_schema, proc_name, fixed_schedule';
      const values = `id, 'purge', '1 year', '0', -1, '1 year', 'public', 'purge', false from unnest(array[999, 1000]) as id`;
      await run(source, superuser, `insert into ${jobs} (${columns}) select ${values}`);
    },
    examine: async (copy, resuming) => {
      expect(await run(copy, superuser, 'select array_agg(job_id) from timescaledb_information.jobs where scheduled and job_id >= 999')).toEqual([[999]]);
      expect(resuming).toBe('SELECT alter_job(id, scheduled => true) FROM unnest(ARRAY[1000]) AS id;');
    },
  }));
