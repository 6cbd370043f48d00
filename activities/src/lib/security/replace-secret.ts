import type { StepContext } from '@holdfast/workflows/contracts';
import { findSecret, type ClusterAccess } from '../cluster/cluster-access.js';

/**
 * Stores a secret for the operation that holds the cluster's lock. Secrets have no fencing tokens, so it replaces only the value that
 * was there while the lock was held. A worker that was paused therefore cannot bring a former secret back.
 */
export const replaceSecret = async (
  { ledger, secrets }: Pick<ClusterAccess, 'ledger' | 'secrets'>,
  context: StepContext,
  reference: string,
  valueAfter: (present: string | undefined) => string,
): Promise<void> => {
  for (;;) {
    const present = await findSecret(secrets, reference);
    await ledger.held(context);
    if (await secrets.replace(reference, present, valueAfter(present))) return;
  }
};
