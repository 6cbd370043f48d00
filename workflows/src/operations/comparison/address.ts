import { addressPlaceOf, holderOf, withAddressOn } from '@holdfast/domain';
import { moveEndpoint } from '../endpoints/move-endpoint.js';
import { withCluster, wrong, type Aspect, type Step } from './findings.js';

/** A difference is one of the choice, not of the node that has the address now. */
export const addressOn: Aspect = ({ addressOn: place }, { cluster }) => {
  if (place === undefined) return [];
  const { name, endpointOnNodes } = cluster;
  if (endpointOnNodes === undefined) {
    return [wrong('addressOn', 'endpoint-not-on-nodes', `${name} has no endpoint on its nodes. See ./holdfast clusters move-endpoint ${name} --help.`)];
  }
  if (place === addressPlaceOf(cluster)) return [];
  const step: Step = {
    key: `addressOn:${place}`,
    field: 'addressOn',
    summary: place === 'primary' ? 'Let the address follow the primary.' : 'Keep the address on a replica.',
    call: { operation: moveEndpoint, input: { addressOn: place } },
    ...(holderOf(cluster)?.role !== place && cluster.nodes.length > 1 && { downtime: 'The endpoint moves, and all connections through it drop once.' }),
    after: (state) => withCluster(state, { endpointOnNodes: withAddressOn(endpointOnNodes, place) }),
  };
  return [{ step }];
};
