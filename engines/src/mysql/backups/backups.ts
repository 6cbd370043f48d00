import { randomUUID } from 'node:crypto';
import { type BackupInspector, type BackupJob, type EngineBackups, type EngineNode, type LogArchiving, MIB, type RestoreJob, type ServerBackup } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { escape, escapeId } from 'mysql2';
import { backupFor, inResumedWorkspace, restoreOnce, runFor, stopSandbox, timeOn, withinRoom } from '../../kit/backup-workspace.js';
import { isOnLoopback } from '../../kit/connection-checks.js';
import { once, removeReadBack } from '../../kit/resumable.js';
import { releaseAllReplicas, SERVERS_OWN } from '../accounts.js';
import { admitClients } from '../admit-clients.js';
import { forgetCaptureLogin } from '../change-capture.js';
import { howToResumeJobs, notePausedEvents } from '../events/paused.js';
import { bufferPoolBytes, loginsOf, type Server } from '../server.js';
import { LAYOUT, SERVICE } from '../layout.js';
import { alterEvent, eventName, eventsWhere } from '../primary.js';
import { BinlogArchiving, GroupArchiving } from './archiver.js';
import { inspectorOfBackups } from '../inspection.js';
import { forgetMigrations } from '../migration/accounts.js';
import { REMOVE_NOTES, Sandbox } from './sandbox.js';
import { cleanUp, takeBackup } from './take.js';

const VERIFY_BUFFER_BYTES = 64 * MIB;
const VERIFY_MEMORY_BYTES = 320 * MIB;
/** Tables with the source's group and allowed addresses. Galera recreates them. */
const GALERA_TABLES = ['wsrep_allowlist', 'wsrep_cluster', 'wsrep_cluster_members', 'wsrep_streaming_log'];
const EVENTS = 'SELECT EVENT_SCHEMA AS db, EVENT_NAME AS name, DEFINER AS owner FROM information_schema.EVENTS';
const READ_ONLY_DATABASES = "SELECT SCHEMA_NAME AS db FROM information_schema.SCHEMATA_EXTENSIONS WHERE OPTIONS LIKE '%READ ONLY=1%'";

/** Full physical backups of MariaDB and MySQL. */
export class MysqlBackups implements EngineBackups {
  readonly log: LogArchiving;
  readonly inspection: BackupInspector;
  private readonly engine: string;

  constructor(
    private readonly server: Server,
    private readonly mode: 'primary-replica' | 'multi-primary',
  ) {
    this.engine = `${mode === 'multi-primary' ? `${mode} ` : ''}${server.dialect.software}`;
    this.log = mode === 'multi-primary' ? new GroupArchiving(server) : new BinlogArchiving(server);
    this.inspection = inspectorOfBackups(server, this.engine);
  }

  take(job: BackupJob & { readonly prefix: string }): Promise<ServerBackup> {
    return inResumedWorkspace(job, (resumed) => takeBackup(this.server, resumed, this.engine), this.cleanUp);
  }

  async restore(job: RestoreJob): Promise<void> {
    const { node } = job;
    const backup = backupFor(job, this.engine);
    await restoreOnce(job, { service: SERVICE, data: LAYOUT.data }, async (resumed) => {
      const sandbox = new Sandbox(this.server, resumed);
      await once('recover', () => sandbox.recover(bufferPoolBytes(node.memoryBytes)));
      await once('detach', async () => {
        await forgetReplication(sandbox);
        await forgetMigrations(sandbox);
        await forgetCaptureLogin(sandbox);
        if (job.locksUsers) await lockUsers(sandbox, job);
        await setPasswords(sandbox, job);
        await (this.mode === 'multi-primary' ? gatherEvents(sandbox, backup) : noteDisabledEvents(sandbox, node, backup));
      });
      if (job.withoutJobs) await once('pause', () => pauseEvents(sandbox, node));
      await stopSandbox(node);
      await runFor(job, ['sh', '-c', REMOVE_NOTES]);
      // A timeline without a parent: the new cluster's log never continues the source's, also in the same repository.
      if (this.mode === 'primary-replica') await this.server.saveRole(node, { role: 'primary', requiredAcks: 0, promotedAt: await timeOn(node) });
    });
  }

  async verify(job: RestoreJob): Promise<string> {
    const { dataBytes } = backupFor(job, this.engine);
    const work = async (watched: RestoreJob): Promise<string> => {
      const sandbox = new Sandbox(this.server, watched);
      const replayed = await once('recover', () => sandbox.recover(VERIFY_BUFFER_BYTES));
      return `A server started on the backup. Tables that passed CHECK TABLE: ${await sandbox.checkTables()}.${job.at === undefined ? '' : ` Transactions replayed: ${replayed}.`}`;
    };
    return inResumedWorkspace(job, (resumed) => withinRoom(resumed, { diskBytes: dataBytes, memoryBytes: VERIFY_MEMORY_BYTES }, work), this.cleanUp);
  }

  readonly admitClients: NonNullable<EngineBackups['admitClients']> = (...given) => admitClients(this.server, ...given);

  readonly howToResumeJobs = howToResumeJobs;

  readonly cleanUp = async (node: EngineNode): Promise<void> => {
    await cleanUp(this.server, node);
    await removeReadBack(node);
  };
}

const forgetReplication = async (sandbox: Sandbox): Promise<void> => {
  await releaseAllReplicas(sandbox);
  if (sandbox.dialect.software === 'mariadb') {
    await sandbox.query(`SET GLOBAL gtid_slave_pos = ''; DROP TABLE IF EXISTS ${GALERA_TABLES.map((table) => `mysql.${table}`).join(', ')}`);
    return;
  }
  await sandbox.query('RESET REPLICA ALL');
  // RESET REPLICA ALL skips the channels of Group Replication.
  for (const { name } of await sandbox.query("SELECT Channel_name AS name FROM mysql.slave_master_info WHERE Channel_name <> ''")) await sandbox.query('RESET REPLICA ALL FOR CHANNEL ?', [name]);
};

/** Gives them a password that nobody knows. ACCOUNT LOCK would outlast a new password. */
const lockUsers = async (sandbox: Sandbox, { credentials }: RestoreJob): Promise<void> => {
  const { dialect } = sandbox;
  const kept = [...SERVERS_OWN, credentials.superuser.user, credentials.replication.user];
  // Roles cannot log in.
  const isUser = dialect.software === 'mariadb' ? "is_role = 'N'" : "NOT (account_locked = 'Y' AND authentication_string = '')";
  const accounts = await sandbox.query(`SELECT User AS user, Host AS host FROM mysql.user WHERE ${isUser} AND User NOT IN (${escape(kept)})`);
  const clauses = dialect.passwords.clauses([{ user: '', password: randomUUID() }], credentials);
  const statements = accounts.flatMap(({ user, host }) => clauses.map((clause) => `ALTER USER ${escape(user)}@${escape(host)} ${clause};`));
  if (statements.length > 0) await sandbox.query(statements.join('\n'));
};

/** Holdfast's own accounts got their passwords when the sandbox started. */
const setPasswords = async (sandbox: Sandbox, { node, credentials }: RestoreJob): Promise<void> => {
  const encryption = node.onlyEncrypted === true && !isOnLoopback(node) ? 'REQUIRE SSL' : 'REQUIRE NONE';
  for (const [kind, login] of loginsOf(credentials)) {
    const clauses = [...sandbox.dialect.passwords.clauses(credentials.rotated?.[kind] ?? [login], credentials), encryption];
    await sandbox.query(clauses.map((clause) => `ALTER USER IF EXISTS ${escape(login.user)}@'%' ${clause};`).join('\n'));
  }
};

/** `startAsPrimary` enables the events that are not in this list. The replayed log may have changed some since the backup. */
const noteDisabledEvents = async (sandbox: Sandbox, { machine }: EngineNode, { details }: ServerBackup): Promise<void> => {
  const enabled = await eventsWhere(sandbox, "STATUS = 'ENABLED'");
  const disabled = [...(JSON.parse(details['disabledEvents'] ?? '[]') as string[]), ...(await eventsWhere(sandbox, "STATUS = 'DISABLED'"))];
  await machine.writeFile(LAYOUT.events, JSON.stringify(disabled.filter((name) => !enabled.includes(name))), { mode: 0o600 });
};

/** The first member of the new group gets the events that were enabled on any member. Older backups know only their own member's. */
const gatherEvents = async (sandbox: Sandbox, { details }: ServerBackup): Promise<void> => {
  const enabled = JSON.parse(details['enabledEvents'] ?? '[]') as string[];
  await setEvents(sandbox, "STATUS NOT IN ('ENABLED', 'DISABLED')", enabled);
};

const pauseEvents = async (sandbox: Sandbox, node: EngineNode): Promise<void> => {
  const { machine } = node;
  const disabled = JSON.parse((await readIfThere(machine, LAYOUT.events)) ?? '[]') as string[];
  const running = await once('list', async () => (await eventsWhere(sandbox, "STATUS <> 'DISABLED'")).filter((name) => !disabled.includes(name)));
  await notePausedEvents(node, running);
  await setEvents(sandbox, "STATUS <> 'DISABLED'", []);
  await machine.removePath(LAYOUT.events);
};

/** Of the events that meet the condition, enables the named ones and disables the others. */
const setEvents = async (sandbox: Sandbox, condition: string, enabled: readonly string[]): Promise<void> => {
  const events = await sandbox.query(`${EVENTS} WHERE ${condition}`);
  const frozen = sandbox.dialect.software === 'mysql' ? await sandbox.query(READ_ONLY_DATABASES) : [];
  const setReadOnly = (value: number): string[] => frozen.map(({ db }) => `ALTER DATABASE ${escapeId(db ?? '', true)} READ ONLY = ${value}`);
  const changes = events.map((event) => `${alterEvent(event)} ${enabled.includes(eventName(event)) ? 'ENABLE' : 'DISABLE'}`);
  if (changes.length > 0) await sandbox.query([...setReadOnly(0), ...changes, ...setReadOnly(1)].join(';\n'));
};
