import { expect, it } from '@jest/globals';
import { NO_BACKUPS, type ExistingCluster } from '@holdfast/domain';
import { S3 } from '../../../../domain/src/backup/backups.test-support.js';
import { existing, servingCluster, STANDBY } from '../../../../domain/src/cluster/cluster.test-support.js';
import { servingStandby } from '../../../../domain/src/standby/standby.test-support.js';
import type { ExistingHistory } from '../clusters/cluster-locator.js';
import { OperationPlanner } from './accept-operation.js';

const [source, standby] = [existing(...servingCluster()), existing(...servingStandby())];
const same = async <Request>(_: unknown, request: Request): Promise<Request> => request;

it.each([true, false])('plans a switch with the backups of its source, if that is found: %s', async (isFound) => {
  const locator = {
    load: async (_: unknown, id: string) => (isFound && id === STANDBY.sourceId ? { cluster: source } : undefined),
    withBackups: async (cluster: ExistingCluster) => ({
      cluster,
      backups: { ...NO_BACKUPS, repositories: cluster === source ? [{ ...S3, isSecond: true }] : [] },
    }),
  };
  const orders = { complete: async (_project: unknown, _cluster: unknown, request: never) => request };
  const planner = new OperationPlanner({} as never, locator as never, same, same, orders, async () => ({ nodes: [] }));
  const named = { clusterId: standby.id, cluster: standby, version: 1 } as ExistingHistory;
  const { plan } = await planner.plan(() => ({ kind: 'switch-site', input: { confirm: 'orders' } }), named, { address: '', project: 'default' }, 'orders');
  expect(plan.warnings.join().includes('no second repository')).toBe(isFound);
});
