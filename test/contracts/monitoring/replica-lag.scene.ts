import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { expect } from '@jest/globals';
import { type Backend, type EngineCredentials, type EngineNode, type Machine } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { HaproxyEndpoint } from '@holdfast/infra/endpoints/haproxy';
import type { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { holdsSoon } from '../../support/holds-soon.js';
import { request } from '../machines/machine.harness.js';
import type { LocalHarness } from '../machines/machine.local-harness.js';
import { startWatcher, WatchedScene } from '../failover/watcher.scene.js';

export const PORTS = { readWrite: 25_306, readOnly: 25_307 };
export const POOLED_PORT = 25_308;
export const LIMIT_MS = 3_000;
const SEEN_MS = 90_000;

/** Three running servers; the first takes the writes. */
export interface Servers {
  readonly engine: string;
  readonly mode: 'primary-replica' | 'multi-primary';
  readonly credentials: EngineCredentials;
  readonly nodes: readonly [EngineNode, EngineNode, EngineNode];
  write(id: number): Promise<void>;
  /** The address of the server that answers a client from this address. */
  addressBehind(host: string, port: number, from: string): Promise<string>;
}

/** Servers behind a real endpoint, with a watcher whose limit of lag is LIMIT_MS. */
export class LagScene {
  private watcher: ReturnType<typeof startWatcher> | undefined;
  private readers = 0;
  private rows = 100;

  private constructor(
    private readonly store: PostgresEventStore,
    private readonly local: LocalHarness,
    readonly servers: Servers,
    readonly watched: WatchedScene,
    readonly endpoint: Machine,
  ) {}

  static async open(store: PostgresEventStore, local: LocalHarness, servers: Servers): Promise<LagScene> {
    const { engine, mode, nodes, credentials } = servers;
    const [first, ...others] = nodes;
    const isGroup = mode === 'multi-primary';
    const endpoint = await local.provider.create(request([...Object.values(PORTS), POOLED_PORT]));
    const backend = ({ name, machine, port }: EngineNode): Backend => ({ name, host: machine.address, port });
    const asked = traitsOf(engine).memberChecks?.[mode];
    const check =
      asked !== undefined && asked.protocol !== 'redis' ? { ...asked, password: credentials.checkPassword ?? '', provesPassword: true as const } : asked;
    await new HaproxyEndpoint().open(endpoint, PORTS, {
      readWrite: backend(first),
      readOnly: others.map(backend),
      ...(check && { check }),
      ...(isGroup && { allTakeWrites: true }),
    });
    const watched = new WatchedScene(
      store,
      { engine, mode },
      nodes.map((server) => ({ role: isGroup ? 'member' : server === first ? 'primary' : 'replica', server })),
    );
    const { clusterId } = watched;
    await watched.deploy();
    await watched.append(
      {
        type: 'EndpointProvisioned',
        data: { clusterId, machineId: endpoint.id, address: endpoint.address, readWritePort: PORTS.readWrite, readOnlyPort: PORTS.readOnly },
      },
      { type: 'SettingsChanged', data: { clusterId, maxLagMs: LIMIT_MS } },
    );
    const scene = new LagScene(store, local, servers, watched, endpoint);
    await scene.restartWatcher();
    return scene;
  }

  async restartWatcher(): Promise<void> {
    await this.close();
    const { credentials } = this.servers;
    const parts = { readerGate: new HaproxyEndpoint() };
    this.watcher = startWatcher(this.store, ENGINE_DRIVERS, credentials, undefined, undefined, { local: this.local.provider }, parts);
  }

  async close(): Promise<void> {
    await this.watcher?.stop();
  }

  write(): Promise<void> {
    return this.servers.write((this.rows += 1));
  }

  /** The addresses of the servers that some new clients of the read-only address get. */
  async readFrom(): Promise<string[]> {
    const seen = new Set<string>();
    for (let look = 0; look < 6; look += 1) {
      this.readers += 1;
      const from = `127.0.${1 + (this.readers >> 7)}.${1 + (this.readers & 127)}`;
      seen.add(await this.servers.addressBehind(this.endpoint.address, PORTS.readOnly, from).catch(String));
    }
    return [...seen].sort();
  }

  readersGoTo(...nodes: readonly EngineNode[]): Promise<void> {
    return holdsSoon(async () => expect(await this.readFrom()).toEqual(nodes.map(({ machine }) => machine.address).sort()), SEEN_MS);
  }

  isReported(evidence: RegExp): Promise<void> {
    return holdsSoon(async () => expect(await this.watched.health()).toMatchObject({ state: 'degraded', evidence: expect.stringMatching(evidence) }), SEEN_MS);
  }
}
