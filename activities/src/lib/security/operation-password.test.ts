import { rotationReference } from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import type { ClusterAccess } from '../cluster/cluster-access.js';
import { ensureOperationPassword } from './operation-password.js';

const context = { clusterId: 'cl-1', operationId: 'rotation' } as StepContext;
const reference = rotationReference(context.clusterId, context.operationId);

it.each([
  ['still runs', { busyWith: { operationId: 'rotation' } }, reference, true],
  ['was undone', {}, 'lock-not-held', false],
  ['was undone, and another runs', { busyWith: { operationId: 'other' } }, 'lock-not-held', false],
  ['has published it', { logins: { application: { reference } } }, 'lock-not-held', true],
  ['was followed by another rotation', { logins: { application: { reference: 'newer', former: { reference } } } }, 'lock-not-held', true],
  ['has lost its cluster', { status: 'deleted', logins: { application: { reference } } }, 'lock-not-held', false],
])('keeps a password only while it is needed, when its operation %s', async (_, cluster, answer, isKept) => {
  const stored = new Set<string>();
  const clusters = {
    secrets: { ensure: async (name: string) => stored.add(name), destroy: async (name: string) => stored.delete(name) },
    ledger: { current: async () => ({ status: 'running', ...cluster }) },
  } as unknown as ClusterAccess;
  expect(await ensureOperationPassword(clusters, context).catch(({ code }: { code: string }) => code)).toBe(answer);
  expect(stored.has(reference)).toBe(isKept);
});
