import {
  allNodesOf,
  endpointMachineId,
  grantorIdsOf,
  KeysNotReplaced,
  MachineUnreachable,
  type ExistingCluster,
  type Machine,
  type Told,
} from '@holdfast/domain';
import type { KeyActivities, StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { ConditionNotMet } from './lib/calls/failures.js';
import { forAll } from './lib/calls/poll.js';
import type { ClusterAccess, OpenCluster } from './lib/cluster/cluster-access.js';
import { unlessHung } from './lib/failover/hung-calls.js';
import { requireGrants } from './lib/failover/leases.js';
import { unlessSilent } from './lib/failover/silence.js';

/** Replaces the keys of a cluster's machines. */
export class KeyRotation implements KeyActivities {
  constructor(private readonly clusters: ClusterAccess) {}

  async reachMachines(context: StepContext): Promise<void> {
    await claimAll(await this.clusters.open(context));
  }

  async rotateSshKeys(context: StepContext): Promise<Told> {
    const open = await this.clusters.open(context);
    // A cloud takes no fencing token, and a superseded control plane would lock its successor out.
    await claimAll(open);
    try {
      // A failover must not wait. Every stage works, also if the rotation goes on for a while.
      return await Promise.race([open.provider.rotateKeys?.(open.cluster.id), Context.current().cancelled]);
    } catch (error) {
      throw error instanceof KeysNotReplaced ? new ConditionNotMet(error.code, error.message, undefined, error.code !== 'rotation-running') : error;
    }
  }

  async prepareLeaseKeys(context: StepContext): Promise<void> {
    const open = await this.clusters.open(context);
    await onMachines(open, machineIds(open.cluster), async ({ id, leases }) => {
      const key = await leases?.prepareKey();
      // A former grantor would use its secret again if it were chosen for the same primary.
      if (key !== undefined && !grantorIdsOf(open.cluster).includes(id)) await leases?.retireKeys(key);
    });
  }

  async switchLeaseKeys(context: StepContext): Promise<void> {
    const open = await this.clusters.open(context);
    const primaryId = open.cluster.endpoint?.leasedNodeId;
    if (primaryId === undefined) return;
    const granting = await onMachines(open, grantorIdsOf(open.cluster), async ({ id, leases, addresses }) =>
      leases === undefined ? [] : [{ id, key: await leases.grant(primaryId), address: addresses.peers }],
    );
    const [first, second] = granting.flat();
    if (first === undefined) return;
    await onMachines(open, [primaryId], () => requireGrants(open, primaryId, first, second));
    for (const { id, key } of granting.flat()) await onMachines(open, [id], async ({ leases }) => leases?.retireKeys(key));
  }
}

const machineIds = (cluster: ExistingCluster): string[] => [
  ...allNodesOf(cluster).flatMap(({ id, address }) => (address === undefined ? [] : [id])),
  ...(cluster.endpoint?.machineId === endpointMachineId(cluster.id) ? [cluster.endpoint.machineId] : []),
];

const claimAll = (open: OpenCluster): Promise<unknown> => onMachines(open, machineIds(open.cluster), (machine) => machine.assertFencingToken());

/** A machine that is down ends the operation at once: it would keep its keys, and a failover may need the cluster's lock. */
const onMachines = <T>(open: OpenCluster, ids: readonly string[], work: (machine: Machine) => Promise<T>): Promise<T[]> =>
  forAll(ids, async (id) => {
    try {
      return await unlessSilent(open, id, () => unlessHung(open, async () => work(await open.provider.get(id, open.fencing))));
    } catch (error) {
      if (!(error instanceof MachineUnreachable)) throw error;
      const name = allNodesOf(open.cluster).find((node) => node.id === id)?.name ?? 'the endpoint';
      const remedy = 'Repair or remove it, and run clusters rotate-keys again.';
      throw new ConditionNotMet(error.code, `The keys of ${name} cannot be replaced. ${error.message} ${remedy}`, undefined, true);
    }
  });
