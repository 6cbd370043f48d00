// Temporal's production server on the store, so that histories move with the leader.
import { MEMBER_PORTS, MEMBER_PROGRAMS, STORE_TLS, STORE_USER, storeUrlOf, type MemberConfiguration } from '@holdfast/infra/member';
import { readProgram, TEMPORAL_SERVER } from '@holdfast/infra/toolchain';
import { Client } from 'pg';
import { ProcessPart } from '../stack/part.js';
import { accepts } from '../stack/probes.js';
import type { ProcessIdentity } from '../stack/processes.js';
import type { StackPlaces } from '../stack/stack-places.js';
import { DATABASES, SQL_PLUGIN, TEMPORAL_ADDRESS, TEMPORAL_FILE } from './temporal-settings.js';
import { mainCommand } from './units.js';

const SCHEMA_MS = 3_600_000;
const READY_MS = 60_000;

export class TemporalServer extends ProcessPart {
  constructor(
    private readonly member: MemberConfiguration,
    private readonly places: StackPlaces,
  ) {
    super({
      name: 'temporal',
      home: places.home,
      cwd: places.home,
      env: { HOLDFAST_HOME: places.home, GOGC: '50' },
      argv: [`${MEMBER_PROGRAMS}/bin/temporal-server`, '--config-file', TEMPORAL_FILE, '--allow-no-auth', 'start'],
      ports: [],
      address: TEMPORAL_ADDRESS,
      isReady: () => accepts(MEMBER_PORTS.temporal),
      readyTimeoutMs: READY_MS,
      // All its state is in the store.
      stopTimeoutMs: 0,
    });
  }

  protected override async launch(): Promise<ProcessIdentity> {
    for (const [schema, database] of Object.entries(DATABASES)) await this.ensureSchema(schema, database);
    // No other server uses this store. Temporal would try to join those in this table for 30 s.
    await query(this.member, DATABASES.temporal, 'delete from cluster_membership');
    return super.launch();
  }

  protected override async waitUntilReady(identity: ProcessIdentity): Promise<void> {
    await super.waitUntilReady(identity);
    const { namespace, repository } = this.places;
    if ((await query(this.member, DATABASES.temporal, 'select from namespaces where name = $1', namespace)).length > 0) return;
    // In another process, since this one would keep the SDK's memory.
    await readProgram(['env', ...mainCommand({ node: process.execPath, repository }), 'namespace'], { timeoutMs: 2 * READY_MS });
  }

  /** The database's comment names the version whose schema is complete, so a move does not wait for the tool. */
  private async ensureSchema(schema: string, database: string): Promise<void> {
    if ((await ensureDatabase(this.member, database)) === TEMPORAL_SERVER.version) return;
    const place = { SQL_PLUGIN, SQL_HOST: '127.0.0.1', SQL_PORT: String(MEMBER_PORTS.store), SQL_DATABASE: database };
    const login = { SQL_USER: STORE_USER, SQL_PASSWORD: this.member.storePassword, SQL_CONNECT_ATTRIBUTES: new URLSearchParams(STORE_TLS).toString() };
    const options = { timeoutMs: SCHEMA_MS, env: { ...place, ...login } };
    const tool = `${MEMBER_PROGRAMS}/bin/temporal-sql-tool`;
    await readProgram([tool, 'setup-schema', '--version', '0.0'], options);
    await readProgram([tool, 'update-schema', '--schema-name', `postgresql/v12/${schema}`], options);
    await query(this.member, database, `comment on database ${database} is '${TEMPORAL_SERVER.version}'`);
  }
}

/** Creates a database in the store unless it exists. Returns its comment. */
export const ensureDatabase = async (member: MemberConfiguration, name: string): Promise<unknown> => {
  const [found] = await query(member, 'postgres', "select shobj_description(oid, 'pg_database') as comment from pg_database where datname = $1", name);
  if (found === undefined) await query(member, 'postgres', `create database ${name}`);
  return found?.['comment'];
};

/** Without a time limit: a commit waits until a standby has it. */
const query = async (member: MemberConfiguration, database: string, sql: string, ...values: string[]): Promise<Record<string, unknown>[]> => {
  const client = new Client({ connectionString: storeUrlOf(member, database), connectionTimeoutMillis: READY_MS });
  client.on('error', () => undefined); // The query reports it.
  await client.connect();
  try {
    return (await client.query<Record<string, unknown>>(sql, values)).rows;
  } finally {
    await client.end();
  }
};
