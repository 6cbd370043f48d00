import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import {
  CLUSTER_FOLD,
  clusterStream,
  grantorIdsOf,
  grantorOf,
  grantorsWanted,
  holderOf,
  isAddressAstray,
  replicasOf,
  servingPrimaryOf,
  type ClusterEvent,
  type ClusterNode,
  type ExistingCluster,
} from '@holdfast/domain';
import { eventually, type Json } from '../support/api-client.js';
import { clientUrl } from '../support/client-url.js';
import { clusterIdFor } from '../../services/api/src/clusters/cluster-locator.js';
import { Clients } from './clients.js';
import { checkPrimaries, checkRows, missingWrites, type Violation } from './history.js';
import type { Role } from './schedule.js';
import type { Site } from './site.js';

const LOOK_MS = 250;

export interface Patience {
  /** See `ClientOptions.timeoutMs`. */
  readonly clientMs: number;
  /** For each wait: for writes to resume, an operation to end, the cluster to heal. */
  readonly waitMs: number;
}

/** Where a period of the history begins. */
export interface Mark {
  readonly atMs: number;
  readonly primary: string;
  readonly facts: number;
}

export interface Verdict {
  readonly violations: readonly Violation[];
  /** Acknowledged writes of the whole run that are gone, including those that the engine does not promise to keep. */
  readonly missing: number;
  /** The addresses of the period's primaries, in order. */
  readonly primaries: readonly string[];
}

export const nodeIn = (cluster: ExistingCluster, role: Exclude<Role, 'active'>): ClusterNode => {
  const grantor = grantorOf(cluster);
  const replica = replicasOf(cluster).find(({ id }) => id !== grantor?.id);
  const node = { primary: servingPrimaryOf(cluster), holder: holderOf(cluster), grantor, replica }[role];
  if (node === undefined) throw new Error(`No node of ${cluster.name} is the ${role}.`);
  return node;
};

/** A cluster under test with its clients. */
export class Subject {
  private constructor(
    readonly servers: Site,
    readonly clients: Clients,
    private readonly patience: Patience,
  ) {}

  static async of(servers: Site, patience: Patience): Promise<Subject> {
    const url = clientUrl((await servers.api.get(`/clusters/${servers.name}/credentials`)).body);
    const options = { cluster: await stateOf(servers), url, localAddress: servers.containers.clientAddress, timeoutMs: patience.clientMs };
    const clients = new Clients(options);
    await clients.start();
    return new Subject(servers, clients, patience);
  }

  state(): Promise<ExistingCluster> {
    return stateOf(this.servers);
  }

  /** Waits until `obstacle` returns nothing. An error is an obstacle too, since the control plane may be restarting. */
  async until(what: string, obstacle: () => Promise<string | undefined> | string | undefined): Promise<void> {
    const deadline = performance.now() + this.patience.waitMs;
    for (;;) {
      const found = await Promise.resolve().then(obstacle).catch(String);
      if (found === undefined) return;
      if (performance.now() > deadline) throw new Error(`Waited ${this.patience.waitMs / 1000} s for ${what}: ${found}`);
      await delay(LOOK_MS);
    }
  }

  /** Waits for writes that begin after this call. */
  writes(): Promise<void> {
    const sinceMs = performance.now();
    return this.until('writes at the address', () => {
      if (this.clients.haveWrittenSince(sinceMs)) return undefined;
      return `none is acknowledged. Failed connections: ${JSON.stringify(Object.fromEntries(this.clients.connectErrors))}`;
    });
  }

  /** Waits until the cluster could lose any server again, and takes writes. Changes nothing. */
  async healed(): Promise<ExistingCluster> {
    await this.until('the cluster to heal', async () => (await this.damage()) ?? (await this.servers.damage?.()) ?? this.damage());
    await this.writes();
    return this.state();
  }

  /** Starts an operation, and returns its id. */
  async begin(path: string, body: object = {}, method = 'POST'): Promise<string> {
    return String((await this.request(method, path, body))['operation']?.['id']);
  }

  /** Brings back the nodes that are out of service. The watcher would begin the same a minute later. */
  repair(): Promise<void> {
    return this.until('all nodes to be active', async () => {
      const { nodes, busyWith } = await this.state();
      if (nodes.every(({ status }) => status === 'active')) return undefined;
      return `${busyWith?.operationId ?? (await this.begin('repair'))} has not brought them back`;
    });
  }

  async succeeded(operationId: string): Promise<void> {
    const isRunning = async (): Promise<boolean> => (await this.state()).busyWith?.operationId === operationId;
    await this.until(`${operationId} to end`, async () => ((await isRunning()) ? 'it is running or stuck' : undefined));
    const { kind, outcome } = (await this.state()).operations[operationId] ?? {};
    if (outcome !== 'succeeded') throw new Error(`${kind} (${operationId}) did not succeed: it is ${outcome}.`);
  }

  /** Call it while the cluster is healed. Also resets the count of failovers, which would switch them off after three within an hour. */
  async mark(): Promise<Mark> {
    for (const autoFailover of [false, true]) await this.request('PUT', 'settings', { autoFailover });
    return { atMs: performance.now(), primary: servingPrimaryOf(await this.state()).address ?? '', facts: (await this.facts()).length };
  }

  /** Checks who took writes since the mark, and the rows of the whole run. */
  async verdict(mark: Mark): Promise<Verdict> {
    const attempts = [...this.clients.attempts];
    const cluster = await this.state();
    const promoted = (await this.facts()).slice(mark.facts).flatMap((fact) => (fact.type === 'NodePromoted' ? [fact.data.nodeId] : []));
    const primaries = [mark.primary, ...promoted.map((nodeId) => cluster.nodes.find(({ id }) => id === nodeId)?.address ?? nodeId)];
    const rows = await this.clients.rowsAt(servingPrimaryOf(cluster));
    const recent = attempts.filter(({ startMs }) => startMs >= mark.atMs);
    const violations = [...checkRows(attempts, rows), ...checkPrimaries(recent, primaries), ...((await this.servers.violations?.()) ?? [])];
    return { violations, missing: missingWrites(attempts, rows).length, primaries };
  }

  /** Throws if a part of the control plane has ended by itself. The supervisor hides that by starting it again; it does not report parts that a test kills. */
  async expectNoCrash(): Promise<void> {
    const crashes = await this.servers.crashes();
    if (crashes.length > 0) throw new Error(`A part of the control plane has crashed: ${crashes.join('\n')}`);
  }

  async facts(): Promise<readonly ClusterEvent[]> {
    return (await this.servers.read((store) => store.readStream(streamOf(this.servers)))) as unknown as readonly ClusterEvent[];
  }

  /** Repeats the request while Holdfast is unavailable, since it moves by itself. Throws if it is refused. */
  private async request(method: string, path: string, input: object): Promise<Json> {
    const headers: Record<string, string> = method === 'PUT' ? {} : { 'idempotency-key': randomUUID() };
    const { status, body } = await eventually(`${method} ${path}`, this.patience.waitMs, async () => {
      const answer = await this.servers.api.request(method, `/clusters/${this.servers.name}/${path}`, input, headers);
      return answer.status > 500 ? undefined : answer;
    });
    if (status >= 300) throw new Error(`${method} ${path}: ${status} ${JSON.stringify(body)}`);
    return body;
  }

  private async damage(): Promise<string | undefined> {
    const cluster = await this.state();
    const { busyWith, nodes, endpoint, autoFailover } = cluster;
    if (busyWith !== undefined) return `${busyWith.kind} (${busyWith.operationId}) is running or stuck`;
    const away = nodes.find(({ status }) => status !== 'active');
    if (away !== undefined) return `${away.name} is ${away.status}`;
    if (!autoFailover) return 'automatic failover is off';
    if (endpoint?.leasedNodeId !== servingPrimaryOf(cluster).id) return 'the primary has no lease';
    if (endpoint.isPending === true || (endpoint.formerHolderIds ?? []).length > 0) return `the endpoint is not settled: ${JSON.stringify(endpoint)}`;
    if (grantorIdsOf(cluster).length < Math.min(grantorsWanted(cluster), nodes.length - 1)) return 'a grantor is missing';
    if (isAddressAstray(cluster)) return 'the address is not on the primary';
    const { health } = (await this.servers.api.get(`/clusters/${cluster.name}`)).body;
    if (health?.['state'] !== 'healthy') return `its health is ${JSON.stringify(health)}`;
    const having = await this.serversWith(endpoint.address);
    return having.join() === holderOf(cluster)?.address
      ? undefined
      : `the holder is ${holderOf(cluster)?.address}, but [${having.join(', ')}] have the address`;
  }

  private async serversWith(address: string): Promise<string[]> {
    const { addresses, containers } = this.servers;
    const shown = await Promise.all(addresses.map((server) => containers.inside(server, 'ip', '-oneline', 'address', 'show', 'to', `${address}/32`)));
    return addresses.filter((_, index) => shown[index] !== '');
  }
}

const streamOf = ({ name }: Site): string => clusterStream(clusterIdFor(name, 1));

const stateOf = async (servers: Site): Promise<ExistingCluster> =>
  (await servers.read((store) => store.readState(streamOf(servers), CLUSTER_FOLD)))?.state as ExistingCluster;
