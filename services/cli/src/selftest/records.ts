import { execFile } from 'node:child_process';
import type { ClientUse } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { readCredentials, type Credentials } from '../clusters/credentials.js';
import { locate } from '../database/index.js';
import { NotYet, type Session } from './session.js';

const CLIENT_MS = 15_000;
const PATIENCE_MS = 2 * 60_000;

interface Dialect {
  readonly options: readonly string[];
  /** Can be repeated. */
  readonly write: (record: string) => string;
  readonly read: string;
}

const SQL: Dialect = {
  options: [],
  write: (record) => `create table if not exists selftest (id varchar(40) primary key);
    delete from selftest where id = '${record}'; insert into selftest values ('${record}');`,
  read: 'select id from selftest;',
};

/** By the scheme of the URL. */
const DIALECTS: Readonly<Record<string, Dialect>> = {
  'postgresql:': { ...SQL, options: ['--no-psqlrc'] },
  'mysql:': SQL,
  'redis:': { options: [], write: (record) => `SADD selftest ${record}`, read: 'SMEMBERS selftest' },
};

/** Writes and reads test records through a cluster's endpoint, with the engine's own client. */
export class Records {
  private readonly written: string[] = [];

  private constructor(
    private readonly session: Session,
    private readonly use: ClientUse,
    private readonly program: string,
    private readonly dialect: Dialect,
  ) {}

  /** Finds the client, or fetches it. */
  static async open(session: Session, server: Pick<Credentials, 'engine' | 'version'>): Promise<Records> {
    const { scheme, session: use } = traitsOf(server.engine).client;
    const dialect = DIALECTS[`${scheme}:`];
    if (dialect === undefined || use === undefined) throw new Error(`The self-test cannot write to ${server.engine}. Choose another engine.`);
    const command = use.command({ host: '', port: 0, user: '', password: '', database: '', authorityFile: undefined, isSeed: false });
    return new Records(session, use, await locate(server, use, command, session.context), dialect);
  }

  /** Writes one more, and expects all at both addresses. */
  async add(cluster: string): Promise<void> {
    const record = `record-${this.written.length + 1}`;
    this.written.push(record);
    await this.expectAll(cluster, 'read-write', this.dialect.write(record));
    await this.expectAll(cluster, 'read-only');
  }

  async expectAll(cluster: string, address: 'read-write' | 'read-only', first = ''): Promise<void> {
    const { session, written } = this;
    const credentials = await session.until(PATIENCE_MS, () => readCredentials(session.context, cluster, { readOnly: address === 'read-only' }));
    await session.until(PATIENCE_MS, async () => {
      const { found, complaint } = await this.ask(credentials, `${first}\n${this.dialect.read}\n`);
      const missing = written.filter((record) => !found.includes(record));
      if (missing.at(-1) === written.at(-1)) throw new NotYet(`The ${address} address does not return the latest record. ${complaint}`);
      if (missing.length > 0) throw new Error(`Data was lost: the ${address} address lacks ${missing.join(', ')}.`);
    });
  }

  private ask({ database = '', authorityFile, ...login }: Credentials, input: string): Promise<{ found: readonly string[]; complaint: string }> {
    const { argv, env } = this.use.command({ ...login, database, authorityFile, isSeed: false });
    const options = { env: { ...this.session.context.env, ...env }, timeout: CLIENT_MS, signal: this.session.signal };
    return new Promise((resolve) => {
      const child = execFile(this.program, [...this.dialect.options, ...argv], options, (error, out, err) => {
        const complaint = error?.killed === true ? 'No answer: check that this computer can reach the cluster.' : err || out || (error?.message ?? '');
        resolve({ found: out.split('\n').map((line) => line.trim()), complaint: complaint.replaceAll(login.password, '[password]') });
      });
      // A client that cannot connect ends without reading.
      child.stdin?.on('error', () => undefined).end(input);
    });
  }
}
