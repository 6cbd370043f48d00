import { setTimeout as delay } from 'node:timers/promises';
import { targetOf } from '../peers/deployed-peers.js';
import type { PeersClient } from '../peers/peers-client.js';
import { copiesOf, subjectOf } from '../peers/subjects.js';
import { clientUrl } from '../support/client-url.js';
import { holdsSoon } from '../support/holds-soon.js';
import { askerOf } from '../support/servers/index.js';
import { connectToShards } from '../support/servers/shard-asker.js';
import type { TestStack } from '../support/test-stack.js';
import { hasShards, isOfPeers } from './chapter.js';
import { NAME, PATIENCE_MS } from './operator.js';
import type { Journey } from './table.js';

const PAUSE_MS = 200;
const RECONNECT_MS = 1_000;
/** Some clients wait for ever for a server that is gone. */
const ANSWER_MS = 60_000;

type Client = Omit<PeersClient, 'drop'>;

/** A client that writes numbered rows, reconnects with the credentials that Holdfast shows, and remembers what was acknowledged. */
export class Application {
  acknowledged: number[] = [];
  /** Why it had to connect again. */
  readonly problems: string[] = [];
  /** Those that it writes to. After an error it tries the next. */
  clusters = [NAME];
  private lastId = 0;
  private writing: { readonly over: AbortController; readonly done: Promise<void> } | undefined;

  constructor(
    private readonly stack: TestStack,
    private readonly journey: Journey,
    readonly table: string,
    private readonly address: 'readWrite' | 'pooled' = 'readWrite',
  ) {}

  async createTable(): Promise<void> {
    const copies = isOfPeers(this.journey) ? copiesOf(await subjectOf(this.journey.engine)) : 1;
    const client = await this.connect(NAME);
    await client.create(this.table, copies).finally(() => client.close());
  }

  start(): void {
    const over = new AbortController();
    this.writing ??= { over, done: this.write(over.signal) };
  }

  async stop(): Promise<void> {
    this.writing?.over.abort();
    await this.writing?.done;
    this.writing = undefined;
  }

  /** Waits until a write that begins after this call is acknowledged, and returns its id. */
  async nextWrite(): Promise<number> {
    const after = this.lastId;
    await holdsSoon(async () => {
      if ((this.acknowledged.at(-1) ?? 0) <= after) throw new Error(`No write to ${this.table} is acknowledged: ${String(this.problems.at(-1))}`);
    }, PATIENCE_MS);
    return this.acknowledged.at(-1)!;
  }

  /** Only a read that fails is repeated: the first answer counts. */
  async rows(cluster = NAME): Promise<Set<number>> {
    let ids: number[] = [];
    await holdsSoon(async () => {
      const client = await this.connect(cluster);
      ids = await answered(client.read(this.table)).finally(() => client.close());
    });
    return new Set(ids);
  }

  /** The acknowledged writes up to this id that the cluster lacks. */
  async missing(cluster = NAME, upTo = Infinity): Promise<number[]> {
    const expected = this.acknowledged.filter((id) => id <= upTo);
    const rows = await this.rows(cluster);
    return expected.filter((id) => !rows.has(id));
  }

  private async write(over: AbortSignal): Promise<void> {
    while (!over.aborted) {
      let client: Client | undefined;
      try {
        for (client = await answered(this.connect(this.clusters[this.problems.length % this.clusters.length])); !over.aborted; await delay(PAUSE_MS)) {
          const id = (this.lastId += 1);
          await answered(client.write(this.table, id));
          this.acknowledged.push(id);
        }
      } catch (problem) {
        this.problems.push(String(problem));
        await delay(RECONNECT_MS);
      }
      // A broken connection may also fail to close.
      await Promise.allSettled([client?.close()]);
    }
  }

  private async connect(cluster: string): Promise<Client> {
    const { stack, journey } = this;
    if (isOfPeers(journey)) {
      const subject = await subjectOf(journey.engine);
      return subject.connect(await targetOf(stack, subject, cluster));
    }
    const url = clientUrl((await stack.api.get(`/clusters/${cluster}/credentials`)).body, this.address);
    const rows = await (hasShards(journey) ? connectToShards(url, this.table) : askerOf(journey.engine).connect(url, this.table));
    return {
      create: async () => void (await rows.prepare()),
      write: (_, id) => rows.write(id),
      read: async () => (await rows.idsFrom(1)).map(Number),
      close: async () => rows.close(),
    };
  }
}

const answered = <T>(call: Promise<T>): Promise<T> =>
  new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`No answer in ${ANSWER_MS} ms.`)), ANSWER_MS);
    void call.then(resolve, reject).finally(() => clearTimeout(timer));
  });
