// What pg_upgrade would drop or break without failing.
import type { InPlaceJob, Precheck } from '@holdfast/domain';
import { newNode, oldNode, UpgradeRefused } from '../../kit/in-place.js';
import { findBeside } from '../extensions/sources.js';
import { majorOf } from '../layout.js';
import type { Server } from '../server.js';
import { inEachDatabase, withSession } from '../sql.js';
import { ownSite, tryUpgrade } from '../trial/index.js';
import { checkSearchPaths } from '../trial/routines.js';
import { installVersion } from './set-up.js';

const OBSTACLES = `
  select format('Drop the logical replication slot %s, and let its consumer take a new snapshot afterwards.', slot_name) as fix
    from pg_replication_slots where slot_type = 'logical'
  union all select format('Drop the subscription %I, and create it again afterwards.', subname) from pg_subscription
  union all select format('Move the data out of the tablespace %I, and drop it.', spcname) from pg_tablespace where spcname !~ '^pg_'`;
const FIXES_MAX = 20;
const MAINTAINS_WITHOUT_PATH_SINCE = 17;

export interface UsedExtension {
  readonly database: string;
  readonly name: string;
  readonly schema: string;
  readonly isOutdated: boolean;
}

export const usedExtensions = async ({ node, credentials }: InPlaceJob): Promise<UsedExtension[]> => {
  const sql = `select current_database() as database, extname as name, nspname as schema, (extversion <> default_version) is true as "isOutdated"
    from pg_extension e join pg_namespace n on n.oid = extnamespace left join pg_available_extensions a on a.name = extname order by e.oid`;
  const found: UsedExtension[] = [];
  await inEachDatabase(node, credentials.superuser, async (session) => void found.push(...(await session.query<Readonly<UsedExtension>>(sql))));
  return found;
};

export const refuseObstacles = async (server: Server, job: InPlaceJob): Promise<void> => {
  const node = newNode(job);
  const { build, added: located } = await installVersion(server, node);
  const fixes = (await withSession(node, job.credentials.superuser, (session) => session.query<{ fix: string }>(OBSTACLES))).map(({ fix }) => fix);
  if (!(await node.machine.fileExists(`${build}/pg_upgrade`))) fixes.push(`Install a build that has pg_upgrade: ${build} lacks it.`);
  const added = located.flatMap(({ extension }) => extension.creatable);
  const used = await usedExtensions(job);
  for (const extension of new Set(used.map(({ name }) => name))) {
    if (added.includes(extension) || (await findBeside(node, build, `${extension}.control`)) !== undefined) continue;
    const databases = used.filter(({ name }) => name === extension).map(({ database }) => database);
    fixes.push(`The new version lacks the extension ${extension}: drop it in ${databases.join(', ')}.`);
  }
  if (fixes.length > 0) throw new UpgradeRefused(node.name, `it cannot be upgraded to PostgreSQL ${job.to} yet. ${fixes.slice(0, FIXES_MAX).join(' ')}`);
};

export const findRisks = async (server: Server, job: InPlaceJob, warn: (text: string) => void): Promise<Precheck[]> => {
  const { node, from, to, credentials, signal } = job;
  const losesPath = majorOf(from) < MAINTAINS_WITHOUT_PATH_SINCE && majorOf(to) >= MAINTAINS_WITHOUT_PATH_SINCE;
  return [
    ...(losesPath ? [await checkSearchPaths(node, credentials.superuser, 'maintenance')] : []),
    ...(await tryUpgrade(server, { method: 'in-place', old: oldNode(job), fresh: ownSite(newNode(job), credentials), credentials, signal }, warn)),
  ].filter(({ level }) => level !== 'green');
};
