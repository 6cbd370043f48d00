import { MachineUnreachable, type NodeCertificate } from '@holdfast/domain';
import type { EngineActivities, StepContext } from '@holdfast/workflows/contracts';
import type { Certifier } from './lib/security/certifier.js';
import { memberOf } from './lib/cluster/cluster-access.js';
import { reconnecting } from './lib/calls/poll.js';

/** Certificates of nodes, signed by the authority of their cluster. */
export class CertificateActivities implements Pick<EngineActivities, 'certifyNode'> {
  constructor(private readonly certifier: Certifier) {}

  async certifyNode(context: StepContext, nodeId: string, refuseClear: boolean): Promise<NodeCertificate | null> {
    const { clusters } = this.certifier;
    const open = await clusters.open(context);
    try {
      const credentials = await clusters.credentials(context);
      return await reconnecting(() => this.certifier.certify(open, nodeId, { refuseClear, credentials }));
    } catch (error) {
      // An unreachable machine must not block renewal on the others. First certificates must reach all nodes, since they verify each other afterwards.
      if (error instanceof MachineUnreachable && memberOf(open.cluster, nodeId).certificate !== undefined) return null;
      throw error;
    }
  }
}
