import { endpointMachineId, MachineUnreachable } from '@holdfast/domain';
import type { ConversionActivities, StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { memberOf, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { ConditionNotMet } from './lib/calls/failures.js';
import { endSessionsThrough } from './lib/endpoints/lost-proxy.js';

const LOOK_EVERY_MS = 500;

export class ConversionActivitiesOnProviders implements ConversionActivities {
  constructor(private readonly clusters: ClusterAccess) {}

  async awaitFreeAddress(context: StepContext, address: string, nodeId: string): Promise<void> {
    const { cluster, provider, fencing } = await this.clusters.open(context);
    const { name } = memberOf(cluster, nodeId);
    const { movingAddress } = await provider.get(nodeId, fencing);
    if (movingAddress === undefined) throw new ConditionNotMet('address-not-supported', `The machine of ${name} cannot take a second address.`, name, true);
    for (; ; await Context.current().sleep(LOOK_EVERY_MS)) {
      const problem = await movingAddress.check(address);
      if (problem === undefined) return;
      if (problem.code !== 'address-in-use') throw new ConditionNotMet(problem.code, `${name} cannot take the address. ${problem.detail}`, name, true);
    }
  }

  async freeEndpointMachine(context: StepContext, known?: 'lost'): Promise<{ readonly notice?: string }> {
    const { cluster, provider } = await this.clusters.openProvider(context);
    const machineId = endpointMachineId(cluster.id);
    let notice: string | undefined;
    try {
      await provider.destroy(machineId, known === 'lost' ? { isLost: true } : {});
    } catch (error) {
      if (!(error instanceof MachineUnreachable)) throw error;
      await provider.destroy(machineId, { isLost: true });
      notice = `The endpoint's old machine is unreachable and was abandoned. If it comes back, stop holdfast-haproxy there. ${error.message}`;
    }
    if (known === 'lost' && cluster.endpoint?.machineId === machineId) notice ??= await endSessionsThrough(await this.clusters.open(context), cluster.endpoint);
    await this.clusters.ledger.record(context, [{ type: 'EndpointReleased', data: { clusterId: cluster.id, machineId } }]);
    return notice === undefined ? {} : { notice };
  }
}
