import type { ExistingCluster } from '../cluster/cluster.state.js';
import { hasServed, type NodeReading } from './node-health.js';

/** Only while no node is left out, or the request would stay, and while one accepts writes, or the repair could be in the way of a failover. */
export const isRequestedRepairDue = ({ isRepairRequested, repairAwaitsIds, nodes }: ExistingCluster, readings: readonly NodeReading[]): boolean =>
  isRepairRequested === true &&
  nodes.filter(hasServed).every(({ id }) => readings.some(({ nodeId }) => nodeId === id)) &&
  repairAwaitsIds?.every((id) => readings.some(({ nodeId, condition }) => nodeId === id && ['unreachable', 'unknown'].includes(condition))) !== true &&
  nodes.some(({ id, role }) => role !== 'replica' && readings.some(({ nodeId, condition }) => nodeId === id && condition === 'healthy'));
