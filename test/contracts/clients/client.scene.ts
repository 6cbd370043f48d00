import { createApi } from '@holdfast/api';
import { HoldfastClient, HoldfastError, type ClientOptions, type Schemas } from '@holdfast/client';
import { freePorts } from '../../support/free-ports.js';
import { startRelay, type TcpRelay } from '../../support/tcp-relay.js';
import type { ApiHarness, App } from '../api/api.harness.js';

/** An API that can be restarted, behind a network that can fail. The harness's own API keeps serving the test. */
export class ClientScene {
  private app: App | undefined;

  private constructor(
    private readonly api: ApiHarness,
    private readonly port: number,
    readonly relay: TcpRelay,
  ) {}

  static async open(api: ApiHarness): Promise<ClientScene> {
    const [port = 0] = await freePorts(1);
    const scene = new ClientScene(api, port, await startRelay(port));
    await scene.start();
    return scene;
  }

  /** The API's address without the relay. */
  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  client(options: Partial<ClientOptions> = {}): HoldfastClient {
    return new HoldfastClient({ url: `http://127.0.0.1:${this.relay.port}`, token: this.api.token, ...options });
  }

  async start(): Promise<void> {
    this.app ??= await createApi(this.api.dependencies).then((app) => app.listen({ host: '127.0.0.1', port: this.port }).then(() => app));
  }

  async stop(): Promise<void> {
    const closed = this.app?.close();
    this.app?.getHttpServer().closeAllConnections();
    await closed;
    this.app = undefined;
  }

  /** Lets requests through until one has written a fact. Its response is lost, and the network stays down until `relay.recover`. */
  async loseResponse(): Promise<{ lost: Promise<void> }> {
    const before = await this.api.factCount();
    return { lost: this.relay.failWhen(async () => (await this.api.factCount()) > before) };
  }

  async close(): Promise<void> {
    await this.relay.close();
    await this.stop();
  }
}

export const clusterNamed = (name: string): { body: Schemas['DeployClusterBody'] } => ({ body: { name, engine: 'postgresql', version: '18', nodes: 1 } });

export const failureOf = async (work: Promise<unknown>): Promise<HoldfastError> => {
  const result = await work.catch((error: unknown) => error);
  if (result instanceof HoldfastError) return result;
  throw new Error(`Expected a HoldfastError, but got ${result instanceof Error ? result.stack : JSON.stringify(result)}`);
};

export const collect = async <T>(items: AsyncIterable<T>): Promise<T[]> => {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
};
