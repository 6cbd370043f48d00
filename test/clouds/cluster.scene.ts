import { operationStream, type ExistingCluster } from '@holdfast/domain';
import { clientUrl } from '../support/client-url.js';
import { holdsSoon } from '../support/holds-soon.js';
import { startS3 } from '../support/s3-server.js';
import { chosenSystem, systemNamed } from '../support/system-images.js';
import { TestStack } from '../support/test-stack.js';
import { readCluster, serversSayWhatFactsSay } from '../support/truth.js';
import { startTestCloud } from './server/index.js';
import type { CloudName, HeldResource, TestCloud } from './server/types.js';

export const NAME = 'shop';
export const PATIENCE_MS = 200_000;
const OPERATION_MS = 600_000;

const isWhole = ({ nodes, endpoint }: ExistingCluster): boolean =>
  nodes.every(({ status }) => status === 'active') && endpoint?.grantorId !== undefined && (endpoint.formerHolderIds ?? endpoint.isPending) === undefined;

/** A control plane with an account at a test cloud. Needs a build, root and Docker. */
export class CloudScene {
  cloud!: TestCloud;
  stack!: TestStack;
  private readonly started: { stop(): Promise<void> | void }[] = [];

  constructor(private readonly provider: CloudName) {}

  async start(): Promise<void> {
    this.started.push((this.cloud = await startTestCloud(this.provider, { machines: 'containers', preinstalled: 'postgresql' })));
    this.started.push((this.stack = await TestStack.start({ ...this.cloud.env, HOLDFAST_DEFAULT_BACKUPS: 'yes' })));
    await this.send('POST', '/cloud-accounts', { name: 'main', provider: this.provider, credentials: this.cloud.front.credentials.first });
  }

  /** Gives new clusters a repository on this computer. */
  async startBucket(): Promise<void> {
    const s3 = await startS3(undefined, { address: this.cloud.containers.gateway, pid: process.pid });
    this.started.push(s3);
    await this.send('PUT', '/default-repositories/project', { ...s3.location, login: s3.login });
  }

  async stop(): Promise<void> {
    const last = this.started.pop();
    try {
      await last?.stop();
    } finally {
      if (last !== undefined) await this.stop();
    }
  }

  deployment(changes: object = {}): object {
    const { region, size } = this.cloud.front.example;
    const engine = { engine: 'postgresql', version: systemNamed(chosenSystem()).postgresql };
    return { name: NAME, ...engine, mode: 'primary-replica', nodes: 3, provider: this.provider, region, size, ...changes };
  }

  async send(method: string, path: string, input: object): Promise<unknown> {
    const { status, body } = await this.stack.api.request(method, path, input);
    if (status >= 300) throw new Error(`${method} ${path}: ${status} ${JSON.stringify(body)}`);
    return body;
  }

  /** Runs an operation, once those that Holdfast has begun by itself have ended. */
  async operate(method: string, path: string, input: object = {}, name = NAME): Promise<void> {
    await this.settled('it is idle', () => true, name);
    await this.succeeded(await this.stack.api.accepted(method, `/clusters/${name}${path}`, input));
  }

  async succeeded(operationId: string): Promise<void> {
    const { state, told } = await this.ended(operationId);
    if (state !== 'succeeded') throw new Error(`${operationId} is ${state}: ${told}\n${await this.stepsOf(operationId)}`);
  }

  async ended(operationId: string): Promise<{ state: string; told: string }> {
    let end = { state: '', told: '' };
    await holdsSoon(async () => {
      const { body } = await this.stack.api.get(`/operations/${operationId}`);
      end = { state: String(body['state']), told: JSON.stringify(body['problem'] ?? body['stuck']) };
      if (body['endedAt'] === undefined && end.state !== 'stuck') throw new Error(`${operationId} does not end.\n${await this.stepsOf(operationId)}`);
    }, OPERATION_MS);
    return end;
  }

  async settled(what: string, is: (cluster: ExistingCluster) => boolean, name = NAME): Promise<ExistingCluster> {
    let cluster = await readCluster(this.stack, name);
    await holdsSoon(async () => {
      cluster = await readCluster(this.stack, name);
      if (cluster.busyWith !== undefined || !is(cluster)) throw new Error(`It is not true that ${what}.`);
    }, PATIENCE_MS).catch(async (cause: unknown) => {
      const steps = await Promise.all(
        Object.keys(cluster.operations)
          .slice(-3)
          .map((id) => this.stepsOf(id)),
      );
      const { body } = await this.stack.api.get(`/clusters/${name}`);
      throw new Error([String(cause), JSON.stringify([body['health'], cluster.endpoint]), ...steps].join('\n'), { cause });
    });
    return cluster;
  }

  async whole(): Promise<ExistingCluster> {
    await holdsSoon(async () => {
      const { health } = (await this.stack.api.get(`/clusters/${NAME}`)).body;
      if (health?.['state'] === 'healthy') return;
      // Sooner than the watcher would. Refused while another operation runs.
      if ((await readCluster(this.stack, NAME)).nodes.some(({ status }) => status === 'fenced')) await this.stack.api.post(`/clusters/${NAME}/repair`);
      throw new Error(JSON.stringify(health));
    }, PATIENCE_MS);
    const cluster = await this.settled('all nodes serve, and one grants leases', isWhole);
    await serversSayWhatFactsSay(this.stack, NAME);
    return cluster;
  }

  async url(address?: 'pooled', name = NAME): Promise<string> {
    return clientUrl((await this.stack.api.get(`/clusters/${name}/credentials`)).body, address);
  }

  /** Without a kind: everything but the network, which is free and shared by the installation's clusters. */
  async held(kind?: HeldResource['kind']): Promise<HeldResource[]> {
    return (await this.cloud.front.held()).filter((resource) => (kind === undefined ? resource.kind !== 'network' : resource.kind === kind));
  }

  private async stepsOf(operationId: string): Promise<string> {
    const lines = (await this.stack.store.readStream(operationStream(operationId))).map(({ type, data, at }) => {
      const { step = '', problem } = data as { step?: string; problem?: { message: string } };
      return `  ${at.slice(11, 19)} ${type} ${step} ${problem?.message ?? ''}`;
    });
    return [operationId, ...lines.slice(-30)].join('\n');
  }
}
