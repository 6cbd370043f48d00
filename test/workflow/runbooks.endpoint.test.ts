import type { ClusterEvent } from '@holdfast/domain';
import { CLUSTER_ID } from '../../domain/src/cluster/cluster.test-support.js';
import { idOf, onNodes } from '../../domain/src/cluster/endpoint.test-support.js';
import { describeScenes } from './runbook-suite.js';
import { requestFor, type Scene } from './scenes.js';

const SHAPE = { nodes: 3, provider: 'ssh' } as const;
const certificate = { issuedAt: '2027-01-01T00:00:00.000Z', expiresAt: '2027-04-01T00:00:00.000Z', names: [], onlyEncrypted: true };
const CERTIFIED = [1, 2, 3].map((ordinal): ClusterEvent => ({ type: 'NodeCertified', data: { clusterId: CLUSTER_ID, nodeId: idOf(ordinal), ...certificate } }));

const scene = (name: string, request: Scene['request']): Scene => ({ name, request, brief: false });

describeScenes([
  scene('move-endpoint that keeps the address of its host', requestFor('move-endpoint', SHAPE, { address: '10.0.0.9' }, 2, CERTIFIED)),
  scene('move-endpoint to another node', requestFor('move-endpoint', SHAPE, { to: idOf(3) }, 2, onNodes())),
  scene('move-endpoint to another address', requestFor('move-endpoint', SHAPE, { address: '10.0.0.101' }, 2, [...onNodes(), ...CERTIFIED])),
  scene('reboot-node of the holder', requestFor('reboot-node', SHAPE, {}, 2, onNodes())),
  scene('remove-node of the grantor', requestFor('remove-node', SHAPE, {}, 2, onNodes(1, 2))),
  scene('stop-cluster with a grantor', requestFor('stop-cluster', SHAPE, {}, 2, onNodes())),
]);
