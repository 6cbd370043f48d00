import type { CommandResult, InPlaceJob } from '@holdfast/domain';
import { execJob } from '@holdfast/infra/node-jobs';
import { readScript } from '@holdfast/infra/scripts';
import { STALL_MS } from '@holdfast/infra/waiting';
import { UpgradeRefused } from '../../kit/in-place.js';
import { ownClientEnvironment } from '../archiving.js';
import type { Server } from '../server.js';
import { endRun, WORK } from './work-folder.js';

const UPGRADE = readScript(import.meta.url, 'scripts/pg-upgrade.sh');
const COMMIT = readScript(import.meta.url, 'scripts/commit.sh');

/** For programs on the node that connect to its server as the superuser. */
export const superuserEnvironment = ({ node, credentials }: Pick<InPlaceJob, 'node' | 'credentials'>): Record<string, string> => ({
  ...ownClientEnvironment(node, credentials),
  PGUSER: credentials.superuser.user,
  PGPASSWORD: credentials.superuser.password,
});

const refuseUnlessDone = ({ node }: InPlaceJob, problem: string, { exitCode, stdout, stderr }: CommandResult): void => {
  if (exitCode !== 0) throw new UpgradeRefused(node.name, `${problem} Fix what it reports, and try again.`, `${stdout}${stderr}`.trim().split('\n'));
};

export const checkWhileServing = async (job: InPlaceJob): Promise<void> => {
  const argv = ['bash', '-c', UPGRADE, 'bash', 'check'] as const;
  const result = await job.node.machine.exec({ argv, env: superuserEnvironment(job), timeoutMs: STALL_MS, signal: job.signal });
  refuseUnlessDone(job, `pg_upgrade's check for PostgreSQL ${job.to} failed.`, result);
};

export const convert = async (server: Server, job: InPlaceJob): Promise<void> => {
  const { node, to } = job;
  const command = { argv: ['bash', '-c', UPGRADE, 'bash', 'convert'], env: superuserEnvironment(job) } as const;
  const result = await execJob(node.machine, { name: WORK, key: to, begin: () => endRun(server, node).then(() => command) }, job);
  refuseUnlessDone(job, 'pg_upgrade failed. The data is intact in the old version.', result);
};

/** Does nothing on a replica, which keeps its data until it is copied again. */
export const exchangeDirectories = async ({ node: { machine } }: InPlaceJob): Promise<void> => {
  if (await machine.fileExists(`${WORK}/converted`)) await machine.run({ argv: ['sh', '-c', COMMIT], timeoutMs: STALL_MS });
};
