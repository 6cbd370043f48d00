import { specOf } from '@holdfast/engines/specs';
import { NO_BACKUPS } from '../backup/backups.state.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { existing, servingCluster } from '../cluster/cluster.test-support.js';
import type { DeployClusterInput } from '../cluster/deployment.rules.js';
import { idOf, onThreeServers } from '../control-plane/members.test-support.js';
import type { NodeReading } from '../health/node-reading.js';
import { machinesOf, type Fleet, type PlacedCluster } from './fleet-losses.js';

export const NOW = new Date('2027-01-09T00:00:00Z');

/** Node 1 is the primary and has the address; the others grant its leases. */
export const SOUND: ExistingCluster = {
  ...onThreeServers({ machineId: idOf(1), grantorId: idOf(2), secondGrantorId: idOf(3) }),
  endpointOnNodes: { address: '10.0.0.9', addressOn: 'primary' },
  replication: 'sync',
};

export const deployed = (shape: Partial<DeployClusterInput>): ExistingCluster => existing(...servingCluster({ provider: 'ssh', ...shape }));

/** Changes the nodes with these ordinals. */
export const withNodes = (cluster: ExistingCluster, changes: object, ...ordinals: number[]): ExistingCluster => ({
  ...cluster,
  nodes: cluster.nodes.map((node) => (ordinals.includes(node.ordinal) ? { ...node, ...changes } : node)),
});

/** Since an hour. */
export const faulty = (ordinal: number, condition: NodeReading['condition']): NodeReading => ({
  ...{ nodeId: idOf(ordinal), condition, evidence: '', since: '2027-01-08T23:00:00.000Z' },
  ...(condition === 'unreachable' && { isSilent: true }),
});

/** The machines are on the servers s1, s2 and so on, in these zones. */
export const placed = (cluster: ExistingCluster, more: Partial<PlacedCluster> = {}, zones = ''): PlacedCluster => ({
  ...{ spec: specOf(cluster.engine), cluster, readings: [], backups: NO_BACKUPS, reading: {}, now: NOW },
  places: new Map(machinesOf(cluster).map(({ id }, at) => [id, { server: [`s${at + 1}`], zone: [...zones.slice(at, at + 1)] }])),
  ...more,
});

export const fleetOf = (...clusters: PlacedCluster[]): Fleet => ({ clusters: new Map(clusters.map((each) => [each.cluster.id, each])), members: [] });
