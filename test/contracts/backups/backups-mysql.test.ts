import { renameSync, rmSync, writeFileSync } from 'node:fs';
import { jest } from '@jest/globals';
import { type EngineNode, type ServerBackup } from '@holdfast/domain';
import { findEngine } from '@holdfast/engines/specs';
import { GaleraEngine, GroupReplicationEngine, MARIADB, MYSQL, MysqlEngine } from '@holdfast/engines/mysql';
import { holdsSoon } from '../../support/holds-soon.js';
import { mysqlChoice } from '../../support/mysql-versions.js';
import { BackupScene, dyingAtSandbox, leftovers, NEW_CREDENTIALS } from './backups-engines.scene.js';
import { columnstoreOnMariadb } from './backups-mysql.columnstore.js';
import { asEarlierRelease, groupPointInTime } from './backups-mysql.groups.js';
import { ask, connectTo, inOneSession, MYSQL_CREDENTIALS as CREDENTIALS, mysqlHarness, PORT } from '../engines/mysql/engine-mysql.harness.js';
import { join, never, readRows, switchOver, Writer, writeRows } from '../engines/engine.harness.js';
import { eventually } from '../machines/machine.harness.js';
import { identityFor } from '../engines/node-identity.js';

// HOLDFAST_TEST_ENGINES is one of mariadb, mysql, mariadb-group and mysql-group, or names a version too: mysql-8.4, mariadb-11.8-group.
const { software, version, isGroup: group } = mysqlChoice(process.env['HOLDFAST_TEST_ENGINES'] ?? 'mariadb');
const TEST_MS = 600_000;
const ROWS = 'SELECT id FROM app.row_written ORDER BY id';
const EVENTS = "SELECT CONCAT(EVENT_NAME, ' ', STATUS) FROM information_schema.EVENTS ORDER BY 1";

const engine = new MysqlEngine(software === 'mariadb' ? MARIADB : MYSQL);
const groupEngine = software === 'mariadb' ? new GaleraEngine() : new GroupReplicationEngine();
const scene = new BackupScene(group ? groupEngine : engine, version, [PORT, ...(findEngine(software)?.traits?.peerPorts?.['multi-primary'] ?? [])], CREDENTIALS);
const harness = mysqlHarness(software, version, async (name) => (await scene.installed(name)).machine, () => scene.close());
const log = engine.backups.log;
let first: EngineNode, second: EngineNode, backup: ServerBackup;

/** The first column of an answer, by default of a restored cluster. */
const column = async (node: EngineNode, sql: string, login: { user: string; password: string } = NEW_CREDENTIALS.application): Promise<unknown[]> => {
  const client = await connectTo(node.machine.address, node.port, login);
  return (await client.query(sql).finally(() => client.close())).map((row) => Object.values(row)[0]);
};

const fill = async (node: EngineNode): Promise<void> => {
  await writeRows(harness, node, [1, 2, 3]);
  for (const [name, status] of [['daily', 'ENABLE'], ['paused', 'DISABLE']]) await column(node, `CREATE EVENT ${name} ON SCHEDULE EVERY 1 DAY ${status} DO DO 1`, CREDENTIALS.application);
  await inOneSession(node, ['CREATE TABLE app.note (id INT PRIMARY KEY, body TEXT)', "INSERT INTO app.note VALUES (1, 'a-marker')"]);
};

const expectNewPasswords = async (node: EngineNode): Promise<void> => {
  const admin = ({ administrator }: typeof NEW_CREDENTIALS): { user: string; password: string } => ({ user: administrator.username, password: administrator.password });
  for (const login of [CREDENTIALS.application, CREDENTIALS.superuser, admin(CREDENTIALS)]) await expect(column(node, 'SELECT 1', login)).rejects.toThrow(/Access denied/);
  expect(await column(node, 'SELECT 1', admin(NEW_CREDENTIALS))).toEqual([1]);
};

const archived = (): Promise<readonly string[]> => scene.store.repository.list('log/');
const archive = async (node: EngineNode): Promise<void> => log.start(node, CREDENTIALS, (await scene.job(node)).repository);
const flush = (node: EngineNode): Promise<void> => log.flush(node, CREDENTIALS, never());

/** A time between the commits before and after the call. MariaDB logs whole seconds. */
const moment = async (): Promise<string> => {
  const at = software === 'mariadb' ? Math.floor(Date.now() / 1000) * 1000 + 1000 : Date.now();
  await eventually('the time has passed', () => Date.now() > at);
  return new Date(at).toISOString();
};

/** Until a checkpoint has passed a table's creation, MySQL rebuilds its damaged pages from the redo log. */
const checkpoint = async (node: EngineNode): Promise<void> => {
  const lsn = async (name: string): Promise<number> => Number(await column(node, `SELECT VARIABLE_VALUE FROM performance_schema.global_status WHERE VARIABLE_NAME = 'Innodb_redo_log_${name}_lsn'`, CREDENTIALS.superuser));
  const goal = await lsn('current');
  expect(goal).toBeGreaterThan(0);
  await holdsSoon(async () => expect(await lsn('checkpoint')).toBeGreaterThanOrEqual(goal), 120_000);
};

const rowsAt = async (name: string, at: string): Promise<unknown[]> => {
  const node = await scene.installed(name);
  await scene.restore(node, backup, { at });
  await engine.startAsPrimary(node, NEW_CREDENTIALS);
  await expectNewPasswords(node);
  return column(node, ROWS).finally(() => scene.remove(node));
};

const fullBackups = (): void => {
  let acknowledged: number[];

  beforeAll(async () => {
    await engine.startAsPrimary(first, CREDENTIALS);
    await join(harness, second, first);
    await engine.setSyncPolicy(first, { required: 1, among: [second.name] }, CREDENTIALS);
    await fill(first);
    await engine.passwords.set(first, 'app', [{ user: 'app', password: 'rotated' }, CREDENTIALS.application], CREDENTIALS);
    // As an earlier version has left the account.
    if (software === 'mysql') await ask(first, `REVOKE RELOAD, REPLICATION SLAVE ON *.* FROM ${CREDENTIALS.replication.user}`);
    await engine.waitUntilCaughtUp(second, first, CREDENTIALS, never());
    for (const node of [first, second]) await archive(node);
    const writer = new Writer(harness, first, 1_000);
    backup = await scene.take(second).finally(() => writer.stop());
    acknowledged = [1, 2, 3, ...writer.acknowledged];
  }, TEST_MS);

  it('reports the size of a first backup with its progress', () => expect(scene.progress?.totalBytes).toBeGreaterThanOrEqual(backup.dataBytes));

  it("restores a replica's backup, taken under writes, to a cluster with new passwords", async () => {
    const [primary, replica] = [await scene.installed('new-1'), await scene.installed('new-2')];
    await expect(scene.restore(primary, backup, { node: dyingAtSandbox(primary) })).rejects.toThrow(/dead/);
    await expect(engine.startAsPrimary(primary, NEW_CREDENTIALS)).rejects.toThrow(/restore of its data is not complete/);
    await scene.restore(primary, backup);
    await engine.startAsPrimary(primary, NEW_CREDENTIALS);
    const rows = await column(primary, ROWS);
    expect(rows.length).toBeGreaterThan(3);
    expect(rows).toEqual(acknowledged.slice(0, rows.length));
    expect(await column(primary, 'SHOW REPLICA STATUS', NEW_CREDENTIALS.superuser)).toEqual([]);
    expect(await column(primary, EVENTS)).toEqual(['daily ENABLED', 'paused DISABLED']);
    await expectNewPasswords(primary);
    await join({ ...harness, credentials: NEW_CREDENTIALS }, replica, primary);
    await column(primary, 'INSERT INTO row_written VALUES (0)');
    await engine.waitUntilCaughtUp(replica, primary, NEW_CREDENTIALS, never());
    expect(await column(replica, ROWS)).toEqual([0, ...rows]);
    // The restored cluster has backups and a log of its own, here even in the source's repository.
    const job = { ...(await scene.job(primary)), credentials: NEW_CREDENTIALS };
    await log.start(primary, NEW_CREDENTIALS, job.repository);
    const next = await engine.backups.take({ ...job, prefix: 'restored/' });
    await column(primary, 'DELETE FROM row_written');
    await flush(primary);
    expect(await engine.backups.verify({ ...job, chain: [next], at: log.restorableUntil(next, await archived()) })).toContain('replayed: 1.');
    await scene.remove(primary, replica);
  }, TEST_MS);

  it('pauses the events of a copy, and their owner resumes exactly those that ran', async () => {
    const copy = await scene.installed('paused-1');
    await scene.restore(copy, backup, { withoutJobs: true });
    await engine.startAsPrimary(copy, NEW_CREDENTIALS);
    expect(await column(copy, EVENTS)).toEqual(['daily DISABLED', 'paused DISABLED']);
    await column(copy, String(await engine.backups.howToResumeJobs(copy)).replace(/^.*?: /, ''));
    expect(await column(copy, EVENTS)).toEqual(['daily ENABLED', 'paused DISABLED']);
    await scene.remove(copy);
  }, TEST_MS);

  if (software === 'mariadb') columnstoreOnMariadb({ scene, engine, column, EVENTS, TEST_MS, backup: () => backup });

  it("verifies a primary's backup with its log, finds a damaged table, and leaves nothing", async () => {
    await inOneSession(first, ['FLUSH TABLES app.note FOR EXPORT', 'UNLOCK TABLES']);
    if (software === 'mysql') await checkpoint(first);
    const own = await scene.take(first);
    await ask(first, 'INSERT INTO app.row_written VALUES (4)');
    await flush(first);
    expect(await scene.verify(second, own, { at: log.restorableUntil(own, await archived()) })).toMatch(/CHECK TABLE: 2\. Transactions replayed: 1\./);
    const bin = (await second.machine.ensureSoftware(software, version)).binDirectory;
    const [extract, pack] = software === 'mysql' ? ['tar -x', 'tar -c .'] : [`${bin}/mbstream -x`, `${bin}/mbstream -c $(find * -type f)`];
    // MariaDB would repair a changed page from its redo log.
    const damage = software === 'mysql' ? 'sed -i s/a-marker/tampered/ app/note.ibd' : 'cp app/note.frm app/orphan.frm';
    await expect(scene.verify(second, await scene.tampered(second, own, `${extract} < object; rm object; ${damage}; ${pack}`))).rejects.toThrow(/data in the backup is damaged.*app[./](note|orphan)/s);
    expect([...(await leftovers(first)), ...(await leftovers(second))]).toEqual([]);
  }, TEST_MS);

  if (software === 'mysql') it('ends the clone in the server when a backup is cancelled', async () => {
    const clones = (): Promise<unknown[]> => ask(second, "SELECT ID FROM information_schema.PROCESSLIST WHERE INFO LIKE 'CLONE%'");
    await ask(second, 'SET GLOBAL clone_max_data_bandwidth = 1');
    const cancel = new AbortController();
    const taking = engine.backups.take({ ...(await scene.job(second)), prefix: 'cancelled/', signal: cancel.signal });
    await holdsSoon(async () => expect(await clones()).toHaveLength(1));
    cancel.abort();
    await expect(taking).rejects.toThrow(/cancelled/);
    expect([...(await clones()), ...(await leftovers(second))]).toEqual([]);
  }, TEST_MS);

  if (software === 'mariadb') it('streams from a replica whose disk has no room, and refuses such a primary', async () => {
    const full = (node: EngineNode): EngineNode => ({ ...node, machine: Object.assign(Object.create(node.machine) as EngineNode['machine'], { metrics: async () => ({ ...(await node.machine.metrics()), diskFreeBytes: 0 }) }) });
    await expect(scene.take(full(first))).rejects.toThrow(/free disk space/);
    expect(await scene.verify(second, await scene.take(full(second)))).toContain('CHECK TABLE: 2.');
  }, TEST_MS);
};

const misleadingLogs = (): void => {
  it("replays a statement that contains the decoder's delimiter as one, and believes no forged name", async () => {
    const own = await scene.take(first);
    await column(first, "ALTER EVENT paused DO BEGIN DO 1 /*!*/; DO '/*!*/;'; END", CREDENTIALS.application);
    await column(first, "INSERT INTO note VALUES (2, '\n/*!*/;')", CREDENTIALS.application);
    await flush(first);
    const node = await scene.installed('delimited');
    await scene.restore(node, own, { at: log.restorableUntil(own, await archived()) });
    await engine.startAsPrimary(node, NEW_CREDENTIALS);
    expect(await column(node, "SELECT EVENT_DEFINITION FROM information_schema.EVENTS WHERE EVENT_NAME = 'paused'")).toEqual([expect.stringContaining("DO '/*!*/;'; END")]);
    expect(await column(node, 'SELECT body FROM note WHERE id = 2')).toEqual(['\n/*!*/;']);
    await scene.remove(node);
    const [{ timeline, to }, atMs] = [own.details, Date.now() + 3_600_000];
    const forged = `${scene.store.folder}/log/binlog-${timeline}-${atMs}-${to}-${to}`;
    writeFileSync(forged, '');
    await expect(scene.verify(second, own, { at: new Date(atMs).toISOString() }).finally(() => rmSync(forged))).rejects.toThrow('could not verify that');
  }, TEST_MS);

  if (software === 'mysql') it('neither backs up nor rolls forward a replica with an errant transaction', async () => {
    const errant = ["SET gtid_next = 'aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:1'", 'BEGIN', 'COMMIT'];
    await engine.waitUntilCaughtUp(second, first, CREDENTIALS, never());
    await inOneSession(second, ['SET GLOBAL clone_max_data_bandwidth = 0', ...errant]);
    await expect(scene.take(second)).rejects.toThrow('that its primary lacks: aaaaaaaa-');
    // Without a primary to ask, the backup is taken.
    await ask(second, 'STOP REPLICA IO_THREAD');
    const own = await scene.take(second).finally(() => ask(second, 'START REPLICA IO_THREAD'));
    for (const id of [30, 31]) await ask(first, `INSERT INTO app.row_written VALUES (${id})`);
    await flush(first);
    await expect(scene.verify(second, own, { at: log.restorableUntil(own, await archived()) })).rejects.toThrow('the archived log does not continue this backup');
    // The replica never confirms a transaction that it has already.
    await engine.setSyncPolicy(first, { required: 0, among: [] }, CREDENTIALS);
    await inOneSession(first, errant);
    await ask(first, 'INSERT INTO app.row_written VALUES (32)');
    await engine.waitUntilCaughtUp(second, first, CREDENTIALS, never());
    await engine.setSyncPolicy(first, { required: 1, among: [second.name] }, CREDENTIALS);
  }, TEST_MS);
};

const largeLogs = (): void => {
  it('replays a statement that is larger than a packet, and names a missing decoder', async () => {
    const own = await scene.take(first);
    const numbers = 'WITH RECURSIVE n AS (SELECT 1 AS id UNION ALL SELECT id + 1 FROM n WHERE id < 600)';
    await inOneSession(first, ['CREATE TABLE app.bulk (id INT PRIMARY KEY, body BLOB)', `INSERT INTO app.bulk ${numbers} SELECT id, REPEAT('x', 50000) FROM n`]);
    await flush(first);
    const [node, at] = [await scene.installed('large'), log.restorableUntil(own, await archived())];
    const [writeFile, fileExists] = [node.machine.writeFile.bind(node.machine), node.machine.fileExists.bind(node.machine)];
    // The real limit is 1 GiB.
    jest.spyOn(node.machine, 'writeFile').mockImplementation((path, text, options) =>
      writeFile(path, path.endsWith('sandbox.cnf') ? String(text).replaceAll('packet=1G', 'packet=16M') : text, options));
    await scene.restore(node, own, { at });
    await engine.startAsPrimary(node, NEW_CREDENTIALS);
    expect(await column(node, 'SELECT COUNT(*) FROM bulk WHERE LENGTH(body) = 50000')).toEqual([600]);
    jest.spyOn(node.machine, 'fileExists').mockImplementation(async (path) => !path.endsWith('binlog') && fileExists(path));
    await expect(scene.verify(node, own, { at })).rejects.toThrow(/lacks \S+binlog.*Install it/);
    await scene.remove(node);
  }, TEST_MS);
};

const pointInTime = (): void => {
  it('does not close the log while a commit waits for its replica', async () => {
    await flush(first);
    await writeRows(harness, first, [20]);
    await ask(second, 'STOP REPLICA IO_THREAD');
    const commit = ask(first, 'INSERT INTO app.row_written VALUES (21)');
    await holdsSoon(async () => expect(await ask(first, "SHOW STATUS LIKE 'Rpl_semi_sync_%_wait_sessions'")).toMatchObject([{ Value: '1' }]));
    await expect(flush(first)).rejects.toThrow(/waiting for a replica/);
    await ask(second, 'START REPLICA IO_THREAD');
    await commit;
  }, TEST_MS);

  it('restores to a time after a switchover, just before a table was dropped', async () => {
    for (const node of [first, second]) await engine.certify(node, await identityFor(node), CREDENTIALS);
    await column(first, software === 'mysql' ? "ALTER USER USER() IDENTIFIED BY 'own'" : "SET PASSWORD = PASSWORD('own')", { user: 'admin', password: CREDENTIALS.administrator.password });
    await writeRows(harness, first, [5]);
    await engine.waitUntilCaughtUp(second, first, CREDENTIALS, never());
    await switchOver(harness, first, second, []);
    await writeRows(harness, second, [6]);
    const [rows, at] = [await readRows(harness, second), await moment()];
    await ask(second, 'DROP TABLE app.row_written');
    await flush(second);
    await expect(flush(first)).rejects.toThrow(/not the primary/);
    expect(await rowsAt('new-3', at)).toEqual(rows);
  }, TEST_MS);

  it('extends the range of an idle server without closing its log, and names the range for a time outside it', async () => {
    const [files, at] = [(await ask(second, 'SHOW BINARY LOGS')).length, await moment()];
    await flush(second);
    expect(log.restorableUntil(backup, await archived()) >= at).toBe(true);
    expect(await ask(second, 'SHOW BINARY LOGS')).toHaveLength(files);
    for (const time of [0, Date.now() + 3_600_000]) await expect(scene.verify(first, backup, { at: new Date(time).toISOString() })).rejects.toThrow(`Choose a time from ${backup.consistentAt}`);
  }, TEST_MS);

  it('reports a repository that is away, and catches up', async () => {
    const { folder } = scene.store;
    renameSync(folder, `${folder}-away`);
    await writeRows(harness, second, [7]);
    await expect(flush(second)).rejects.toThrow(/could not be archived/);
    expect(await log.findProblem(second, CREDENTIALS, [])).toMatch(/cannot archive/);
    renameSync(`${folder}-away`, folder);
    await flush(second);
    expect(await log.findProblem(second, CREDENTIALS, await archived())).toBeUndefined();
    const old = (await archived()).map((name) => name.replace(/(binlog-\d+)-\d+/, '$1-1'));
    expect(await log.findProblem(second, CREDENTIALS, old)).toMatch(/seconds behind/);
  }, TEST_MS);

  it('resumes without listing the log, and stores a file that an interrupted batch has left out', async () => {
    await log.stop(second, CREDENTIALS);
    for (const id of [40, 41]) await inOneSession(second, [`INSERT INTO app.note VALUES (${id}, '')`, 'FLUSH LOCAL BINARY LOGS']);
    const [{ repository }, at] = [await scene.job(second), await moment()];
    const program = `${second.machine.dataDirectory}/losing`;
    const losing = `#!/bin/bash
      [ "$1 $2" != 'list log/' ] || exit 1
      [[ $1 = push-all && ! -e mended ]] || exec '${repository.program}' "$@"
      '${repository.program}' "$1" "$2" "\${@:5}"; echo 'One was lost.' >&2; exit 1`;
    await second.machine.writeFile(program, losing, { mode: 0o700 });
    await log.start(second, CREDENTIALS, { ...repository, program });
    await expect(flush(second)).rejects.toThrow('One was lost.');
    await log.stop(second, CREDENTIALS);
    await second.machine.writeFile('mended', '');
    await log.start(second, CREDENTIALS, { ...repository, program });
    await flush(second);
    expect(log.restorableUntil(backup, await archived()) >= at).toBe(true);
  }, TEST_MS);

  it('keeps unarchived files from dropLog, and leaves out what a failover has lost', async () => {
    await writeRows(harness, second, [8]);
    await ask(second, 'FLUSH LOCAL BINARY LOGS');
    await engine.waitUntilCaughtUp(first, second, CREDENTIALS, never());
    await engine.dropLog(second, [first], CREDENTIALS);
    await ask(first, 'STOP REPLICA');
    await writeRows(harness, second, [666]);
    const beforeFailover = await moment();
    await flush(second);
    expect(log.restorableUntil(backup, await archived()) >= beforeFailover).toBe(true);
    await scene.remove(second);
    await engine.setSyncPolicy(first, { required: 0, among: [] }, CREDENTIALS);
    await engine.promote(first, CREDENTIALS);
    await writeRows(harness, first, [9, 10]);
    await flush(first);
    await scene.store.repository.remove(log.obsolete([backup], await archived()));
    expect(await rowsAt('new-4', log.restorableUntil(backup, await archived()))).toEqual([7, 8, 9, 10]);
  }, TEST_MS);

  it('leaves no gap when a new replica is promoted, and the former primary reboots', async () => {
    await first.machine.removeService('binlog-archiver');
    // A copy has no binary log, so only the former primary can archive this.
    await writeRows(harness, first, [20]);
    const added = await scene.installed('source-3');
    await join(harness, added, first);
    await switchOver(harness, first, added, []);
    [first, second] = [added, first];
    await writeRows(harness, first, [21]);
    const at = await moment();
    for (const node of [first, second]) await archive(node);
    await holdsSoon(async () => expect(log.restorableUntil(backup, await archived()) >= at).toBe(true), 60_000);
    expect(await rowsAt('new-after-reboot', at)).toEqual([7, 8, 9, 10, 20, 21]);
    await scene.remove(second);
  }, TEST_MS);

  it('reports a stopped archiver, and ends the range at a gap', async () => {
    await log.stop(first, CREDENTIALS);
    expect(await log.findProblem(first, CREDENTIALS, [])).toMatch(/not running/);
    const before = await archived();
    await writeRows(harness, first, [11]);
    await ask(first, 'FLUSH LOCAL BINARY LOGS');
    await holdsSoon(async () => {
      await engine.dropLog(first, [], CREDENTIALS);
      expect(await ask(first, 'SHOW BINARY LOGS')).toHaveLength(1);
    });
    await writeRows(harness, first, [12]);
    await archive(first);
    await flush(first);
    expect((await archived()).filter((name) => name.startsWith('log/binlog-') && !before.includes(name))).not.toEqual([]);
    expect(log.restorableUntil(backup, await archived())).toBe(log.restorableUntil(backup, before));
  }, TEST_MS);
};

const groupBackups = (): void => {
  it('restores the backup of one member to a new group beside the running one, and a joiner gets the data', async () => {
    for (const node of [first, second]) asEarlierRelease(node);
    await groupEngine.bootstrapGroup(first, [first, second], CREDENTIALS);
    await fill(first);
    await groupEngine.joinGroup(second, [first, second], CREDENTIALS, never());
    const writer = new Writer(harness, first, 1_000);
    backup = await scene.take({ ...second, members: [first, second] }).finally(() => writer.stop());
    expect(await scene.verify(second, backup)).toContain('CHECK TABLE: 2.');
    const members = [await scene.installed('new-1'), await scene.installed('new-2')] as const;
    await scene.restore(members[0], backup);
    await groupEngine.bootstrapGroup(members[0], members, NEW_CREDENTIALS);
    await groupEngine.joinGroup(members[1], members, NEW_CREDENTIALS, never());
    const rows = await column(members[1], ROWS);
    expect(rows.length).toBeGreaterThan(3);
    expect(rows).toEqual([1, 2, 3, ...writer.acknowledged].slice(0, rows.length));
    await column(members[1], 'INSERT INTO row_written VALUES (0)');
    await holdsSoon(async () => expect(await column(members[0], ROWS)).toEqual([0, ...rows]));
    await expectNewPasswords(members[1]);
    if (software === 'mysql') {
      expect(await column(members[0], EVENTS)).toEqual(['daily ENABLED', 'paused DISABLED']);
      expect(await column(members[1], EVENTS)).toEqual(['daily REPLICA_SIDE_DISABLED', 'paused DISABLED']);
    }
    expect(await groupEngine.memberHealth(members[0], NEW_CREDENTIALS)).toMatchObject({ writable: true, groupSize: 2 });
    expect(await groupEngine.memberHealth(second, CREDENTIALS)).toMatchObject({ writable: true, groupSize: 2 });
    await scene.remove(...members);
  }, TEST_MS);

  groupPointInTime({ isGalera: software === 'mariadb', scene, engine: groupEngine, harness, earlier: () => ({ members: [first, second], backup }), column, moment });
};

describe(`backups of ${software} ${version}${group ? ' as a group' : ''}`, () => {
  beforeAll(async () => {
    await scene.open();
    [first, second] = [await scene.installed('source-1'), await scene.installed('source-2')];
  }, TEST_MS);
  afterAll(() => scene.close(), TEST_MS);
  // Each test goes on with the cluster as the one before has left it.
  for (const tests of group ? [groupBackups] : [fullBackups, misleadingLogs, largeLogs, pointInTime]) tests();
});
