import { traitsOf } from '@holdfast/domain';
import type { EngineActivities, StepContext } from '@holdfast/workflows/contracts';
import { engineNode, isGone, memberOf, type ClusterAccess } from './lib/cluster-access.js';
import { cancellationSignal } from './lib/poll.js';
import { ConditionNotMet } from './lib/failures.js';

/** The read-only server on the data that a former primary had. */
export class InspectionActivities implements Pick<EngineActivities, 'startInspection' | 'endInspection'> {
  constructor(private readonly clusters: ClusterAccess) {}

  async startInspection(context: StepContext, nodeId: string): Promise<{ notice: string }> {
    const open = await this.clusters.open(context);
    const { cluster, engine } = open;
    const { name, kept } = memberOf(cluster, nodeId);
    const port = traitsOf(cluster.engine).inspectionPort;
    if (kept === undefined || port === undefined || engine.startInspection === undefined) throw new ConditionNotMet('cannot-inspect', `${name} has no kept data on which a server can start.`, name, true);
    if (cluster.withFormerRules?.includes(nodeId) === true) throw new ConditionNotMet('cannot-inspect', `The allowlist could not be enforced on ${name}. Try again when its machine answers.`, name, true);
    const node = await engineNode(open, nodeId);
    const { statements = '' } = await engine.startInspection({ node, kept, port, credentials: await this.clusters.credentials(context), signal: cancellationSignal() });
    return { notice: `The former data of ${name} can be read at ${node.machine.address}:${port}. ${statements}`.trim().concat(` To connect: ./holdfast psql ${cluster.name} --inspection ${name}`) };
  }

  async endInspection(context: StepContext, nodeId: string): Promise<void> {
    const open = await this.clusters.open(context);
    if (!(await isGone(open.provider, nodeId))) await open.engine.endInspection?.(await engineNode(open, nodeId));
  }
}
