import { endpointMachineId, MachineUnreachable, POOL_DRAIN_SECONDS, POOL_PORT, poolPasswordReference, servingPrimaryOf, traitsOf, type ClusterPool, type Machine, type PoolPause } from '@holdfast/domain';
import type { PoolActivities, StepContext } from '@holdfast/workflows/contracts';
import type { Certifier } from './certificate.activities.js';
import { claimedNode, type ClusterAccess, type OpenCluster } from './lib/cluster-access.js';
import { isLost } from './lib/lost-node.js';

/** The pooled address. Once the facts have it, it is opened and closed with the endpoint. */
export class PoolActivitiesOnDriver implements PoolActivities {
  private readonly clusters: ClusterAccess;

  constructor(private readonly certifier: Certifier) {
    this.clusters = certifier.clusters;
  }

  async installPool(context: StepContext): Promise<void> {
    await this.clusters.drivers.pool.install(await machineOf(await this.clusters.open(context)));
  }

  async openPool(context: StepContext): Promise<ClusterPool> {
    const { drivers, secrets } = this.clusters;
    const open = await this.clusters.open(context);
    const { cluster, engine } = open;
    const password = await secrets.ensure(poolPasswordReference(cluster.id));
    await engine.admitPool?.(await claimedNode(open, servingPrimaryOf(cluster).id), password, await this.clusters.credentials(context));
    const pool = await startPool(this.certifier, open);
    await drivers.pool.verify(await machineOf(open));
    return pool;
  }

  async certifyPool(context: StepContext): Promise<ClusterPool | null> {
    try {
      return await startPool(this.certifier, await this.clusters.open(context));
    } catch (error) {
      // Waiting would keep the machine from being replaced.
      if (error instanceof MachineUnreachable) return null;
      throw error;
    }
  }

  async closePool(context: StepContext): Promise<void> {
    const { drivers } = this.clusters;
    const open = await this.clusters.open(context);
    const { cluster, engine } = open;
    const credentials = await this.clusters.credentials(context);
    const { id: primaryId } = servingPrimaryOf(cluster);
    try {
      await engine.dismissPool?.(await claimedNode(open, primaryId), credentials);
    } catch (error) {
      // Waiting would keep a replica from taking over. The role's password is removed from the machine in any case.
      if (!(await isLost(open, primaryId, credentials))) throw error;
    }
    const machine = await machineOf(open);
    await drivers.pool.close(machine);
    if (cluster.allowlist !== undefined) await drivers.endpoint.admit(machine, cluster.allowlist);
  }
}

const machineOf = ({ cluster, provider, fencing }: OpenCluster): Promise<Machine> => provider.get(endpointMachineId(cluster.id), fencing);

/** Starts the pool with a new certificate, or gives the running one a new certificate. */
export const startPool = async (certifier: Certifier, open: OpenCluster): Promise<ClusterPool> => {
  const { drivers, secrets } = certifier.clusters;
  const { cluster } = open;
  const { allowlist: clients = [] } = cluster;
  const machine = await machineOf(open);
  if (clients.length > 0) await drivers.endpoint.admit(machine, withPool(machine, clients));
  const issued = await certifier.issueForPool(cluster);
  const password = await secrets.ensure(poolPasswordReference(cluster.id));
  await drivers.pool.open(machine, { port: POOL_PORT, readWritePort: traitsOf(cluster.engine).endpointPorts.readWrite, password, clients, ...(issued && { identity: issued.identity }) });
  return { port: POOL_PORT, ...(issued && { certificate: issued.certificate }) };
};

/** Adds the address from which the pool connects to the read-write address. Linux connects to every loopback address from 127.0.0.1. */
export const withPool = ({ address }: Machine, clients: readonly string[]): readonly string[] =>
  clients.length === 0 ? clients : [...new Set([...clients, address.startsWith('127.') ? '127.0.0.1' : address])];

/** What the person who asked for a switchover is told. */
export const PAUSE_NOTICES: Readonly<Record<PoolPause, { readonly notice: string } | undefined>> = {
  idle: undefined,
  'timed-out': { notice: `Transactions of pooled clients were still running after ${POOL_DRAIN_SECONDS} s. Those that had not ended when the primary stopped were rolled back.` },
  'not-running': { notice: 'The pool did not answer, so its transactions were not waited for. Start it again: ./holdfast clusters enable-pool.' },
};
