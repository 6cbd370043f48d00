import type { PlacementRequest, PlacementRules } from '@holdfast/domain';

/** The fields of every operation that makes nodes. */
export const HOST_FIELDS = {
  hosts: {
    type: 'texts',
    option: '--host <host>',
    description: 'Provider ssh: the host of each new node, starting with the primary, then the endpoint’s host. Holdfast chooses the rest.',
  },
  hostLabels: {
    type: 'pairs',
    option: '--label <name=value>',
    description: 'Provider ssh: a label that the hosts must have. Default: those that the cluster asks of its hosts.',
  },
} as const;

/** The fields of an operation that makes a cluster. */
export const PLACEMENT_FIELDS = {
  ...HOST_FIELDS,
  hostLabels: { ...HOST_FIELDS.hostLabels, description: 'Provider ssh: a label that the hosts must have, including those of nodes added later.' },
  zones: { type: 'number', description: 'Provider ssh: the minimum number of zones that the nodes must span, even after later changes.' },
} as const;

/** The placement fields that a request has. Empty ones count as absent. */
export const placementOf = ({ hosts = [], hostLabels = {}, zones }: PlacementRequest): PlacementRequest => ({
  ...(hosts.length > 0 && { hosts }),
  ...(Object.keys(hostLabels).length > 0 && { hostLabels }),
  ...(zones !== undefined && { zones }),
});

/** What a restored cluster of so many nodes takes from its source. */
export const inheritedPlacement = ({ hostLabels, zones }: PlacementRules, nodes: number): PlacementRules => ({
  ...(hostLabels && { hostLabels }),
  ...(zones !== undefined && { zones: Math.min(zones, nodes) }),
});
