import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect } from '@jest/globals';
import type { MetricValues, NodeCondition } from '@holdfast/domain';
import { NodeSamples } from '@holdfast/infra/read-models';
import { pino } from 'pino';
import { Alerting } from '../../../services/worker/src/background/alerts/alerting.js';
import { holdsSoon } from '../../support/holds-soon.js';
import type { ApiHarness } from '../api/api.harness.js';

export interface WatchedCluster {
  readonly id: string;
  readonly nodes: readonly { readonly id: string; readonly name: string }[];
}

/** Writes what watchers and operations would, and lets two workers evaluate it at the same moment, by a clock that the test moves. */
export class AlertScene {
  aheadMs = 0;
  readonly clock = { now: (): Date => new Date(Date.now() + this.aheadMs) };
  readonly values = new Map<string, { clusterId: string; values: MetricValues }>();
  workers: Alerting[] = [];

  constructor(private readonly api: ApiHarness) {
    this.restart();
  }

  restart(): void {
    const { store } = this.api;
    this.workers = [1, 2].map(() => new Alerting({ store, pool: store.pool }, this.clock, pino({ level: 'silent' })));
  }

  async deploy(name: string, headers: Record<string, string> = {}): Promise<WatchedCluster> {
    const { id } = (await this.api.post('/clusters', { name, engine: 'postgresql', version: '18', nodes: 3 }, headers)).body.operation.cluster;
    const cluster = { id, ...(await this.api.facts.deployed(id)) };
    await this.api.store.pool.query(`insert into node_health.leases values ($1, 'test', 'infinity')`, [id]);
    await this.see(cluster, 'healthy', 'healthy', 'healthy');
    return cluster;
  }

  async see({ id, nodes }: WatchedCluster, ...conditions: NodeCondition[]): Promise<void> {
    for (const [at, condition] of conditions.entries()) {
      await this.api.store.pool.query(
        `insert into node_health.readings values ($1, $2, $3, $4, now(), $3) on conflict (node_id) do update set condition = $3, evidence = $4`,
        [nodes[at]?.id, id, condition, condition === 'healthy' ? '' : `${nodes[at]?.name}: <b>${condition}</b>.`],
      );
    }
  }

  async record(stream: string, type: string, data: object, actor = 'system:watcher'): Promise<void> {
    await this.api.store.append(stream, 'any', [{ id: randomUUID(), type, schemaVersion: 1, data, meta: { actor, correlationId: 'test' } }]);
  }

  /** Evaluates now, and again when the time has passed. */
  async pass(minutes: number): Promise<void> {
    for (const ms of [30_000, minutes * 60_000]) {
      this.aheadMs += ms;
      await new NodeSamples(this.api.store.pool).save([...this.values].map(([nodeId, sample]) => ({ nodeId, at: this.clock.now().toISOString(), ...sample })));
      await this.projected();
      await Promise.all(this.workers.map((worker) => worker.evaluate()));
    }
    await this.projected();
  }

  async projected(): Promise<void> {
    const { store, dependencies } = this.api;
    const { rows } = await store.pool.query('select stream, version::int from event_store.events order by tx desc, global_position desc limit 1');
    const [last] = await store.readStream(rows[0].stream, { fromVersion: rows[0].version });
    await holdsSoon(async () => expect((await dependencies.readModels.position()) >= String(last?.position)).toBe(true));
  }
}

/** Receives webhooks on loopback. `answers` has the status of each path, by default 200; with 0 it never answers. A body with `poison` gets 422. */
export const receiveWebhooks = async () => {
  const posts: { path: string; headers: IncomingHttpHeaders; body: string; status: number }[] = [];
  const answers: Record<string, number> = {};
  const server = createServer((request, response) => void text(request).then((body) => {
    const { url: path = '', headers } = request;
    const status = body.includes('poison') ? 422 : (answers[path] ?? 200);
    posts.push({ path, headers, body, status });
    if (status !== 0) response.writeHead(status, { location: '/elsewhere' }).end();
  }));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const accepted = (path: string) => posts.filter((post) => post.path === path && post.status === 200).map(({ body }) => JSON.parse(body));
  return { server, port, url: `http://127.0.0.1:${port}`, posts, answers, accepted };
};
