import { setTimeout as delay } from 'node:timers/promises';
import { LOGINS, secretReference, type ClusterNode, type ExistingCluster } from '@holdfast/domain';
import { Client } from 'pg';
import type { TestStack } from './test-stack.js';

const INTERVAL_MS = 100;
const ANSWER_MS = 2_000;

export interface WritableNodes {
  /** The nodes that took writes, one after the other. */
  readonly names: readonly string[];
  /** The longest time in which none did. */
  readonly longestGapMs: number;
  /** How many answers the nodes gave. */
  readonly samples: number;
}

/**
 * A client of PostgreSQL that connects to the nodes themselves, past the endpoint, and asks each of them every 100 ms whether it takes writes.
 * `stop` throws when a node said yes after its successor did.
 */
export const watchWritableNodes = async (stack: TestStack, cluster: ExistingCluster): Promise<{ stop(): Promise<WritableNodes> }> => {
  const password = await stack.secrets.get(secretReference(cluster.id, 'superuser'));
  const names: string[] = [];
  let [lastAt, longestGapMs, samples, isOver] = [performance.now(), 0, 0, false];
  const sessions = cluster.nodes.flatMap((node) => [new NodeSession(node, password, 'waits'), new NodeSession(node, password, 'reconnects')]);
  const sample = async (session: NodeSession): Promise<void> => {
    const takesWrites = await session.takesWrites();
    if (takesWrites !== undefined) samples += 1;
    if (takesWrites !== true) return;
    if (names.at(-1) !== session.node.name) names.push(session.node.name);
    longestGapMs = Math.max(longestGapMs, performance.now() - lastAt);
    lastAt = performance.now();
  };
  await Promise.all(sessions.map(sample));
  // Each node by itself: a silent one must not delay the questions to the others.
  const watching = sessions.map(async (session) => {
    while (!isOver) await Promise.all([sample(session), delay(INTERVAL_MS)]);
    session.close();
  });
  return {
    stop: async () => {
      isOver = true;
      await Promise.all(watching);
      if (new Set(names).size < names.length) throw new Error(`Two nodes took writes at the same time. They said so in this order: ${names.slice(0, 10).join(', ')}.`);
      return { names, longestGapMs, samples };
    },
  };
};

/** A former primary that comes back may answer over a connection of before, or accept a new one: each node gets a session of both kinds. */
class NodeSession {
  private client: Client | undefined;

  constructor(
    readonly node: ClusterNode,
    private readonly password: string,
    private readonly whenSilent: 'waits' | 'reconnects',
  ) {}

  /** Returns undefined when the node does not answer. */
  async takesWrites(): Promise<boolean | undefined> {
    try {
      this.client ??= await this.connect();
      return (await this.client.query<{ writable: boolean }>('select not pg_is_in_recovery() as writable')).rows[0]?.writable;
    } catch {
      if (this.whenSilent === 'reconnects') this.close();
      return undefined;
    }
  }

  close(): void {
    this.client?.connection.stream.destroy();
    this.client = undefined;
  }

  private async connect(): Promise<Client> {
    const { address: host, port, certificate } = this.node;
    const ssl = certificate !== undefined && { rejectUnauthorized: false };
    const client = new Client({ host, port, ssl, ...LOGINS.superuser, password: this.password, database: 'postgres', connectionTimeoutMillis: ANSWER_MS, query_timeout: ANSWER_MS });
    client.on('error', () => {
      if (this.client === client) this.client = undefined;
    });
    await client.connect();
    return client;
  }
}
