import { randomBytes, randomUUID } from 'node:crypto';
import { expect } from '@jest/globals';
import { hostStream, type NamePage, type Secrets } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { NodeSamples } from '@holdfast/infra/read-models';
import { CallFailed } from '@holdfast/infra/relay';
import { PostgresSecrets } from '@holdfast/infra/secrets';
import type { SqlObjects } from '@holdfast/workflows/operations';
import { GIB, offerWith } from '../../../domain/src/cloud/offer.test-support.js';
import { eventsOf, NEW_SERVER, sqlAfter, type Accepted } from '../../../workflows/src/operations/comparison/comparison.test-support.js';
import { FakeBackups } from '../activities/activities.backup-fakes.js';
import { FakeWorld } from '../activities/activities.fakes.js';
import { ApiHarness, type Reply } from './api.harness.js';
import { inProject, type Headers } from './api.people-support.js';

type Body = Reply['body'];

export const SECRET = 'a-secret-value';

const HOSTS = [1, 2, 3].map((at) => ({ id: `127.0.0.${at}-22`, labels: { rack: '1' }, cpuCount: 2, memoryBytes: 4 * GIB, diskFreeBytes: 100 * GIB }));

/** The real API and event store, and a client's loop. The scene records what a worker would, and answers for the database servers. */
export class ComparisonScene {
  api!: ApiHarness;
  project = '';
  offer = offerWith();
  /** By cluster id. */
  readonly servers = new Map<string, SqlObjects | 'down'>();
  questions = 0;

  async open(): Promise<void> {
    let secrets: Secrets | undefined = undefined;
    let samples: NodeSamples | undefined = undefined;
    const dated = { fetchedAt: this.offer.fetchedAt };
    const clouds = {
      accounts: { list: async () => [{ id: 'acc-1', name: 'main', project: this.project, provider: 'hetzner' }] },
      catalogue: { regions: async () => ({ ...dated, regions: [{ id: 'fsn1', title: 'fsn1', network: 'eu' }] }), offer: async () => this.offer },
    };
    this.api = await ApiHarness.open({
      backsUpByDefault: true,
      backups: new FakeBackups(new FakeWorld(), () => new Date()).ports,
      secrets: { get: (...given) => secrets!.get(...given), put: (...given) => secrets!.put(...given), ensure: (...given) => secrets!.ensure(...given) },
      clouds: clouds as never,
      versionSources: { local: async (engine) => specOf(engine).versions, ssh: async (engine) => specOf(engine).versions },
      supplies: { ssh: async () => ({ free: HOSTS.length, inUse: 0, unusable: [], remedy: 'Add a host.', hosts: { free: HOSTS, inUse: [] } }) },
      nodes: {
        get samples() {
          return samples!;
        },
        workers: { call: this.answer as never, close: async () => undefined },
        terminals: { providers: [], forOperators: false },
      },
    });
    secrets = new PostgresSecrets(this.api.store.pool, randomBytes(32));
    samples = new NodeSamples(this.api.store.pool);
    for (const { id } of HOSTS) {
      await this.record(hostStream(id), 'HostRegistered', { hostId: id, address: id.replace('-22', ''), port: 22, user: 'root', keyReference: 'none' });
    }
  }

  async record(stream: string, type: string, data: object): Promise<void> {
    await this.api.store.append(stream, 'any', [{ id: randomUUID(), type, schemaVersion: 1, data, meta: { actor: 'system:test', correlationId: 'test' } }]);
  }

  async newProject(): Promise<void> {
    [this.project, this.offer, this.questions] = [`p-${randomUUID().slice(0, 8)}`, offerWith(), 0];
    expect((await this.api.post('/projects', { name: this.project })).status).toBe(201);
  }

  private readonly answer = async (call: string, { clusterId, page }: { clusterId: string; page: NamePage }): Promise<unknown> => {
    this.questions += 1;
    const server = this.servers.get(clusterId) ?? NEW_SERVER;
    if (server === 'down') throw new CallFailed('The server does not answer.');
    const rows = [...(call === 'listUsers' ? server.users : server.databases)].sort((one, other) => (one.name < other.name ? -1 : 1));
    return rows.filter(({ name }) => name > (page.after ?? '')).slice(0, page.limit);
  };

  post = (body: unknown, headers: Headers = {}): Promise<Reply> => this.api.post('/comparisons', body, { ...inProject(this.project), ...headers });
  get = (path: string, headers: Headers = {}): Promise<Reply> => this.api.get(path, { ...inProject(this.project), ...headers });

  async compare(document: object, allow: readonly string[] = [], headers: Headers = {}): Promise<Body> {
    const { status, body } = await this.post({ clusters: [document], allow }, headers);
    expect({ status, body }).toMatchObject({ status: 200 });
    return body.items[0];
  }

  /** Fills in the secrets, as a client does. */
  send({ request: { method, path, headers, body }, secrets = [] }: Body): Promise<Reply> {
    const login = Object.fromEntries(secrets.map(({ field }: Body) => [field.replace('login.', ''), SECRET]));
    const filled = { ...body, reason: 'A test.', ...(secrets.length > 0 && { login: { ...body.login, ...login } }) };
    return this.api.request(method, `/${path}`, filled, { ...headers, ...inProject(this.project), 'idempotency-key': randomUUID() });
  }

  /** Expects that a change was accepted, and ends its operation if it has one. */
  async finish({ status, body }: Reply): Promise<void> {
    expect(status < 300 ? 'accepted' : body).toBe('accepted');
    if (status !== 202) return;
    const accepted = (await this.api.store.readOperationBounds(body.operation.id))[0]!.data as Accepted;
    const { id } = accepted.cluster;
    this.servers.set(id, sqlAfter((this.servers.get(id) as SqlObjects | undefined) ?? NEW_SERVER, accepted));
    await this.api.facts.succeeded(id, ...eventsOf(accepted));
  }

  /** Returns the first comparison. Unless that is refused, expects that exactly its changes lead to `unchanged`, and that the export is unchanged too. */
  async apply(document: Record<string, unknown>, allow: readonly string[] = []): Promise<Body> {
    const first = await this.compare(document, allow);
    if (first.result === 'refused') return first;
    let compared = first;
    for (const announced = keysOf(first); announced.length > 0; announced.shift()) {
      expect(keysOf(compared)).toEqual(announced);
      await this.finish(await this.send(compared.changes[0]));
      compared = await this.compare(document, first.result === 'create' ? [...allow, 'downtime', 'data-loss'] : allow);
    }
    expect(compared).toMatchObject({ result: 'unchanged', changes: [], refusals: [] });
    const exported = (await this.get(`/clusters/${compared.id}/document`)).body.document;
    expect(await this.compare(exported)).toMatchObject({ result: 'unchanged', refusals: [] });
    return first;
  }
}

export const keysOf = ({ changes }: Body): string[] => changes.map(({ key }: Body) => key);
