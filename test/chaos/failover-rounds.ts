import { CLUSTER_FOLD, clusterStream, servingPrimaryOf, type ExistingCluster } from '@holdfast/domain';
import { setTimeout as delay } from 'node:timers/promises';
import { clusterIdFor } from '../../services/api/src/clusters/cluster-locator.js';
import { startWriter, type Writer, type WriteReport } from '../../services/cli/src/demo/write-gap.js';
import { eventually } from '../support/api-client.js';
import { clientUrl } from '../support/client-url.js';
import type { TestStack } from '../support/test-stack.js';
import { watchWritableNodes } from '../support/writable-nodes.js';
import type { Crash } from './crashes.js';

export const PATIENCE_MS = 120_000;
const DEPLOY_MS = 600_000;
const LOOK_MS = 200;
/** Before and after each crash. More than one, since an acknowledgement may be on its way when the primary fails. */
const WRITES = 20;
/** Machines in Docker have the PostgreSQL of Debian 12. */
const VERSIONS = { local: '18', docker: '15' } as const;

export interface Round extends WriteReport {
  /** False when the same primary came back before a replica took over. */
  readonly failedOver: boolean;
  readonly samples: number;
}

export const awaitWrites = async (writer: Writer): Promise<void> => {
  for (let write = 0; write < WRITES; write += 1) await writer.nextAcknowledged(PATIENCE_MS);
};

/** A PostgreSQL cluster of three nodes whose primary is crashed again and again. */
export class FailoverRounds {
  private hasFailed = false;

  private constructor(
    private readonly stack: TestStack,
    readonly name: string,
    readonly url: string,
  ) {}

  static async deploy(stack: TestStack, prefix: string, provider: keyof typeof VERSIONS, replication: 'sync' | 'async'): Promise<FailoverRounds> {
    // Processes are found by the cluster's name: another run on this computer must have another.
    const name = `${prefix}-${process.pid}`;
    const body = { name, engine: 'postgresql', version: VERSIONS[provider], mode: 'primary-replica', nodes: 3, provider, replication };
    await stack.succeeded(await stack.api.accepted('POST', '/clusters', body), DEPLOY_MS);
    return new FailoverRounds(stack, name, clientUrl((await stack.api.get(`/clusters/${name}/credentials`)).body));
  }

  /**
   * Crashes the primary under a client that writes, waits until writes are acknowledged again, ends the failure and repairs the cluster.
   * Throws when two nodes took writes at the same time, or one that the facts do not call the primary.
   */
  async run(crash: Crash): Promise<Round> {
    if (this.hasFailed) throw new Error(`An earlier round has left ${this.name} broken.`);
    // Switching it on starts the count of failovers per hour anew.
    for (const isOn of [false, true]) await this.setAutoFailover(isOn);
    const before = await this.healthy();
    const old = servingPrimaryOf(before);
    const writer = await startWriter({ url: this.url });
    const sampler = await watchWritableNodes(this.stack, before);
    try {
      await awaitWrites(writer);
      const endFailure = await crash(old);
      await awaitWrites(writer);
      await this.idle();
      await endFailure();
      await this.repair();
      const primary = servingPrimaryOf(await this.healthy());
      await awaitWrites(writer);
      const { names, samples } = await sampler.stop();
      if (names[0] !== old.name || names.at(-1) !== primary.name) throw new Error(`The primary was ${old.name} and is ${primary.name}, but these took writes: ${names.join(', ')}.`);
      return { ...(await writer.stop()), failedOver: primary.id !== old.id, samples };
    } catch (cause) {
      this.hasFailed = true;
      const [cluster, operations] = await Promise.all([this.stack.api.get(`/clusters/${this.name}`), this.stack.api.get(`/operations?cluster=${this.name}&limit=3`)]);
      throw new Error(`After the crash of ${old.name}: ${String(cause)}\nHealth: ${JSON.stringify(cluster.body['health'])}\nOperations: ${JSON.stringify(operations.body)}`, { cause });
    } finally {
      await Promise.allSettled([writer.stop(), sampler.stop()]);
    }
  }

  async state(): Promise<ExistingCluster> {
    return (await this.stack.store.readState(clusterStream(clusterIdFor(this.name, 1)), CLUSTER_FOLD))?.state as ExistingCluster;
  }

  async setAutoFailover(autoFailover: boolean): Promise<void> {
    const { status, body } = await this.stack.api.request('PUT', `/clusters/${this.name}/settings`, { autoFailover });
    if (status !== 200) throw new Error(`The settings of ${this.name} were not changed: ${JSON.stringify(body)}`);
  }

  /** Waits until the watcher finds all nodes healthy and, where there are leases, a failover could count on them. */
  healthy(): Promise<ExistingCluster> {
    return this.until('is healthy', async (cluster) => {
      const isLeased = cluster.provider === 'local' || cluster.endpoint?.leasedNodeId === servingPrimaryOf(cluster).id;
      return isLeased && (await this.stack.api.get(`/clusters/${this.name}`)).body['health']?.['state'] === 'healthy';
    });
  }

  async delete(): Promise<void> {
    await this.stack.succeeded(await this.stack.api.accepted('DELETE', `/clusters/${this.name}`, { confirm: this.name, noBackup: true }));
  }

  private idle(): Promise<ExistingCluster> {
    return this.until('runs no operation', async () => true);
  }

  /** The watcher would begin the same a minute later. A repair leaves out a machine that is still booting, so it may take more than one. */
  private async repair(): Promise<void> {
    await this.until('has all its nodes back', async ({ nodes }) => {
      if (nodes.every(({ status }) => status === 'active')) return true;
      await this.stack.api.accepted('POST', `/clusters/${this.name}/repair`, {});
      return false;
    });
  }

  /** The condition is asked only while no operation runs. */
  private until(what: string, holds: (cluster: ExistingCluster) => Promise<boolean>): Promise<ExistingCluster> {
    return eventually(`${this.name} ${what}`, PATIENCE_MS, async () => {
      const cluster = await this.state();
      return cluster.busyWith === undefined && (await holds(cluster)) ? cluster : delay(LOOK_MS, undefined);
    });
  }
}
