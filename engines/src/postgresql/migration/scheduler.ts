// Dropping its database ends pg_cron's launcher, which some versions start again only with the server.
import type { MigrationJob } from '@holdfast/domain';
import type { Server } from '../server.js';
import { withSession } from '../sql.js';

type Target = Pick<MigrationJob, 'target' | 'credentials'>;

const STOP_TIMEOUT_MS = 10 * 60_000;
const LAUNCHER = `select pid from pg_stat_activity where backend_type = 'pg_cron launcher'`;

const hasScheduler = ({ target }: Target): boolean => target.extensions?.includes('pg_cron') === true;

/** Restarts the target if its launcher has ended. Only while it takes no clients' writes. */
export const reviveScheduler = async (server: Server, job: Target): Promise<void> => {
  const { target, credentials } = job;
  if (!hasScheduler(job) || (await withSession(target, credentials.superuser, (session) => session.query(LAUNCHER))).length > 0) return;
  await server.stopInAnyCase(target, STOP_TIMEOUT_MS);
  await server.start(target, credentials);
};

/** Starts the target, in case an earlier call was killed in `reviveScheduler`. */
export const finishRestart = async (server: Server, job: Target): Promise<void> => {
  if (hasScheduler(job)) await server.start(job.target, job.credentials);
};
