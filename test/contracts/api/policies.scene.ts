import { randomBytes, randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join as joinPath } from 'node:path';
import { readBackups, recordBackups } from '@holdfast/domain';
import { PostgresSecrets } from '@holdfast/infra/secrets';
import { runCommandLine } from '../../support/command-line.js';
import { FakeBackups } from '../activities/activities.backup-fakes.js';
import { FakeWorld } from '../activities/activities.fakes.js';
import { ApiHarness, type Reply } from './api.harness.js';
import { join, type Headers } from './api.people-support.js';

/** A request that meets every policy. */
export const GOOD = { engine: 'postgresql', version: '18', nodes: 3, replication: 'sync', allow: ['127.0.0.0/8'] };

/** The API on a real event store, with repositories in memory. The facts that a worker would record are written by the test. */
export class PolicyScene {
  api!: ApiHarness;
  project = '';
  ana: Headers = {};
  bob: Headers = {};
  private secrets!: PostgresSecrets;
  private readonly home = mkdtempSync(joinPath(tmpdir(), 'holdfast-policies-'));

  async open(): Promise<void> {
    this.api = await ApiHarness.open({
      backsUpByDefault: true,
      backups: new FakeBackups(new FakeWorld(), () => new Date()).ports,
      secrets: {
        get: (...given) => this.secrets.get(...given),
        put: (...given) => this.secrets.put(...given),
        ensure: (...given) => this.secrets.ensure(...given),
      },
    });
    this.secrets = new PostgresSecrets(this.api.store.pool, randomBytes(32));
    this.api.project();
    await this.api.app.listen(0, '127.0.0.1');
  }

  async close(): Promise<void> {
    await this.api.close();
    rmSync(this.home, { recursive: true });
  }

  /** A new project with the owners ana and bob. */
  async begin(): Promise<void> {
    this.project = `p-${randomUUID().slice(0, 8)}`;
    await this.api.post('/projects', { name: this.project });
    [this.ana, this.bob] = [await join(this.api, this.project, 'ana', 'owner'), await join(this.api, this.project, 'bob', 'owner')];
  }

  post = (path: string, body: object = {}, by = this.ana): Promise<Reply> => this.api.post(path, body, by);
  put = (path: string, body: object, by = this.ana): Promise<Reply> => this.api.request('PUT', path, body, by);
  get = async (path: string, by = this.ana): Promise<Reply['body']> => (await this.api.get(path, by)).body;
  turn = (policy: string, enabled: boolean, by = this.ana): Promise<Reply> => this.put(`/policies/${policy}`, { enabled }, by);

  deploy = async (name: string, changes: object = {}): Promise<string> => {
    const { id } = (await this.post('/clusters', { name, ...GOOD, ...changes })).body.operation.cluster;
    await this.api.facts.deployed(id);
    return id;
  };

  /** Gives the cluster a folder as its repository, and the backup b-1. */
  backUp = async (clusterId: string): Promise<void> => {
    await this.post(`/clusters/${clusterId}/backup-repository/default`);
    const at = new Date().toISOString();
    await recordBackups(this.api.store, { clusterId, meta: { actor: 'test', correlationId: 'test' }, newId: randomUUID }, ({ repositories }) => {
      const parts = [{ objects: [], isIncremental: false, consistentAt: at, dataBytes: 1, details: {} }] as const;
      const shape = { version: '18', mode: 'primary-replica', nodes: 3, supportLevel: 1 } as const;
      const backup = { id: 'b-1', repositoryId: String(repositories[0]?.id), origin: 'last', startedAt: at, durationMs: 1, shape, parts } as const;
      return [{ type: 'BackupTaken', data: { backup } }];
    });
  };

  repositoryId = async (clusterId: string): Promise<string | undefined> => (await readBackups(this.api.store, clusterId)).repositories[0]?.id;

  /** Runs a command with the installation's token. */
  run = async (...argv: string[]): ReturnType<typeof runCommandLine> => {
    writeFileSync(joinPath(this.home, 'admin-token'), this.api.token);
    return runCommandLine({ HOLDFAST_HOME: this.home, HOLDFAST_API_URL: await this.api.app.getUrl() }, ...argv, '--project', this.project);
  };

  /** The sentences of the project's audit log for these types, oldest first. */
  audited = async (types: RegExp): Promise<string[]> => {
    const last = (await this.api.store.readStream(`proposals-${this.project}`)).at(-1);
    await this.api.getSeen(`/audit?minPosition=${last?.position}`);
    const { items } = await this.get('/audit');
    return items.flatMap(({ type, sentence }: Reply['body']) => (types.test(type) ? [sentence] : [])).reverse();
  };
}
