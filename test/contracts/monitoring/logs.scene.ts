import { appendFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { CLUSTER_FOLD, clusterStream, type ExistingCluster } from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { readConfiguration } from '@holdfast/infra/configuration';
import { keepLogs, NodeAccess } from '@holdfast/worker';
import type { Json } from '../../support/api-client.js';
import { REPOSITORY_ROOT } from '../../support/repository-root.js';
import { ApiHarness, PASSWORD } from '../api/api.harness.js';
import { request } from '../machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../machines/machine.local-harness.js';

export const ERROR = '2020-01-01 12:00:00.000 UTC [7] app@app ERROR:  ';

export interface LoggingNode {
  readonly id: string;
  readonly name: string;
  readonly file: string;
  write(...lines: string[]): void;
}

/** The real API and a worker's part for logs, with local machines whose service only waits. The test writes their logs. */
export class LogScene {
  /** The clusters that its workers watch, by name. */
  readonly watched = new Map<string, ExistingCluster>();
  /** How often its workers have read a log. */
  reads = 0;
  private readonly workers = new Set<() => Promise<void>>();

  private constructor(
    readonly api: ApiHarness,
    readonly local: LocalHarness,
  ) {}

  static async open(): Promise<LogScene> {
    const [api, local] = await Promise.all([ApiHarness.open(), localHarness()]);
    api.project();
    return new LogScene(api, local);
  }

  async deploy(name: string, count = 1): Promise<LoggingNode[]> {
    const { id } = (await this.api.post('/clusters', { name, engine: 'postgresql', version: '18', nodes: count })).body.operation.cluster;
    const nodes: LoggingNode[] = [];
    for (const node of (await this.api.facts.deployed(id)).nodes) {
      const machine = await this.local.provider.create(request([], node.id));
      await machine.ensureService({ name: 'postgresql', argv: ['sleep', '3600'], stopSignal: 'SIGTERM' });
      const file = join(machine.dataDirectory, '../services/postgresql/log');
      nodes.push({ ...node, file, write: (...lines) => appendFileSync(file, lines.map((line) => `${line}\n`).join('')) });
    }
    await this.watch(id);
    return nodes;
  }

  async removeNode(cluster: string, { id: nodeId, file }: LoggingNode): Promise<void> {
    const clusterId = this.watched.get(cluster)!.id;
    await this.api.facts.append(clusterId, { type: 'NodeRemoved', data: { clusterId, nodeId } });
    await this.watch(clusterId);
    // Without a word in its log.
    rmSync(file);
    await this.local.provider.destroy(nodeId);
  }

  /** Returns a function that stops it. */
  startWorker(env: NodeJS.ProcessEnv = {}): () => Promise<void> {
    const { store, dependencies } = this.api;
    const parts = {
      ...{ clusters: () => [...this.watched.values()], secrets: { get: async () => PASSWORD }, logger: dependencies.logger },
      ...{ engines: ENGINE_DRIVERS, providers: { local: this.local.provider }, store, pool: store.pool },
    };
    const nodes = new NodeAccess({ ...parts, sampler: { next: () => undefined } });
    const access: Pick<NodeAccess, 'readLog'> = { readLog: (...asked) => nodes.readLog(...asked).finally(() => (this.reads += 1)) };
    const stopping = new AbortController();
    const configuration = readConfiguration({ HOLDFAST_HOME: '/nonexistent', ...env }, REPOSITORY_ROOT);
    const running = keepLogs({ ...parts, access, intervalMs: 100, sweepIntervalMs: 200, outageMs: 0 }, configuration, stopping.signal);
    const stop = (): Promise<void> => {
      stopping.abort();
      return running;
    };
    this.workers.add(stop);
    return stop;
  }

  async stopWorkers(): Promise<void> {
    await Promise.all([...this.workers].map((stop) => stop()));
    this.workers.clear();
  }

  async read(cluster: string, query = ''): Promise<Json> {
    const { status, body } = await this.api.get(`/clusters/${cluster}/logs?${query}`);
    if (status !== 200) throw new Error(JSON.stringify(body));
    return body;
  }

  /** The texts of all matching lines, read backwards page by page. */
  async texts(cluster: string, query = ''): Promise<string[]> {
    const texts: string[] = [];
    for (let before: string | undefined = ''; before !== undefined;) {
      const { items, previous } = await this.read(cluster, `limit=5000&${query}${before}`);
      texts.unshift(...items.map(({ text }) => text));
      before = previous && `&before=${String(previous)}`;
    }
    return texts;
  }

  async close(): Promise<void> {
    await this.stopWorkers();
    await Promise.all([this.api.close(), this.local.destroy()]);
  }

  private async watch(clusterId: string): Promise<void> {
    const cluster = (await this.api.store.readState(clusterStream(clusterId), CLUSTER_FOLD))?.state as ExistingCluster;
    this.watched.set(cluster.name, cluster);
  }
}
