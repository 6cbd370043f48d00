import type { ProviderRegistry } from '@holdfast/activities';
import {
  CLUSTER_FOLD,
  clusterStream,
  healthOfCluster,
  healthStream,
  type ClusterEvent,
  type ClusterHealth,
  type ClusterMode,
  type EngineCredentials,
  type EngineRegistry,
  type ExistingCluster,
  type NodeCondition,
  type NodeRole,
  type ServerAddress,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { NodeReadings, PostgresReadModels } from '@holdfast/infra/read-models';
import { Watcher, type WatcherParts } from '@holdfast/worker';
import { randomUUID } from 'node:crypto';
import { eventually } from '../../support/api-client.js';

/** A test's own patience on a busy machine; docs/reference/benchmarks.md says how soon it really is. */
const SEEN_MS = 60_000;

export interface SceneNode {
  readonly role: NodeRole;
  readonly server: ServerAddress;
}

/** A cluster whose nodes are servers of a test: its facts, and what the watchers say of it. */
export class WatchedScene {
  readonly clusterId = `cl-${randomUUID().slice(0, 8)}`;
  private readonly readModels: PostgresReadModels;

  constructor(
    private readonly store: PostgresEventStore,
    private readonly shape: { readonly engine: string; readonly mode: ClusterMode },
    private readonly nodes: readonly SceneNode[],
  ) {
    this.readModels = new PostgresReadModels(store.pool);
  }

  async deploy(): Promise<void> {
    const { clusterId } = this;
    const base = { clusterId, name: clusterId, generation: 1, version: '1', replication: 'async', provider: 'local', region: 'local', plan: 'SMALL-1C-1G', supportLevel: 1 } as const;
    await this.append(
      { type: 'ClusterRequested', data: { ...base, ...this.shape } },
      ...this.nodes.flatMap(({ role, server }, at): ClusterEvent[] => {
        const node = { clusterId, nodeId: this.idOf(server) };
        return [
          { type: 'NodeReserved', data: { ...node, name: server.name, ordinal: at + 1, role, plan: 'SMALL-1C-1G' } },
          { type: 'NodeProvisioned', data: { ...node, address: server.machine.address, port: server.port } },
          { type: 'ReplicaJoined', data: { ...node, upstreamId: '' } },
        ];
      }),
      { type: 'ClusterDeployed', data: { clusterId } },
    );
  }

  async append(...events: ClusterEvent[]): Promise<void> {
    await this.store.append(
      clusterStream(this.clusterId),
      'any',
      events.map((event) => ({ id: randomUUID(), ...event, schemaVersion: 1, meta: { actor: 'system:test', correlationId: 'test' } })),
    );
  }

  idOf = ({ name }: Pick<ServerAddress, 'name'>): string => `${this.clusterId}-${name}`;

  async health(): Promise<ClusterHealth | undefined> {
    const cluster = (await this.store.readState(clusterStream(this.clusterId), CLUSTER_FOLD))?.state as ExistingCluster;
    return healthOfCluster(specOf(cluster.engine), cluster, await this.readModels.readingsOf(this.clusterId));
  }

  /** Once the watchers say it of this node. */
  async seen(node: Pick<ServerAddress, 'name'>, condition: NodeCondition): Promise<ClusterHealth | undefined> {
    let last = '';
    await eventually(`${node.name} is ${condition}`, SEEN_MS, async () => {
      const { nodes } = await this.readModels.readingsOf(this.clusterId);
      last = JSON.stringify(nodes);
      return nodes.find(({ nodeId }) => nodeId === this.idOf(node))?.condition === condition ? true : undefined;
    }).catch((problem: unknown) => {
      throw new Error(`${String(problem)} Last seen: ${last}`);
    });
    return this.health();
  }

  async isWhole(): Promise<void> {
    await eventually('the cluster is healthy', SEEN_MS, async () => ((await this.health())?.state === 'healthy' ? true : undefined));
  }

  /** What was recorded of a node, in order. */
  async told(node: Pick<ServerAddress, 'name'>): Promise<string[]> {
    const facts = await this.store.readStream(healthStream(this.clusterId));
    return facts.flatMap(({ type, data }) => ((data as { nodeId: string }).nodeId === this.idOf(node) ? [`${type} ${(data as { condition?: string }).condition ?? ''}`.trim()] : []));
  }
}

const withoutTemporal = (): Promise<never> => Promise.reject(new Error('There is no Temporal here.'));

/** A worker's watcher, and its end. */
export const startWatcher = (
  store: PostgresEventStore,
  engines: EngineRegistry,
  credentials: EngineCredentials,
  readings = new NodeReadings(store.pool),
  operations: WatcherParts['operations'] = { answer: withoutTemporal, once: withoutTemporal },
  providers: ProviderRegistry = {},
  more: Pick<WatcherParts, 'readerGate'> = {},
): { stop: () => Promise<void>; readonly log: readonly string[] } => {
  const ending = new AbortController();
  const log: string[] = [];
  const write = (about: unknown, text: string): void => void log.push(`${text} ${JSON.stringify(about)}`);
  const secrets = { get: async () => credentials.superuser.password };
  const logger = { info: write, warn: write } as never;
  const running = new Watcher({ ...more, store, operations, direct: { isTemporalAway: false, consider: () => undefined, stop: async () => undefined }, readings, secrets, engines, providers, clock: { now: () => new Date() }, logger }).run(ending.signal);
  return {
    log,
    stop: async () => {
      ending.abort();
      await running;
    },
  };
};
