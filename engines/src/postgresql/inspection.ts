// Read-only servers beside the node's own: on kept data, and on a backup.
import { type BackupInspector, CLIENT_LOGINS, type InspectionJob } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { backupInspector, LARGE_ROWS } from '../kit/backup-inspection.js';
import { COPY_TIMEOUT_MS, inspectorsOf, type SecondServer, serveInspection } from '../kit/kept-data.js';
import type { Replay } from './archived-log.js';
import { withExtensions } from './extensions/overlay.js';
import { LAYOUT, pathOn } from './layout.js';
import { PREPARED_TRANSACTIONS_MIN, prepareReplay, recoverUnpacked, refuseIfImpossible, replayTo, roomForPrepared, unpack } from './restore.js';
import { prepareReaders } from './rows/readers.js';
import { inResumedFolder, Sandbox } from './sandbox.js';
import { defaultClientNetworks, isInRecovery, type Server } from './server.js';
import { shareParameters } from './settings-inspected.js';
import { isGarbled, quoteIdentifier, quoteLiteral, TAKES_CONNECTIONS, withSession } from './sql.js';
import { clientUserOf, scramVerifier, userOf } from './users.js';

/** Given as arguments, which override the node's configuration and what ALTER SYSTEM left in the copy. */
const ISOLATED = ['primary_conninfo=', 'primary_slot_name=', 'restore_command=', 'synchronous_standby_names=', 'archive_mode=off', 'shared_buffers=32MB'];

/** For data from before the first rotation of credentials. One line, as single-user mode reads it. With `exit_on_error`, no error can be caught. */
const createAlternate = ({ user, account }: { readonly user: string; readonly account: string }): string =>
  `do $$ begin if to_regrole(${quoteLiteral(quoteIdentifier(user))}) is null and to_regrole(${quoteLiteral(quoteIdentifier(account))}) is not null then ` +
  `create role ${quoteIdentifier(user)} in role ${quoteIdentifier(account)}; alter role ${quoteIdentifier(user)} set role = ${quoteLiteral(account)}; ` +
  'end if; end $$\n';

/** Nobody could open a database later, since the server is read-only. */
const OPEN_DATABASES = `update pg_catalog.pg_database set datallowconn = true, datconnlimit = -1 where datname <> 'template0' and datconnlimit <> -2\n`;

/** Runs the copy as a standby without an upstream: unlike `default_transaction_read_only`, no session can turn that off. */
export const serveReadOnly = async (server: Server, inspection: SecondServer, settings: readonly string[] = []): Promise<void> => {
  const { node, port, credentials, signal, folder } = inspection;
  const { machine } = node;
  const [data, hba] = [`${folder}/data`, `${folder}/pg_hba.conf`];
  for (const file of ['postmaster.pid', 'standby.signal']) await machine.removePath(`${data}/${file}`);
  const alternates = CLIENT_LOGINS.flatMap((login) => {
    const [account, client] = [userOf(credentials, login), clientUserOf(credentials, login)];
    return account && client && account.user !== client.user ? [{ ...client, account: account.user }] : [];
  });
  const logins = [...inspectorsOf(inspection), ...alternates];
  const readers = await prepareReaders(machine, folder);
  const users = [...logins.map(({ user }) => quoteIdentifier(user)), `+${readers.group}`].join(',');
  const rules = defaultClientNetworks(node).map((network) => `${node.onlyEncrypted === true && !network.startsWith('127.') ? 'hostssl' : 'host'} all ${users} ${network} scram-sha-256\n`);
  await machine.writeFile(hba, rules.join(''), { mode: 0o600 });

  const postgres = await withExtensions(node, await server.program(node, 'postgres'));
  const options = (...more: string[]): string[] => [
    ...['-D', pathOn(node, data)],
    ...[`config_file=${pathOn(node, LAYOUT.config)}`, `hba_file=${pathOn(node, hba)}`, ...ISOLATED, ...settings, ...more].flatMap((setting) => ['-c', setting]),
  ];
  // Single-user mode recovers from a crash and sets the passwords while no client can connect. A role may be younger than the data.
  await machine.run({
    argv: [
      ...postgres,
      '--single',
      ...options(
        'exit_on_error=on',
        'search_path=pg_catalog,pg_temp',
        'default_transaction_read_only=off',
        'log_statement=none',
        'log_min_duration_statement=-1',
        'log_min_error_statement=panic',
      ),
      'template1',
    ],
    stdin: OPEN_DATABASES + readers.creation + alternates.map(createAlternate).join('') +
      logins.map(({ user, password }) => `update pg_catalog.pg_authid set rolpassword = ${quoteLiteral(scramVerifier(password))}, rolvaliduntil = null, rolcanlogin = true where rolname = ${quoteLiteral(user)}\n`).join(''),
    timeoutMs: COPY_TIMEOUT_MS,
    signal,
  });
  await machine.writeFile(`${data}/standby.signal`, '');
  const argv = [...postgres, ...options(`listen_addresses=${machine.addresses.bind}`, `port=${port}`, 'wal_retrieve_retry_interval=1h')] as const;
  await serveInspection(inspection, { argv, stopSignal: 'SIGINT' }, () => withSession({ ...node, port }, credentials.superuser, isInRecovery));
};

export const inspectorOfBackups = (server: Server): BackupInspector => {
  const sandboxOf = (job: InspectionJob): Sandbox => new Sandbox(server, job, pathOn(job.node, LAYOUT.sandbox), { ...roomForPrepared(job, PREPARED_TRANSACTIONS_MIN), fsync: 'off' });
  return backupInspector({
    data: `${LAYOUT.sandbox}/data`,
    killSignal: 'QUIT',
    inSandbox: (job, work) => inResumedFolder(job, LAYOUT.sandbox, work),
    plan: async (job) => {
      refuseIfImpossible(job);
      const replay = await prepareReplay(sandboxOf(job), job, job.at);
      return { ...replay, branch: [replay.timeline, ...replay.histories.map(({ name }) => name)].join(' ') };
    },
    search: async (job, segments) => search(sandboxOf(job), await server.program(job.node, 'pg_waldump'), segments),
    unpack: (job) => unpack(sandboxOf(job), job),
    replay: async (job, plan) => {
      if (plan.segments.length > 0) await replayTo(sandboxOf(job), plan, job.at, 'shutdown');
      return undefined;
    },
    finish: async (job, plan) => {
      const sandbox = sandboxOf(job);
      await recoverUnpacked(sandbox, job, plan, true);
      await sandbox.stop();
      await shareParameters(job.node, `${LAYOUT.sandbox}/data`);
    },
    serve: (job) => serveReadOnly(server, job, ['fsync=off', ...Object.entries(roomForPrepared(job, PREPARED_TRANSACTIONS_MIN)).map((setting) => setting.join('='))]),
    name: nameObjects,
  });
};

const SEARCH = readScript(import.meta.url, 'scripts/search-wal.sh');
const FIND_MOMENTS = readScript(import.meta.url, 'scripts/find-moments.pl');

/** pg_waldump reads one timeline at a time. */
const search = async (sandbox: Sandbox, waldump: string, segments: Replay['segments']): Promise<string> => {
  const files = segments.map(({ file }) => file);
  let found = '';
  for (const timeline of new Set(files.map((file) => file.slice(0, 8)))) {
    found += await sandbox.shell(SEARCH, waldump, FIND_MOMENTS, String(LARGE_ROWS), ...files.filter((file) => file.startsWith(timeline)));
  }
  return found;
};

const nameObjects = async ({ node, port, credentials: { superuser } }: InspectionJob, objects: readonly string[]): Promise<Record<string, string>> => {
  const names: Record<string, string> = {};
  const ask = (database: string, sql: string, ids: readonly string[]): Promise<{ id: string; name: string }[]> => withSession({ ...node, port }, { ...superuser, database }, (session) => session.query(sql, [ids]));
  const wanted = `select oid::text as id, datname as name from pg_database where ${TAKES_CONNECTIONS} and oid::text = any($1::text[])`;
  const databases = await ask('postgres', wanted, objects.map((object) => object.replace(/\/.*/, '')));
  for (const database of databases) {
    names[database.id] = database.name;
    if (isGarbled(database.name)) continue;
    const tables = await ask(database.name, "select relfilenode::text as id, oid::regclass::text as name from pg_class where relkind in ('r', 'm') and relfilenode::text = any($1::text[])", objects.map((object) => object.replace(/.*\//, '')));
    for (const { id, name } of tables) names[`${database.id}/${id}`] = `${database.name}.${name}`;
  }
  return names;
};
