import { rotationReference } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import type { ClusterAccess } from '../cluster/cluster-access.js';
import { Refused } from '../calls/failures.js';

/**
 * Returns the reference of this operation's password, which the first call generates. Throws Refused if the operation has ended meanwhile:
 * a worker that was paused must neither bring back the secret that an undo has destroyed, nor give it to a server.
 */
export const ensureOperationPassword = async ({ secrets, ledger }: ClusterAccess, context: StepContext): Promise<string> => {
  const reference = rotationReference(context.clusterId, context.operationId);
  await secrets.ensure(reference);
  const cluster = await ledger.current(context);
  const { busyWith, logins = {} } = cluster.status === 'absent' || cluster.status === 'deleted' ? {} : cluster;
  if (busyWith?.operationId === context.operationId) return reference;
  const isInUse = Object.values(logins).some((login) => login.reference === reference || login.former?.reference === reference);
  if (!isInUse) await secrets.destroy(reference);
  throw new Refused({ code: 'lock-not-held', detail: `Operation ${context.operationId} has ended.` });
};
