import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { MEMBER, MEMBER_PORTS, storeUrlOf, type MemberConfiguration } from '@holdfast/infra/member';
import { readScript } from '@holdfast/infra/scripts';
import pg from 'pg';
import { eventually } from '../support/api-client.js';
import { within } from './clients.js';
import { checkRows, checkTimelines, type Attempt, type Violation } from './history.js';
import type { Site } from './site.js';

const RELAY = readScript(import.meta.url, 'scripts/relay-store.sh');
const RELAY_PORT = 17_413;
const [ROW_INTERVAL_MS, EVENT_INTERVAL_MS] = [200, 1_000];
const ANSWER_MS = 10_000;
const LEADER_MS = 180_000;
const PROJECT = 'soak-';
const INSERT = 'insert into public.soak values ($1) returning substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8) as timeline';

type Servers = Pick<Site, 'containers' | 'addresses' | 'api'>;

/** A member's copy of the store. */
interface Copy {
  readonly address: string;
  readonly events: PostgresEventStore;
  /** Of a database that Holdfast does not use. */
  readonly rows: pg.Pool;
}

/**
 * Clients of Holdfast itself, which record what they are told. One causes events through the API.
 * The others write rows at each member's store, so that a former leader gets the chance to acknowledge one.
 */
export class StoreClients {
  readonly rows: (Attempt & { readonly timeline: number })[] = [];
  readonly events: Attempt[] = [];
  private running: Promise<void>[] = [];
  private isStopped = false;
  private nextId = 1;

  private constructor(private readonly copies: readonly Copy[]) {}

  static async start(servers: Servers): Promise<StoreClients> {
    const clients = new StoreClients(await Promise.all(servers.addresses.map((address) => copyAt(servers, address))));
    await Promise.any(clients.copies.map(({ rows }) => rows.query('create table public.soak (id int primary key)')));
    clients.running = [
      clients.repeat(EVENT_INTERVAL_MS, () => clients.causeEvent(servers)),
      ...clients.copies.map((copy) => clients.repeat(ROW_INTERVAL_MS, () => clients.writeRow(copy))),
    ];
    return clients;
  }

  /** The address of the member that has last acknowledged a row. */
  get leader(): string | undefined {
    return this.rows.at(-1)?.server;
  }

  /** Whether a row and an event were acknowledged that began after this time. */
  haveWrittenSince(sinceMs: number): boolean {
    return [this.rows, this.events].every((attempts) => (attempts.at(-1)?.startMs ?? -Infinity) > sinceMs);
  }

  /** Repeats the query until a leader answers it. */
  async atLeader<T>(query: (copy: Copy) => Promise<T>): Promise<T> {
    const { answer } = await eventually('the store answers', LEADER_MS, async () => {
      const copy = this.copies.find(({ address }) => address === this.leader);
      return copy && { answer: await query(copy) };
    });
    return answer;
  }

  async violations(): Promise<Violation[]> {
    const [rows, events, prefix] = [[...this.rows], [...this.events], `project-${PROJECT}`];
    const keptRows = await this.atLeader(async (copy) => (await copy.rows.query<{ id: number }>('table public.soak')).rows.map(({ id }) => id));
    const keptEvents = await this.atLeader(async (copy) => (await copy.events.listStreams(prefix)).map((stream) => Number(stream.slice(prefix.length))));
    return [...checkRows(rows, new Set(keptRows)), ...checkRows(events, new Set(keptEvents)), ...checkTimelines(rows)];
  }

  async stop(): Promise<void> {
    if (this.isStopped) return;
    this.isStopped = true;
    await Promise.all(this.running);
    await Promise.all(this.copies.flatMap(({ events, rows }) => [events.close(), rows.end()]));
  }

  /** A request that fails was promised nothing, so it is not recorded. */
  private async repeat(intervalMs: number, request: () => Promise<void>): Promise<void> {
    while (!this.isStopped) await Promise.allSettled([within(ANSWER_MS, request()), delay(intervalMs)]);
  }

  private async causeEvent({ api }: Servers): Promise<void> {
    const [id, startMs] = [this.nextId++, performance.now()];
    const { status } = await api.post('/projects', { name: `${PROJECT}${id}` });
    if (status === 201) this.events.push(acknowledged('the writer of events', 'the API', id, startMs));
  }

  private async writeRow({ address, rows }: Copy): Promise<void> {
    // A refusal would make the pool connect again.
    if ((await rows.query('select where pg_is_in_recovery()')).rowCount === 1) return;
    const [id, startMs] = [this.nextId++, performance.now()];
    const timeline = Number(`0x${(await rows.query<{ timeline: string }>(INSERT, [id])).rows[0]?.timeline}`);
    this.rows.push({ ...acknowledged("the writer in Holdfast's store", address, id, startMs), timeline });
  }
}

const acknowledged = (client: string, server: string, id: number, startMs: number): Attempt => {
  return { client, server, id, startMs, endMs: performance.now(), outcome: 'acknowledged', isPromised: true };
};

const copyAt = async ({ containers }: Servers, address: string): Promise<Copy> => {
  await containers.inside(address, 'sh', '-c', RELAY, 'sh', String(RELAY_PORT), String(MEMBER_PORTS.store));
  const configuration = JSON.parse(await containers.inside(address, 'cat', MEMBER.configuration)) as MemberConfiguration;
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-member-'));
  for (const file of [MEMBER.authority, MEMBER.certificate, MEMBER.key]) {
    writeFileSync(join(folder, basename(file)), await containers.inside(address, 'cat', file));
  }
  const urlOf = (database?: string): string => {
    const url = storeUrlOf(configuration, database).replaceAll(encodeURIComponent(MEMBER.settings), encodeURIComponent(folder));
    return Object.assign(new URL(url), { host: `${address}:${RELAY_PORT}` }).href;
  };
  const rows = new pg.Pool({ connectionString: urlOf('postgres'), connectionTimeoutMillis: ANSWER_MS, query_timeout: ANSWER_MS });
  // The pool drops an idle connection that breaks.
  rows.on('error', () => undefined);
  return { address, rows, events: PostgresEventStore.connect(urlOf(), { maxConnections: 2, queryTimeoutMs: ANSWER_MS / 2 }) };
};
