import type { Simulation } from '../simulation.js';
import { offerUpdates } from './replicated.js';
import type { Fields, Move } from './scene.js';

const anyNode = (simulation: Simulation): Fields => {
  const { nodes } = simulation.cluster();
  return { node: nodes[simulation.random.between(0, nodes.length - 1)]?.name };
};

const oneOf =
  (...choices: Fields[]) =>
  ({ random }: Simulation): Fields =>
    random.pick(choices);

const WITHOUT_FIELDS = [
  'enable-pool',
  'disable-pool',
  'repair-cluster',
  'replace-endpoint',
  'renew-certificates',
  'stop-cluster',
  'start-cluster',
  'retire-credentials',
  'rotate-passwords',
  'rotate-ca',
  'retire-ca',
  'fail-over-cluster',
  'rotate-machine-keys',
  'drill-switchover',
  'drill-failover',
];
const ON_A_NODE = ['promote-node', 'remove-node', 'drain-node', 'undrain-node', 'reboot-node', 'inspect-node', 'end-inspection'];

export const COMMON_MOVES: readonly Move[] = [
  ...WITHOUT_FIELDS.map((operation) => ({ operation })),
  ...ON_A_NODE.map((operation) => ({ operation, fields: anyNode })),
  { operation: 'add-node', fields: (simulation) => (simulation.cluster().nodes.length < 5 ? {} : undefined) },
  { operation: 'resync-cluster', fields: (simulation) => simulation.random.pick([{}, { ...anyNode(simulation), copy: true }]) },
  { operation: 'move-endpoint', fields: (simulation) => ({ to: anyNode(simulation)['node'] }) },
  { operation: 'move-endpoint', fields: oneOf({ addressOn: 'primary' }, { addressOn: 'replica' }) },
  { operation: 'set-replication', fields: oneOf({ to: 'sync', preview: true }, { to: 'async', preview: true }) },
  { operation: 'restrict-access', fields: oneOf({ allow: ['192.0.2.0/24'] }, { allow: [] }) },
  { operation: 'configure-cluster', fields: oneOf({ set: { max_connections: '150' }, restart: true }, { unset: ['max_connections'] }) },
  { operation: 'rotate-credentials', fields: oneOf({ graceMs: 0 }, { graceMs: 60_000 }) },
  { operation: 'resize-cluster', fields: oneOf({ plan: 'MEDIUM-2C-4G' }, { plan: 'LARGE-4C-8G', newNodes: true }) },
  { operation: 'reboot-cluster', fields: oneOf({ allowDowntime: true }) },
  { operation: 'update-cluster', fields: offerUpdates },
];
