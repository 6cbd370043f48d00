import { randomBytes, randomUUID } from 'node:crypto';
import {
  portsOfNode,
  type BackupJob,
  type BackupRepository,
  type ClusterMode,
  type EngineCredentials,
  type ModeDriver,
  type PeerAddress,
  type PeerHealth,
  type PeerNode,
  type Peers,
  type PeersDriver,
  type PeerWait,
  type Provider,
  type ServerParameters,
} from '@holdfast/domain';
import { ENGINE_DRIVERS } from '@holdfast/engines/drivers';
import { specOf } from '@holdfast/engines/specs';
import { allEnded } from '@holdfast/infra/waiting';
import { request } from '../contracts/machines/machine.harness.js';
import { localHarness, type LocalHarness } from '../contracts/machines/machine.local-harness.js';
import { installWithCertificate } from '../contracts/engines/node-identity.js';
import type { TestRepository } from '../support/repositories.js';
import { trace } from './in-order.js';
import type { PeersClient, PeersSubject, PeersTarget } from './peers-client.js';

/** How long a driver may wait for one and the same thing. */
const PATIENCE_MS = Number(process.env['HOLDFAST_TEST_PATIENCE_S'] ?? 300) * 1000;
export const STOP_MS = 120_000;

export const newPassword = (): string => randomBytes(24).toString('base64url');

/** Stands in for the engine's driver, local machines and a folder of backups. */
export interface SimulatedPeers {
  readonly parts: Extract<ModeDriver, { topology: 'peers' }>;
  readonly provider: Provider;
  readonly repository: BackupRepository;
}

/** A cluster of real servers on local machines, changed in the orders that `PeersDriver` states. */
export class PeersScene {
  local!: LocalHarness;
  members: PeerNode[] = [];
  unreachable: PeerAddress[] = [];
  parameters: ServerParameters = {};
  /** Of the nodes, in the order in which they are made. */
  zones: readonly string[] = [];
  credentials: EngineCredentials = {
    superuser: { user: 'holdfast', password: newPassword() },
    replication: { user: 'holdfast_replication', password: newPassword() },
    application: { user: 'app', password: newPassword(), database: 'app' },
    administrator: { username: 'admin', password: newPassword() },
  };
  readonly parts: ModeDriver;
  readonly driver: PeersDriver;
  private readonly identity = randomUUID();
  private readonly clusterName = `t${this.identity.slice(0, 6)}`;
  private lastNumber = 0;

  constructor(
    readonly subject: PeersSubject,
    public mode: ClusterMode = subject.mode,
    private readonly simulated?: SimulatedPeers,
  ) {
    const parts = simulated?.parts ?? ENGINE_DRIVERS[subject.engine]?.find((each) => each.topology === 'peers');
    if (parts === undefined) throw new Error(`${subject.engine} has no driver for peers.`);
    [this.parts, this.driver] = [parts, parts.server];
  }

  get peers(): Peers {
    const { clusterName, identity, mode, members, unreachable, credentials, parameters } = this;
    return { clusterName, identity, mode, members, unreachable, credentials, parameters };
  }

  get service(): string {
    return this.part('monitor').service;
  }

  part<Name extends keyof ModeDriver>(name: Name): NonNullable<ModeDriver[Name]> {
    const part = this.parts[name];
    if (part === undefined) throw new Error(`The driver has no ${name}.`);
    return part;
  }

  /** A negative index counts from the newest. */
  member(index = 0): PeerNode {
    const node = this.members.at(index);
    if (node === undefined) throw new Error(`There is no member ${index}.`);
    return node;
  }

  wait(): PeerWait {
    const over = new AbortController();
    let last = '';
    const timer = setTimeout(() => over.abort(new Error(`Gave up waiting: ${last}`)), PATIENCE_MS).unref();
    const onProgress = (awaited: string): void => {
      if (awaited === last) return;
      trace(`  ${(last = awaited)}`);
      timer.refresh();
    };
    return { signal: over.signal, onProgress };
  }

  /** Calls twice, as after a worker that died before it recorded the result. */
  async twice(call: (peers: Peers, wait: PeerWait) => Promise<unknown> | undefined): Promise<void> {
    await call(this.peers, this.wait());
    await call(this.peers, this.wait());
  }

  /** Adds an installed node to `members`. */
  async newMember(): Promise<PeerNode> {
    const [spec, number] = [specOf(this.subject.engine), (this.lastNumber += 1)];
    const name = `${this.clusterName}-${number}`;
    const machine = await (this.simulated ?? this.local).provider.create(request(portsOfNode(spec, this.mode), name));
    const memoryBytes = Math.max(1024 ** 3, spec.traits.peers?.memoryBytesMin ?? 0);
    const node = { machine, name, number, port: spec.traits.serverPort, engineVersion: this.subject.version, memoryBytes, zone: this.zones[number - 1] };
    await installWithCertificate(this.driver, node);
    Object.defineProperty(node, 'members', { get: () => [...this.members, ...this.unreachable] });
    this.members = [...this.members, node];
    return node;
  }

  async deploy(count: number): Promise<void> {
    if (this.simulated === undefined) this.local = await localHarness();
    while (this.members.length < count) await this.newMember();
    await this.twice((peers, wait) => allEnded(peers.members.map((node) => this.driver.start(node, peers, 'bootstrap', wait))));
    await this.twice((peers, wait) => this.driver.createAccounts(peers, wait));
    await this.settled();
  }

  settled(): Promise<void> {
    return this.driver.awaitSettled(this.peers, this.wait());
  }

  /** @param lost the member that it replaces */
  async add(lost?: PeerAddress): Promise<PeerNode> {
    this.leaveOut(lost);
    const node = await this.newMember();
    await this.twice((peers, wait) => this.driver.start(node, peers, lost === undefined ? 'join' : { replaces: lost }, wait));
    await this.twice((peers, wait) => this.driver.admit(node, peers, wait));
    await this.twice((peers, wait) => lost && this.driver.forget(lost, peers, wait));
    await this.twice((peers, wait) => this.driver.rebalance?.(peers, wait));
    await this.settled();
    return node;
  }

  async remove(node: PeerNode): Promise<void> {
    await this.twice((peers, wait) => this.driver.drain?.(node, peers, wait));
    await this.twice((peers, wait) => this.driver.decommission(node, peers, wait));
    this.leaveOut(node);
    await (this.simulated ?? this.local).provider.destroy(node.machine.id);
    await this.settled();
  }

  async restart(node: PeerNode): Promise<void> {
    await this.twice((peers, wait) => this.driver.prepareStop?.(node, peers, wait));
    await this.twice(() => this.driver.stop(node, this.credentials, STOP_MS));
    await this.start(node);
  }

  async start(...nodes: PeerNode[]): Promise<void> {
    await this.twice((peers, wait) => allEnded(nodes.map((node) => this.driver.start(node, peers, 'restart', wait))));
    await this.twice((peers, wait) => this.driver.resume?.(peers, wait));
    await this.settled();
  }

  /** As kill -9. The server stays down. */
  kill({ machine }: PeerNode): Promise<void> {
    return machine.stopService(this.service, { timeoutMs: STOP_MS, killAfterTimeout: true, signal: 'SIGKILL' });
  }

  leaveOut(node: PeerAddress | undefined): void {
    this.members = this.members.filter(({ name }) => name !== node?.name);
    this.unreachable = this.unreachable.filter(({ name }) => name !== node?.name);
  }

  async health(node: PeerAddress): Promise<PeerHealth> {
    const probe = this.driver.probe(node, this.credentials.superuser);
    return probe.look().finally(() => probe.close());
  }

  /** As the application, with every member as a seed. */
  async connected<T>(work: (client: PeersClient) => Promise<T>, changes: Partial<PeersTarget> = {}): Promise<T> {
    const seeds = seedsOf(this.members);
    const client = await this.subject.connect({ mode: this.mode, seeds, ...this.credentials.application, authority: this.member().authority, ...changes });
    return work(client).finally(() => client.close());
  }

  async backupJob({ repository }: Pick<TestRepository, 'repository'>): Promise<BackupJob> {
    const node = this.member();
    const cluster: BackupJob['cluster'] = { peers: this.peers, repositoryOn: ({ machine }) => repository.attach(machine) };
    return { node, cluster, credentials: this.credentials, repository: await repository.attach(node.machine), signal: AbortSignal.timeout(2 * PATIENCE_MS) };
  }

  async logs(lines = 40): Promise<string> {
    const logs = this.members.map(async ({ name, machine }) => [`--- ${name}`, ...(await machine.serviceLog(this.service, lines))].join('\n'));
    return (await Promise.all(logs)).join('\n');
  }

  async close(): Promise<void> {
    if (this.members.length === 0) return;
    await Promise.all(this.members.map((node) => this.kill(node)));
    this.members = [];
    if (this.simulated === undefined) await this.local.destroy();
  }
}

export const seedsOf = (nodes: readonly PeerAddress[]): PeersTarget['seeds'] => nodes.map(({ machine, port }) => ({ host: machine.address, port }));
