import { holderOf, MachineUnreachable, poolPasswordReference, servingPrimaryOf, type ClusterPool, type PoolMode } from '@holdfast/domain';
import type { PoolActivities, StepContext } from '@holdfast/workflows/contracts';
import type { Certifier } from './lib/security/certifier.js';
import { claimedNode, endpointIdOf, endpointMachine, isGone, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { replicated } from './lib/cluster/engine-drivers.js';
import { onEveryMachine } from './lib/endpoints/holder.js';
import { unlessHung } from './lib/failover/hung-calls.js';
import { isLost, whilePrimaryLives } from './lib/failover/lost-node.js';
import { startPool } from './lib/endpoints/pool.js';
import { ensurePublicCertificate } from './lib/security/public-certificates.js';
import { ConditionNotMet } from './lib/calls/failures.js';

/** Manages the pooled address. Once recorded, the pool is opened and closed with the endpoint. */
export class PoolActivitiesOnDriver implements PoolActivities {
  private readonly clusters: ClusterAccess;

  constructor(private readonly certifier: Certifier) {
    this.clusters = certifier.clusters;
  }

  async installPool(context: StepContext): Promise<void> {
    const open = await this.clusters.open(context);
    const { pool } = this.clusters.drivers;
    if (holderOf(open.cluster) === undefined) return pool.install(await endpointMachine(open));
    // A node that does not answer installs it when it gets the address.
    await onEveryMachine(open, (machine) => pool.install(machine));
  }

  async openPool(context: StepContext, mode?: PoolMode): Promise<ClusterPool & { readonly notice?: string }> {
    const { drivers, secrets } = this.clusters;
    const open = await this.clusters.open(context);
    const { cluster } = open;
    const password = await secrets.ensure(poolPasswordReference(cluster.id));
    const credentials = await this.clusters.credentials(context);
    const { id: primaryId } = servingPrimaryOf(cluster);
    const { pool, notice } = await unlessHung(open, () => startPool(this.certifier, open, { update: true, ...(mode && { mode }) }));
    await whilePrimaryLives(open, primaryId, credentials, async () => {
      await replicated(open).admitPool?.(await claimedNode(open, primaryId), password, credentials);
      await unlessHung(open, async () => drivers.pool.verify(await endpointMachine(open)));
    });
    return { ...pool, ...(notice !== undefined && { notice }) };
  }

  async certifyPool(context: StepContext): Promise<ClusterPool | null> {
    try {
      const open = await this.clusters.open(context);
      return (await unlessHung(open, () => startPool(this.certifier, open))).pool;
    } catch (error) {
      // Waiting would keep the machine from being replaced.
      if (error instanceof MachineUnreachable) return null;
      throw error;
    }
  }

  orderCertificate(context: StepContext, name: string, isForced: boolean): Promise<void> {
    return ensurePublicCertificate(this.certifier, context, name, isForced);
  }

  async showCertificate(context: StepContext, isPublic: boolean): Promise<ClusterPool> {
    const open = await this.clusters.open(context);
    try {
      return (await unlessHung(open, () => startPool(this.certifier, open, { isPublic }))).pool;
    } catch (error) {
      // Waiting would keep the endpoint from moving.
      throw error instanceof MachineUnreachable ? new ConditionNotMet(error.code, error.message, undefined, true) : error;
    }
  }

  async closePool(context: StepContext): Promise<{ notice: string } | undefined> {
    const { drivers } = this.clusters;
    const open = await this.clusters.open(context);
    const { cluster } = open;
    const credentials = await this.clusters.credentials(context);
    const { id: primaryId, name } = servingPrimaryOf(cluster);
    let told: { notice: string } | undefined;
    try {
      await replicated(open).dismissPool?.(await claimedNode(open, primaryId), credentials);
    } catch (error) {
      // Waiting would keep a replica from taking over. The role's password is removed from the machine in any case.
      if (!(await isLost(open, primaryId, credentials))) throw error;
      told = { notice: `The pool's role was not locked, because ${name} is unreachable. To lock it, enable and disable the pool once there is a primary.` };
    }
    if (await isGone(open.provider, endpointIdOf(cluster))) return told;
    const machine = await endpointMachine(open);
    await unlessHung(open, () => drivers.pool.close(machine));
    const { allowlist } = cluster;
    if (allowlist !== undefined) await unlessHung(open, () => drivers.endpoint.admit(machine, allowlist));
    return told;
  }
}
