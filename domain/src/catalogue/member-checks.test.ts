import type { ClusterEvent } from '../cluster/cluster.events.js';
import { acceptedOperation, CLUSTER_ID, existing, requestedCluster, servingCluster } from '../cluster/cluster.test-support.js';
import { decideRecord } from '../cluster/record.decide.js';
import type { MemberCheck } from '../ports/endpoint.js';
import { CHECK_ACCOUNT as account, hasOpenCheck } from './member-checks.js';

const SQL: MemberCheck = { protocol: 'postgresql', account, database: 'postgres', question: 'SELECT 1', yes: '1' };
const secured: ClusterEvent = { type: 'EndpointCheckSecured', data: { clusterId: CLUSTER_ID } };
const older = [...servingCluster(), acceptedOperation('op', 'repair-cluster')];

it('takes the SQL check of a deployed cluster for open, until it is secured', () => {
  const clusters = [existing(...older), existing(...older, secured), existing(...requestedCluster())];
  expect(clusters.map((cluster) => hasOpenCheck(cluster, SQL))).toEqual([true, false, false]);
  expect([hasOpenCheck(existing(...older), { protocol: 'redis', account }), hasOpenCheck(existing(...older), undefined)]).toEqual([false, false]);
});

it('records that once', () => {
  expect(decideRecord(existing(...older), 'op', secured)).toMatchObject({ events: [secured] });
  expect(decideRecord(existing(...older, secured), 'op', secured)).toMatchObject({ events: [] });
});
