// HOLDFAST_TEST_BACKUPS chooses the server: postgresql-18 (the default), postgresql-14, timescaledb-17.
import type { EngineNode, LocaleChoice, PasswordLogin } from '@holdfast/domain';
import { PostgresqlEngine, type PostgresqlFlavour } from '@holdfast/engines/postgresql';
import { BackupScene } from '../../backups/backups-engines.scene.js';
import { connectTo, POSTGRESQL_CREDENTIALS as credentials } from './engine-postgresql.harness.js';
import { never } from '../engine.harness.js';

const [flavour, version] = (process.env['HOLDFAST_TEST_BACKUPS'] ?? 'postgresql-18').split('-') as [PostgresqlFlavour, string];
export const MAJOR = Number(version);
export const INSPECTION_PORT = 5433;
export const engine = new PostgresqlEngine({ flavour });
export const { application: app, superuser } = credentials;
export const admin = { user: credentials.administrator.username, password: credentials.administrator.password };

/** Servers on local machines, and a repository for their backups. */
export class OrdinaryScene extends BackupScene {
  constructor() {
    super(engine, version, [5432, INSPECTION_PORT], credentials);
  }

  async primary(name: string, choice: LocaleChoice = {}): Promise<EngineNode> {
    const node = { ...(await this.installed(name)), ...choice };
    await engine.startAsPrimary(node, credentials);
    return node;
  }

  async replica(name: string, primary: EngineNode): Promise<EngineNode> {
    const node = await this.installed(name);
    await engine.reserveReplica(primary, name, credentials);
    await engine.cloneFrom(node, primary, credentials, never());
    await engine.followUpstream(node, primary, credentials);
    await engine.waitUntilCaughtUp(node, primary, credentials, never());
    return node;
  }
}

/** Runs statements in a session of their own, and returns the values of the last one's first row. */
export const run = async (node: EngineNode, login: PasswordLogin, text: string, database = 'app'): Promise<unknown[] | undefined> => {
  const client = await connectTo(node, { ...login, database });
  try {
    return [await client.query<unknown[]>({ text, rowMode: 'array' })].flat().at(-1)?.rows[0];
  } finally {
    await client.end();
  }
};
