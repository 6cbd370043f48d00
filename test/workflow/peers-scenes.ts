import { node } from '../../domain/src/cluster/cluster.test-support.js';
import { peersShape } from '../../domain/src/cluster/peers.test-support.js';
import { requestFor, type Scene } from './scenes.js';

export const peersRequest = (kind: string, input: object = {}, nodes = 3, more: object = {}): Scene['request'] =>
  requestFor(kind, { ...peersShape('opensearch', nodes), ...more }, input);

const scene = (kind: string, input: object = {}, nodes = 3, more: object = {}): Scene => ({
  name: `${[kind, ...Object.keys({ ...input, ...more })].join(' ')} of ${nodes} peers`,
  request: peersRequest(kind, input, nodes, more),
  brief: false,
});

/** Every runbook that differs for peers. The turns of a rolling change are alike, so most have one node. */
export const PEERS_SCENES: readonly Scene[] = [
  ...['deploy-cluster', 'undelete-cluster', 'add-node', 'undrain-node', 'reboot-node', 'reboot-cluster'].map((kind) => scene(kind)),
  ...['stop-cluster', 'start-cluster', 'repair-cluster', 'delete-cluster'].map((kind) => scene(kind)),
  scene('add-node', { replace: node(1).nodeId }, 3, { allowlist: ['203.0.113.0/24'] }),
  scene('drain-node', {}, 4),
  scene('remove-node', {}, 4),
  scene('remove-node', { lost: true, allowDataLoss: true }, 4),
  scene('repair-cluster', { rebalance: true }),
  scene('configure-cluster', { restart: true }, 1),
  scene('update-cluster', { allowDowntime: true }, 1),
  scene('resize-cluster', { plan: 'LARGE-4C-8G', allowDowntime: true }, 1),
  scene('retune-cluster', {}, 1),
];
