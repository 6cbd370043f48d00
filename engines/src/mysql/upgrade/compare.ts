import type { EngineNode, MigrationComparison, MigrationJob, OnTables, Side, TableDifference, UpgradeJob, UpgradeSide } from '@holdfast/domain';
import { whileChanging } from '@holdfast/infra/waiting';
import { escape } from 'mysql2';
import { peerOf } from '../../kit/members.js';
import { opposite } from '../../kit/upgrade-sides.js';
import { SERVERS_OWN } from '../accounts.js';
import type { Row } from '../dialect.js';
import { REPLICA_PREFIX } from '../layout.js';
import { compareDefinitions, isUserDatabase } from '../migration/catalog.js';
import { compare as compareTables } from '../migration/compare.js';
import { type Asking, cell, Servers } from '../migration/servers.js';
import type { Server } from '../server.js';
import { readState } from '../state.js';
import { onPrimaries, onServer, waitUntilLevel } from './link.js';

const CATCH_UP_MS = 60_000;
const POLL_MS = 20;
/** A schema change is replicated, so a difference counts only if it stays. */
const SIGHTINGS = 3;

/** Lets a migration's comparison read two servers of Holdfast. The one that takes writes is the source. */
class Primaries extends Servers {
  constructor(
    server: Server,
    override readonly job: MigrationJob,
    private readonly writing: EngineNode,
  ) {
    super(server, job);
  }

  override ask(side: Side, statements: readonly string[], asking?: Asking): Promise<(readonly Row[])[]> {
    return new Servers(this.server, side === 'source' ? { ...this.job, target: this.writing } : this.job).ask('target', statements, asking);
  }
}

const primariesOf = async (server: Server, job: UpgradeJob, writer: UpgradeSide): Promise<Primaries> => {
  const [{ id, credentials, signal }, writing, { primary: target, replicas }] = [job, job[writer].primary, job[opposite(writer)]];
  const listed = await onServer(server.dialect, job, writing, (session) => session.query('SHOW DATABASES'));
  const databases = listed.map((row) => cell(row, 'Database')).filter(isUserDatabase);
  const source = { ...peerOf(writing), tls: 'verify-full', password: '', databases, excludedTables: [] } as const;
  const log: MigrationJob['log'] = ({ level, text }) => job.log(level, text);
  return new Primaries(server, { id, credentials, signal, source, target, replicas, log, method: 'live', reversePassword: '' }, writing);
};

const catchUp = ({ dialect }: Server, job: UpgradeJob, writer: UpgradeSide): Promise<void> =>
  onPrimaries(dialect, job, writer, (writing, standby) => {
    const whileApplying = whileChanging(async () => (await readState(standby)).position, CATCH_UP_MS);
    return waitUntilLevel(writing, standby, { ...whileApplying, intervalMs: POLL_MS, signal: job.signal });
  });

/** Compares the names of databases, and the passwords and the grants on databases and tables of users' accounts. */
const compareAccounts = async (servers: Servers): Promise<TableDifference[]> => {
  const { superuser, replication } = servers.job.credentials;
  const own = escape([...SERVERS_OWN, superuser.user, replication.user]);
  const of = (table: string, columns: string): string =>
    `SELECT CONCAT('account ', User, '@', Host) AS name, ${columns} FROM mysql.${table} AS t
      WHERE CAST(User AS BINARY) NOT IN (${own}) AND User NOT LIKE 'holdfast%' AND User NOT LIKE '${REPLICA_PREFIX}%'`;
  const questions = [
    "SELECT CONCAT('database ', SCHEMA_NAME) AS name FROM information_schema.SCHEMATA WHERE SCHEMA_NAME NOT LIKE '#mysql50#%'",
    of('user', 'plugin, SHA2(authentication_string, 256) AS hash'),
    of('db', 'Db, Select_priv, Insert_priv, Update_priv, Delete_priv, Create_priv, Drop_priv, Alter_priv, Execute_priv, Grant_priv'),
    of('tables_priv', 'Db, Table_name, Table_priv, Column_priv'),
  ];
  const read = async (side: Side): Promise<Map<string, string>> =>
    new Map((await servers.ask(side, questions)).flat().map((row) => [JSON.stringify(Object.values(row)), cell(row, 'name')]));
  const [source, target] = await Promise.all([read('source'), read('target')]);
  const names = [...source, ...target].filter(([row]) => source.has(row) !== target.has(row)).map(([, name]) => name);
  return [...new Set(names)].map((table) => ({ table, problem: 'It differs between the two sides.', keys: [] }));
};

/** Returns the lasting differences in databases, definitions and accounts. */
export const compareCatalogs = async (server: Server, job: UpgradeJob, writer: UpgradeSide): Promise<TableDifference[]> => {
  let lasting: TableDifference[] | undefined;
  for (let round = 0; round < SIGHTINGS && lasting?.length !== 0; round += 1) {
    await catchUp(server, job, writer);
    const servers = await primariesOf(server, job, writer);
    const found = [...(await compareAccounts(servers)), ...(await compareDefinitions(servers))];
    lasting = found.filter(({ table }) => lasting?.some((earlier) => earlier.table === table) ?? true);
  }
  return lasting ?? [];
};

export const compare = async (server: Server, job: UpgradeJob, writer: UpgradeSide, onTables: OnTables): Promise<MigrationComparison> => {
  const differences = await compareCatalogs(server, job, writer);
  const servers = await primariesOf(server, job, writer);
  return compareTables(servers, servers.job, 'source', onTables, { differences, catchUp: () => catchUp(server, job, writer) });
};
