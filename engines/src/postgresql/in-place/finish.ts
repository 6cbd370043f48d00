// What a primary needs after pg_upgrade, before it gets clients.
import { randomUUID } from 'node:crypto';
import { messageOf, type InPlaceJob } from '@holdfast/domain';
import { execJob, removeJob } from '@holdfast/infra/node-jobs';
import { STALL_MS } from '@holdfast/infra/waiting';
import { newNode } from '../../kit/in-place.js';
import { majorOf } from '../layout.js';
import { restorePoolLookup } from '../passwords.js';
import { isInRecovery, type Server } from '../server.js';
import { prepareForUsers } from '../settings.js';
import { inEachDatabase, isConnectionProblem, quoteIdentifier, type Session, withSession } from '../sql.js';
import { ADMINISTRATOR_EXTENSIONS } from '../spec/extensions.js';
import { SAFE_CREATEROLE_SINCE } from '../users.js';
import { rebuildIndexes } from './indexes.js';
import { usedExtensions, type UsedExtension } from './obstacles.js';
import { superuserEnvironment } from './pg-upgrade.js';
import { removeUpgradeFiles } from './work-folder.js';

const ANALYZE_JOB = 'pg-upgrade-analyze';
const KEEPS_STATISTICS_SINCE = 18;
const ANALYZE_ONLY_SINCE = 18;
/** Fewer than the connections that are reserved for superusers. */
const ANALYZERS = 4;

export const finish = async (server: Server, job: InPlaceJob): Promise<string[]> => {
  const [node, { superuser, administrator }] = [newNode(job), job.credentials];
  if (await withSession(node, superuser, isInRecovery)) return [];
  await removeUpgradeFiles(server, node);
  await prepareForUsers(server, node, job.credentials);
  await inEachDatabase(node, superuser, restorePoolLookup);
  if (administrator !== undefined && majorOf(job.to) >= SAFE_CREATEROLE_SINCE) {
    await withSession(node, superuser, (session) => session.query(`alter role ${quoteIdentifier(administrator.username)} createrole`));
  }
  const notices: string[] = [];
  for (const extension of await usedExtensions(job)) {
    // The engine's own extension has its own procedure for updates.
    if (extension.isOutdated && !server.flavour.extensions.includes(extension.name)) notices.push(...(await update(job, extension)));
  }
  return [...notices, ...(await rebuildIndexes(server, job)), ...(await analyze(server, job)), ...(await analyzePartitioned(job))];
};

/** The scripts of untrusted extensions run in an empty schema, where no user can have put a function that they would call. */
const update = async ({ node, credentials }: InPlaceJob, { database, name, schema }: UsedExtension): Promise<string[]> => {
  const [alter, empty] = [`alter extension ${quoteIdentifier(name)}`, quoteIdentifier(`holdfast_${randomUUID()}`)];
  const sql = ADMINISTRATOR_EXTENSIONS.includes(name)
    ? `create schema ${empty}; ${alter} set schema ${empty}; ${alter} update; ${alter} set schema ${quoteIdentifier(schema)}; drop schema ${empty}`
    : `${alter} update`;
  try {
    await withSession(node, { ...credentials.superuser, database }, (session) => session.query(sql), { queryTimeoutMs: STALL_MS });
    return [];
  } catch (error) {
    if (isConnectionProblem(error)) throw error;
    return [`The extension ${name} in ${database} keeps its version, since its update failed: ${messageOf(error)}.`];
  }
};

const analyze = async (server: Server, job: InPlaceJob): Promise<string[]> => {
  const { node, to, credentials } = job;
  const only = majorOf(to) >= KEEPS_STATISTICS_SINCE ? ['--missing-stats-only'] : [];
  const argv = [await server.program(newNode(job), 'vacuumdb'), '--all', '--analyze-only', `--jobs=${ANALYZERS}`, ...only] as const;
  const { exitCode, stderr } = await execJob(node.machine, { name: ANALYZE_JOB, key: to, begin: () => ({ argv, env: superuserEnvironment(job) }) }, job);
  await removeJob(node.machine, ANALYZE_JOB);
  if (exitCode === 0) return [];
  // Throws if the server is down, so that the call is repeated. A table that cannot be analyzed must not keep clients out.
  await withSession(node, credentials.superuser, isInRecovery);
  return [`Some tables may lack statistics: run ANALYZE in each database. ${stderr.trim().slice(-500)}`];
};

const UNANALYZED_PARENTS = `select oid::regclass::text as name, current_database() as database from pg_class c
  where relkind = 'p' and not relispartition and not exists (select from pg_statistic where starelid = c.oid)`;

/** Both vacuumdb and autovacuum pass over partitioned tables. */
const analyzePartitioned = async ({ node, to, credentials }: InPlaceJob): Promise<string[]> => {
  const notices: string[] = [];
  const work = async (session: Session): Promise<void> => {
    await session.query(`set statement_timeout = ${STALL_MS / 2}`);
    for (const { name, database } of await session.query<{ name: string; database: string }>(UNANALYZED_PARENTS)) {
      await session.query(`analyze ${majorOf(to) >= ANALYZE_ONLY_SINCE ? 'only' : ''} ${name}`).catch((error: unknown) => {
        if (isConnectionProblem(error)) throw error;
        notices.push(`Run ANALYZE ${name} in ${database}, since it has failed: ${messageOf(error)}.`);
      });
    }
  };
  await inEachDatabase(node, credentials.superuser, work, { queryTimeoutMs: STALL_MS });
  return notices;
};
