import { MachineGone, type ClusterNode } from '@holdfast/domain';
import { ApplicationFailure } from '@temporalio/common';
import { memberOf, type OpenCluster } from '../cluster/cluster-access.js';
import { ConditionNotMet, toApplicationFailure } from '../calls/failures.js';
import { isLost } from '../failover/lost-node.js';
import { cancellationSignal } from '../calls/poll.js';

const NOT_STARTED = ['server-did-not-start', 'wrong-node-state'];
export const STOPS = 'No further node is changed.';

/** Makes the work's failure final if the server does not start or the machine is lost. */
export const unlessDown = async (open: OpenCluster, nodeId: string, work: () => Promise<void>): Promise<void> => {
  try {
    await work();
  } catch (error) {
    const { type, message, details, nonRetryable } = toApplicationFailure(error);
    if ((nonRetryable === true && !(error instanceof MachineGone)) || cancellationSignal().aborted) throw error;
    if (!NOT_STARTED.includes(type ?? '') && !(await isLost(open, nodeId))) throw error;
    throw notBack(open.cluster.name, memberOf(open.cluster, nodeId), message, details?.[0] as object | undefined);
  }
};

/** Makes the work's failure final if the machine is lost. For work that clients or the other nodes wait for. */
export const failIfLost = async <R>(open: OpenCluster, nodeId: string, work: () => Promise<R>): Promise<R> => {
  try {
    return await work();
  } catch (error) {
    if (toApplicationFailure(error).nonRetryable === true || cancellationSignal().aborted || !(await isLost(open, nodeId))) throw error;
    const { name } = memberOf(open.cluster, nodeId);
    const advice = `Bring it back and run ./holdfast clusters repair ${open.cluster.name}, or replace the node.`;
    throw new ConditionNotMet('node-lost', `The machine of ${name} is unreachable. ${advice}`, name, true);
  }
};

export const notBack = (cluster: string, { name }: ClusterNode, why: string, detail?: object): ApplicationFailure => {
  const advice = `Remove the cause and run ./holdfast clusters repair ${cluster}, or replace the node. Then run the operation again.`;
  return ApplicationFailure.nonRetryable(`${name} did not come back. ${why} ${STOPS} ${advice}`, 'node-not-back', { ...detail, node: name });
};
