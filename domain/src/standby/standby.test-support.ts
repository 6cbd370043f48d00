import type { ClusterEvent } from '../cluster/cluster.events.js';
import { CLUSTER_ID, servingCluster, STANDBY } from '../cluster/cluster.test-support.js';
import type { LinkedStandby, Standby } from './standby.shape.js';

export const AT = '2027-01-02T00:00:00.000Z';
export const WEST: LinkedStandby = { id: 'c-west-1', name: 'west', nodeNames: ['west-1'], addresses: ['10.1.0.1'] };
export const HOLD = { operationId: 'op-switch', until: '2027-01-02T00:01:30.000Z' };

export const event = (type: ClusterEvent['type'], data: object = {}): ClusterEvent => ({ type, data: { clusterId: CLUSTER_ID, ...data } }) as ClusterEvent;

export const LINKED = event('StandbyLinked', { standby: WEST });
export const HELD = event('SiteHeld', HOLD);
export const GIVEN_UP = { ...event('SiteGivenUp', { sourceId: WEST.id, sourceName: WEST.name, switchId: HOLD.operationId }), at: AT };

export const servingStandby = (standby: Partial<Standby> = {}, nodes = 3): ClusterEvent[] => servingCluster({ nodes, standby: { ...STANDBY, ...standby } });
