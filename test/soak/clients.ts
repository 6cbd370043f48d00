import { setTimeout as delay } from 'node:timers/promises';
import type { ClusterNode, ExistingCluster } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { isAcknowledged, longestPauseMs, type Attempt } from './history.js';
import { newSession, type Session } from './sessions.js';

export interface ClientOptions {
  readonly cluster: ExistingCluster;
  /** The read-write address, with the application's login. It is never looked up again. */
  readonly url: string;
  readonly localAddress: string;
  /** The limit for a connection with its login, and for each answer. After it a client connects again. */
  readonly timeoutMs: number;
}

interface Client {
  readonly name: string;
  readonly url: string;
  readonly does: 'write' | 'probe';
  readonly intervalMs: number;
  readonly answerMs: number;
}

export const WRITE_INTERVAL_MS = 50;
const DIRECT_INTERVAL_MS = 200;
const WRITERS = ['writer-1', 'writer-2'];
/** A former primary may answer late, on a connection that was opened before its fault, so some clients keep theirs. */
const PATIENT_MS = 120_000;
const READ_MS = 60_000;

export const within = async <T>(limitMs: number, answer: Promise<T>): Promise<T> => {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => (timer = setTimeout(() => reject(new Error(`No answer in ${limitMs} ms.`)), limitMs)));
  return Promise.race([answer, late]).finally(() => clearTimeout(timer));
};

/** Clients that write at the cluster's address and at every node, and record what they are told. */
export class Clients {
  /** In the order in which they ended. */
  readonly attempts: Attempt[] = [];
  /** By client: why its latest connection could not be opened. */
  readonly connectErrors = new Map<string, string>();
  private readonly sessions = new Set<Session>();
  private running: Promise<void>[] = [];
  private isStopped = false;
  private nextId = 1;

  constructor(private readonly options: ClientOptions) {}

  async start(): Promise<void> {
    const { cluster, url, timeoutMs } = this.options;
    await this.once(url, (session) => session.createTable());
    const at = (place: string, target: string): Client[] => [
      { name: `probe of ${place}`, url: target, does: 'probe', intervalMs: DIRECT_INTERVAL_MS, answerMs: timeoutMs },
      { name: `patient probe of ${place}`, url: target, does: 'probe', intervalMs: DIRECT_INTERVAL_MS, answerMs: PATIENT_MS },
    ];
    const clients: Client[] = [
      ...WRITERS.map((name): Client => ({ name, url, does: 'write', intervalMs: WRITE_INTERVAL_MS, answerMs: timeoutMs })),
      ...at('the address', url),
      ...cluster.nodes.flatMap((node): Client[] => [
        { name: `writer at ${node.name}`, url: this.urlOf(node), does: 'write', intervalMs: DIRECT_INTERVAL_MS, answerMs: timeoutMs },
        { name: `patient writer at ${node.name}`, url: this.urlOf(node), does: 'write', intervalMs: DIRECT_INTERVAL_MS, answerMs: PATIENT_MS },
        ...at(node.name, this.urlOf(node)),
      ]),
    ];
    this.running = clients.map((client) => this.run(client));
  }

  /** Whether each writer at the cluster's address has had a write acknowledged that began after this time. */
  haveWrittenSince(sinceMs: number): boolean {
    const latest = (name: string): Attempt | undefined => this.attempts.findLast((attempt) => attempt.client === name && isAcknowledged(attempt));
    return WRITERS.every((name) => (latest(name)?.startMs ?? -Infinity) > sinceMs);
  }

  /** The longest pause that a writer at the cluster's address has seen in this period. */
  pauseMs(fromMs: number, toMs: number): number {
    const attemptsOf = (name: string): Attempt[] => this.attempts.filter(({ client }) => client === name);
    return Math.round(Math.max(...WRITERS.map((name) => longestPauseMs(attemptsOf(name), fromMs, toMs))));
  }

  async rowsAt(node: ClusterNode): Promise<ReadonlySet<number>> {
    return new Set(await this.once(this.urlOf(node), (session) => session.rows()));
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    for (const session of this.sessions) session.close();
    await Promise.all(this.running);
  }

  private urlOf({ address = '', port }: ClusterNode): string {
    return Object.assign(new URL(this.options.url), { hostname: address, port: String(port) }).href;
  }

  private async once<T>(url: string, work: (session: Session) => Promise<T>): Promise<T> {
    const session = newSession(this.options.cluster.engine, url, this.options.localAddress);
    try {
      await within(READ_MS, session.open());
      return await within(READ_MS, work(session));
    } finally {
      session.close();
    }
  }

  private async run(client: Client): Promise<void> {
    const { cluster, localAddress, timeoutMs } = this.options;
    while (!this.isStopped) {
      const session = newSession(cluster.engine, client.url, localAddress);
      this.sessions.add(session);
      const server = await within(timeoutMs, session.open()).catch((error: unknown) => void this.connectErrors.set(client.name, String(error)));
      if (server !== undefined) this.connectErrors.delete(client.name);
      while (server !== undefined && !this.isStopped) {
        const attempt = await this.attempt(client, session, server);
        this.attempts.push(attempt);
        // An application that is refused at the cluster's address connects again.
        if (attempt.outcome === 'unknown' || (attempt.outcome === 'refused' && WRITERS.includes(client.name))) break;
        await delay(client.intervalMs);
      }
      session.close();
      this.sessions.delete(session);
      await delay(client.intervalMs);
    }
  }

  private async attempt({ name, does, answerMs }: Client, session: Session, server: string): Promise<Attempt> {
    const id = does === 'write' ? this.nextId++ : undefined;
    const begun = { client: name, server, startMs: performance.now(), ...(id !== undefined && { id }) };
    const request = async (): Promise<Pick<Attempt, 'outcome' | 'isPromised'>> => {
      if (id === undefined) return { outcome: (await session.takesWrites()) ? 'acknowledged' : 'refused' };
      const { isConfirmed } = await session.write(id);
      return { outcome: 'acknowledged', isPromised: isConfirmed || traitsOf(this.options.cluster.engine).syncCommitSurvivesFailover };
    };
    try {
      return { ...begun, ...(await within(answerMs, request())), endMs: performance.now() };
    } catch (error) {
      return { ...begun, outcome: session.isRefusal(error) ? 'refused' : 'unknown', error: String(error), endMs: performance.now() };
    }
  }
}
