import { expect, it } from '@jest/globals';
import { acceptedOperation, existing, servingCluster } from '../../../../domain/src/cluster/cluster.test-support.js';
import type { OpenCluster } from '../cluster/cluster-access.js';
import { isRecovering } from './cloud-address.js';

it('a move must end without the cloud in a failover, in its drill and in a replacement, but in no planned operation', () => {
  const during = (kind: string): boolean => isRecovering({ cluster: existing(...servingCluster(), acceptedOperation('op', kind)) } as OpenCluster);
  const recovering = ['fail-over-cluster', 'drill-failover', 'replace-endpoint'];
  expect([...recovering, 'move-endpoint', 'drill-switchover'].filter(during)).toEqual(recovering);
});
