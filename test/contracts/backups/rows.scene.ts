import { randomBytes } from 'node:crypto';
import {
  backupInspectionPort,
  type EngineBackups,
  type EngineCredentials,
  type EngineNode,
  type PasswordLogin,
  type PastCopy,
  type ReplicatedEngine,
  type RowRestorer,
  type RowsJob,
  type ServerBackup,
} from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { specOf, traitsOf } from '@holdfast/engines/specs';
import { never } from '../engines/engine.harness.js';
import { connectTo as connectToMysql, MYSQL_CREDENTIALS } from '../engines/mysql/engine-mysql.harness.js';
import { connectTo as connectToPostgresql, POSTGRESQL_CREDENTIALS } from '../engines/postgresql/engine-postgresql.harness.js';
import { eventually } from '../machines/machine.harness.js';
import { BackupScene } from './backups-engines.scene.js';

type Login = PasswordLogin & { readonly database?: string };

export interface Connection {
  /** Each row's values, with `|` between them. */
  ask(sql: string): Promise<string[]>;
  close(): unknown;
}

/** A primary that archives its log, and a replica whose machine serves the past. */
export class RowsScene {
  readonly isPostgresql: boolean;
  readonly credentials: EngineCredentials;
  readonly rows: RowRestorer;
  readonly engine: ReplicatedEngine;
  primary!: EngineNode;
  replica!: EngineNode;
  private readonly backups: Required<EngineBackups>;
  private readonly scene: BackupScene;
  private backup!: ServerBackup;

  constructor(
    private readonly software: string,
    version: string,
  ) {
    const [driver] = ENGINE_DRIVERS[software] ?? [];
    this.isPostgresql = software === 'postgresql';
    this.credentials = {
      ...(this.isPostgresql ? POSTGRESQL_CREDENTIALS : MYSQL_CREDENTIALS),
      administrator: { username: 'admin', password: 'of the administrator' },
    };
    [this.engine, this.rows, this.backups] = [driver?.server as ReplicatedEngine, driver?.rows as RowRestorer, driver?.backups as Required<EngineBackups>];
    const { install, certify } = { install: this.engine.install.bind(this.engine), certify: this.engine.certify?.bind(this.engine) };
    this.scene = new BackupScene({ install, ...(certify && { certify }), backups: this.backups }, version, [traitsOf(software).serverPort], this.credentials);
  }

  /** @param fill runs before the backup is taken */
  async open(fill: () => Promise<unknown>): Promise<void> {
    const { engine, scene, credentials } = this;
    await scene.open();
    [this.primary, this.replica] = [await scene.installed('rows-1'), await scene.installed('rows-2')];
    await engine.startAsPrimary(this.primary, credentials);
    await fill();
    await engine.reserveReplica(this.primary, this.replica.name, credentials);
    await engine.cloneFrom(this.replica, this.primary, credentials, never());
    await engine.followUpstream(this.replica, this.primary, credentials);
    await this.backups.log.start(this.primary, credentials, (await scene.job(this.primary)).repository);
    this.backup = await scene.take(this.primary);
  }

  close(): Promise<void> {
    return this.scene.close();
  }

  async connect(login: Login = this.credentials.application): Promise<Connection> {
    const [{ primary }, full] = [this, { database: this.credentials.application.database, ...login }];
    if (this.isPostgresql) {
      const client = await connectToPostgresql(primary, full);
      return {
        ask: async (text) => (await client.query<unknown[]>({ text, rowMode: 'array' })).rows.map((row) => row.map(String).join('|')),
        close: () => client.end(),
      };
    }
    const client = await connectToMysql(primary.machine.address, primary.port, full);
    return { ask: async (sql) => (await client.query(sql)).map((row) => Object.values(row).map(String).join('|')), close: () => client.close() };
  }

  /** Runs statements as the application, and returns the rows of the last. */
  run(...statements: readonly string[]): Promise<string[]> {
    return this.runAs(this.credentials.application, ...statements);
  }

  async runAs(login: Login, ...statements: readonly string[]): Promise<string[]> {
    const connection = await this.connect(login);
    try {
      let rows: string[] = [];
      for (const sql of statements) rows = await connection.ask(sql);
      return rows;
    } finally {
      await connection.close();
    }
  }

  /** A time after all commits so far, and before the next. MariaDB logs whole seconds. */
  async now(): Promise<string> {
    const at = this.software === 'mariadb' ? Math.floor(Date.now() / 1000) * 1000 + 1000 : Date.now() + 2;
    await eventually('the time has passed', () => Date.now() > at);
    return new Date(at).toISOString();
  }

  async copyAt(at: string): Promise<PastCopy> {
    const port = backupInspectionPort(specOf(this.software));
    await this.backups.log.flush(this.primary, this.credentials, never());
    await this.backups.inspection.show({ ...(await this.scene.job(this.replica)), chain: [this.backup], at, port, forMs: 3_600_000 });
    return { server: { ...this.replica, port }, of: 'backup' };
  }

  job(): RowsJob {
    const { primary, credentials } = this;
    return { id: randomBytes(6).toString('hex'), database: credentials.application.database, primary, credentials, signal: never() };
  }
}
