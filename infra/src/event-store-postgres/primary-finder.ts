import { EventEmitter, once } from 'node:events';
import { messageOf } from '@holdfast/domain';
import { Client } from 'pg';

/** A server that is busy may need this long for a new connection. */
export const CONNECT_TIMEOUT_MS = 15_000;
/** When a primary has answered, the other hosts get this much longer: it may be a former one. */
const RIVALS_MS = 1_000;

/** What a server says about itself. */
export interface ServerIdentity {
  /** Differs between servers, and between two starts of one. */
  readonly startedAt: string;
  readonly isPrimary: boolean;
  /** Grows with each promotion; comparable only within one `system`. Both are asked only where the URL has several hosts. */
  readonly timeline?: number;
  readonly system?: string;
}

export interface Primary extends ServerIdentity {
  readonly host: string;
  readonly port: number;
}

/** Not the time as text, which depends on settings. */
const IDENTITY = `select extract(epoch from pg_postmaster_start_time())::text as "startedAt", not pg_is_in_recovery() as "isPrimary"`;
/** The timeline in the control file changes only with the next checkpoint. The name of the current WAL file begins with it at once. */
const HISTORY = `, (select system_identifier::text from pg_control_system()) as system,
  case when not pg_is_in_recovery() then ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int end as timeline`;

/** Finds the primary among the hosts of a URL. Emits `answer` whenever it answers, and `primary` when another server has become it. */
export class PrimaryFinder extends EventEmitter<{ primary: [Primary]; answer: [] }> {
  private primary: Primary | undefined;
  /** Whether the primary has answered since a connection to it last failed. */
  private isCurrent = false;
  /** Why each host was not the primary when it was last asked. */
  private readonly problems = new Map<string, Error>();
  private readonly asking = new Set<Client>();
  private finding: Promise<void> | undefined;

  /** @param urls one for each host */
  constructor(private readonly urls: readonly string[]) {
    super();
  }

  get hasChoice(): boolean {
    return this.urls.length > 1;
  }

  /** Returns the last known primary, or searches for one. Throws if no host is a primary. */
  async find(): Promise<Primary> {
    if (!this.isCurrent || this.finding !== undefined) await (this.finding ??= this.searchUntilFound().finally(() => (this.finding = undefined)));
    if (this.isCurrent && this.primary !== undefined) return this.primary;
    const problems = [...this.problems.values()];
    const refusal = problems.find((problem) => 'code' in problem && /^(28|3D)/.test(String(problem.code)));
    throw refusal ?? new Error(`no connection to a primary: ${problems.map(({ message }) => message).join('; ')}`);
  }

  /** A connection to this host has failed. If it is the primary, the next one searches first. */
  doubt({ host, port }: Pick<Primary, 'host' | 'port'>): void {
    if (host === this.primary?.host && port === this.primary.port) this.isCurrent = false;
  }

  /** Asks every host over a new connection. Never throws. Searches may overlap, so that a silent host does not delay the next. */
  async search(): Promise<void> {
    await Promise.all(this.urls.map((url) => this.ask(url)));
  }

  /** Asks the server of an open connection who it is, and notes the answer. */
  async identify(client: Client): Promise<ServerIdentity> {
    const { rows } = await client.query<ServerIdentity>(this.hasChoice ? IDENTITY + HISTORY : IDENTITY);
    const [server] = rows as [ServerIdentity];
    const known = this.primary;
    const isFormer = known !== undefined && known.system === server.system && (server.timeline ?? 0) < (known.timeline ?? 0);
    if (this.hasChoice && (!server.isPrimary || isFormer))
      throw new Error(`it is ${server.isPrimary ? 'a former primary' : 'a replica'}, so the connection is not used`);
    if (!server.isPrimary) return server;
    [this.primary, this.isCurrent] = [{ ...server, host: client.host, port: client.port }, true];
    if (known !== undefined && server.startedAt !== known.startedAt) this.emit('primary', this.primary);
    this.emit('answer');
    return server;
  }

  /** Ends the searches, whose connections would keep the process alive. */
  stop(): void {
    for (const client of this.asking) client.connection.stream.destroy();
  }

  private async searchUntilFound(): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    const over = new AbortController();
    const found = once(this, 'answer', { signal: over.signal }).then(() => new Promise((resolve) => (timer = setTimeout(resolve, RIVALS_MS))));
    await Promise.race([this.search(), found]);
    over.abort();
    clearTimeout(timer);
  }

  private async ask(url: string): Promise<void> {
    let client: Client | undefined;
    try {
      client = new Client({
        connectionString: url,
        connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
        query_timeout: CONNECT_TIMEOUT_MS,
        application_name: 'holdfast',
      });
      // The call that is under way reports it.
      this.asking.add(client.on('error', () => undefined));
      await client.connect();
      await this.identify(client);
      void client.end();
    } catch (error) {
      const place = client === undefined ? 'the URL' : `${client.host}:${client.port}`;
      this.problems.set(url, Object.assign(new Error(`${place}: ${messageOf(error)}`), { code: (error as { code?: unknown }).code }));
    } finally {
      client?.connection.stream.destroy();
      if (client !== undefined) this.asking.delete(client);
    }
  }
}
