import type { InPlaceFindings, InPlaceJob, InPlaceUpgrader, LogArchiving, Precheck } from '@holdfast/domain';
import { execJob, removeJob, requireSuccess } from '@holdfast/infra/node-jobs';
import { STALL_MS } from '@holdfast/infra/waiting';
import { fetchPrograms, newNode, timed, UpgradeRefused } from '../../kit/in-place.js';
import { LOG_TAIL_LINES } from '../../kit/node-errors.js';
import { tryToInstallComponents } from '../components.js';
import type { Dialect } from '../dialect.js';
import { LAYOUT, SERVICE } from '../layout.js';
import { Server } from '../server.js';
import { withSession } from '../session.js';
import { versionChecks } from '../upgrade/checks.js';

const JOB = 'mariadb-upgrade';
const LOG_LINES = 50;

/** MySQL converts its system tables when it starts. MariaDB needs mariadb-upgrade on each server. */
export const mysqlInPlace = (dialect: Dialect, log: LogArchiving | undefined): InPlaceUpgrader => {
  const server = new Server(dialect);
  return {
    prepare: (job) => fetchPrograms(job, dialect.software),
    check: (job) => check(server, job),
    convert: requireCleanStop,
    commit: async (job) => {
      await log?.stop(job.node, job.credentials);
      await server.install(newNode(job));
    },
    finish: (job) => (dialect.software === 'mariadb' ? upgradeTables : addComponents)(server, job),
  };
};

const check = async ({ dialect }: Server, { node, to, credentials }: InPlaceJob): Promise<InPlaceFindings> => {
  let checks: Precheck[] = [];
  const work = await timed('the check of all definitions', async () => {
    const limits = { timeoutMs: STALL_MS, connectTimeoutMs: 10_000 };
    checks = await withSession(dialect, node, credentials.superuser, (session) => versionChecks(session, to), limits);
    const problems = checks.filter(({ level }) => level === 'red').map(({ found, objects = [], fix }) => `${found} (${objects.join(', ')}) ${fix}`);
    if (problems.length > 0) throw new UpgradeRefused(node.name, `it cannot be upgraded to ${to} yet. ${problems.join(' ')}`);
  });
  return { ...work, risks: checks.filter(({ level }) => level === 'amber') };
};

/** A newer version does not recover from the crash of an older one. */
const requireCleanStop = async ({ node }: InPlaceJob): Promise<void> => {
  const log = await node.machine.serviceLog(SERVICE, LOG_LINES);
  if (log.findLast((line) => /Shutdown complete| as process \d/.test(line))?.includes('Shutdown complete') === true) return;
  throw new UpgradeRefused(node.name, 'its log shows no clean shutdown. Try again once it has recovered in the old version.', log.slice(-LOG_TAIL_LINES));
};

/** Each server needs its own, since they are not replicated. */
const addComponents = async ({ dialect }: Server, { node, credentials }: InPlaceJob): Promise<string[]> => {
  const lacking = await withSession(dialect, node, credentials.superuser, tryToInstallComponents);
  return lacking === undefined ? [] : [lacking];
};

/** It writes no binary log, and does nothing on a server where it has finished before. */
const upgradeTables = async (server: Server, job: InPlaceJob): Promise<string[]> => {
  const { machine } = job.node;
  const { user, password } = job.credentials.superuser;
  const options = ['no-defaults', 'protocol=socket', `socket=${LAYOUT.data}/server.sock`, `user=${user}`, ...server.dialect.socketOptions];
  const argv = [await server.program(newNode(job), JOB), ...options.map((option) => `--${option}`)] as const;
  const result = await execJob(machine, { name: JOB, key: job.to, begin: () => ({ argv, env: { MYSQL_PWD: password } }) }, job);
  await removeJob(machine, JOB);
  requireSuccess(machine, argv, result);
  const damaged = [...result.stdout.matchAll(/^(\S+)\s*\nerror +: (.*)/gim)].slice(0, 20);
  return damaged.map(([, table, problem]) => `mariadb-upgrade reported for ${table} on ${job.node.name}: ${problem}. Run CHECK TABLE on it.`);
};
