import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import pg from 'pg';
import type { RowConnection } from '../../services/cli/src/demo/write-gap.js';
import { TestApi } from '../support/api-client.js';
import { ServiceProcess } from '../support/service-process.js';
import type { TestStack } from '../support/test-stack.js';

const ANSWER_MS = 10_000;

/** A host of the control plane: an API, a worker and a projector, with a home folder that has nothing but a copy of the keys. */
export class ControlPlaneHost {
  private constructor(
    private readonly home: string,
    private readonly services: readonly ServiceProcess[],
    private readonly worker: ServiceProcess,
    readonly api: TestApi,
  ) {}

  static async start({ env, configuration, api: { token } }: TestStack): Promise<ControlPlaneHost> {
    const home = mkdtempSync(join(tmpdir(), 'holdfast-host-'));
    cpSync(join(configuration.home, 'keys'), join(home, 'keys'), { recursive: true });
    const start = async (name: 'api' | 'worker' | 'projector'): Promise<ServiceProcess> =>
      (await ServiceProcess.start(name, { ...env, HOLDFAST_HOME: home })).ready();
    const [api, worker, projector] = await Promise.all([start('api'), start('worker'), start('projector')]);
    return new ControlPlaneHost(home, [api, worker, projector], worker, new TestApi(api.url, token));
  }

  get log(): string {
    return this.services.map(({ log }) => log.slice(-6_000)).join('\n');
  }

  async isWatching(): Promise<boolean> {
    return (await (await fetch(`${this.worker.url}/metrics`)).text()).includes('holdfast_watcher_clusters 1\n');
  }

  async isReady(): Promise<boolean> {
    return (await this.worker.readiness()).status === 200;
  }

  async ready(): Promise<void> {
    await Promise.all(this.services.map((service) => service.ready()));
  }

  /** Its connections stay open, and nobody is told. */
  setSilent(isSilent: boolean): void {
    for (const service of this.services) service.signal(isSilent ? 'SIGSTOP' : 'SIGCONT');
  }

  async kill(): Promise<void> {
    await Promise.all(this.services.map((service) => service.end('SIGKILL')));
    rmSync(this.home, { recursive: true, force: true });
  }
}

/** Connects a writer from an address of its own, so that an allowlist can admit it without admitting the control plane. */
export const connectFrom =
  (localAddress: string) =>
  async (connectionString: string, table: string): Promise<RowConnection> => {
    const socket = new Socket();
    const connect = socket.connect.bind(socket);
    const stream = (): Socket => Object.assign(socket, { connect: (port: number, host: string) => connect({ port, host, localAddress }) });
    const client = new pg.Client({ connectionString, stream, connectionTimeoutMillis: ANSWER_MS, query_timeout: ANSWER_MS });
    // The next statement reports it.
    await client.on('error', () => undefined).connect();
    const ids = async (sql: string): Promise<string[]> => (await client.query<{ id: string }>(sql)).rows.map(({ id }) => id);
    return {
      prepare: async () => {
        await client.query(`create table if not exists ${table} (id bigint primary key)`);
        return Number(await ids(`select coalesce(max(id), 0) + 1 as id from ${table}`));
      },
      write: async (id) => void (await client.query(`insert into ${table} values (${id})`)),
      idsFrom: (first) => ids(`select id from ${table} where id >= ${first}`),
      close: () => void socket.destroy(),
    };
  };
