import { randomUUID } from 'node:crypto';
import { jest } from '@jest/globals';
import { createApi, Scheduler } from '@holdfast/api';
import type { OperationAcceptedData, RecordedFact } from '@holdfast/domain';
import { DAY_MS, MINUTE_MS, WEEKDAYS } from '@holdfast/domain/grammar';
import { ApiHarness, type App, type Reply } from './api.harness.js';
import { join, type Headers } from './api.people-support.js';

type Accepted = RecordedFact<{ type: string; data: OperationAcceptedData }>;

/** Two APIs on one event store, whose clock the test sets. The facts that a worker would record are written by the test. */
export class WindowScene {
  api!: ApiHarness;
  project = '';
  ana: Headers = {};
  clusterId = '';
  nodes: { id: string; name: string }[] = [];
  /** When the first window opens. It lasts for two hours. */
  opensMs = 0;
  private second!: App;
  private aheadMs = 0;

  async open(): Promise<void> {
    this.api = await ApiHarness.open();
    this.second = await createApi(this.api.dependencies);
    this.api.project();
    await this.api.store.pool.query(`
      create table public.ahead as select 0::float8 as ms;
      create function public.shift() returns trigger language plpgsql as
        $$ begin new.at := new.at + (select ms from public.ahead) * interval '1 ms'; return new; end $$;
      create trigger shift before insert on event_store.events for each row execute function public.shift()`);
  }

  async close(): Promise<void> {
    await this.second.close();
    await this.api.close();
  }

  /** A new project with the owner ana, and the cluster shop, whose window opens in two days. */
  async begin(): Promise<void> {
    jest.restoreAllMocks();
    jest.spyOn(this.api.store, 'now').mockImplementation(async () => new Date(this.nowMs));
    if (this.clusterId !== '') await this.api.facts.append(this.clusterId, { type: 'ClusterDeleted', data: { clusterId: this.clusterId } });
    this.project = `p-${randomUUID().slice(0, 8)}`;
    await this.api.post('/projects', { name: this.project });
    this.ana = await join(this.api, this.project, 'ana', 'owner');
    this.clusterId = await this.deploy('shop');
    this.opensMs = (Math.floor(this.nowMs / DAY_MS) + 2) * DAY_MS;
    await this.put('/clusters/shop/window', { day: WEEKDAYS[new Date(this.opensMs).getUTCDay()], time: '0:00' });
  }

  get nowMs(): number {
    return Date.now() + this.aheadMs;
  }

  async deploy(name: string): Promise<string> {
    const { id } = (await this.post('/clusters', { name, engine: 'postgresql', version: '18', nodes: 3 })).body.operation.cluster;
    ({ nodes: this.nodes } = await this.api.facts.deployed(id));
    return id;
  }

  /** Sets the clock, and lets both APIs look at the same time, three times. */
  async at(ms: number): Promise<void> {
    this.aheadMs = ms - Date.now();
    await this.api.store.pool.query('update public.ahead set ms = $1', [this.aheadMs]);
    const meta = { actor: 'test', correlationId: 'test' };
    const { position } = await this.api.store.append('clock', 'any', [{ id: randomUUID(), type: 'ClockSet', schemaVersion: 1, data: {}, meta }]);
    // Once the read models have it, all earlier events are in the global order.
    await this.api.getSeen(`/audit?minPosition=${position}`);
    for (let round = 0; round < 3; round += 1) await Promise.all([this.api.app, this.second].map((app) => app.get(Scheduler).tick()));
  }

  inWindow = (minutes = 1, weeks = 0): Promise<void> => this.at(this.opensMs + minutes * MINUTE_MS + weeks * 7 * DAY_MS);
  post = (path: string, body: object = {}, by = this.ana): Promise<Reply> => this.api.post(path, body, by);
  put = (path: string, body: object, by = this.ana): Promise<Reply> => this.api.request('PUT', path, body, by);
  remove = (path: string): Promise<Reply> => this.api.request('DELETE', path, undefined, this.ana);
  get = async (path: string): Promise<Reply['body']> => (await this.api.get(path, this.ana)).body;
  items = async (cluster = 'shop'): Promise<Reply['body']> => (await this.get(`/clusters/${cluster}/schedule`)).items;

  /** The operations after the one that made the cluster. */
  async accepted(clusterId = this.clusterId): Promise<Accepted[]> {
    return (await this.api.store.readStream(`cluster-${clusterId}`)).filter(({ type }) => type === 'OperationAccepted').slice(1) as Accepted[];
  }

  async recover(): Promise<void> {
    const [data, meta] = [
      { epoch: 1, backupAt: new Date().toISOString(), differences: [] },
      { actor: 'system:recovery', correlationId: 'test' },
    ];
    await this.api.store.append('control-plane', 'any', [{ id: randomUUID(), type: 'ControlPlaneRecovered', schemaVersion: 1, data, meta }]);
  }
}
