// The part of a switchover that takes the address along, where it follows the primary.
import { followsPrimary, type ClusterNode, type ClusterShape } from '@holdfast/domain';
import type { RunbookGiven } from '../../lib/operation.js';
import { whatClientsDo } from './endpoint-steps.js';

type Given = Pick<RunbookGiven, 'cluster' | 'step' | 'forwardStep'>;

/** A cloud or a DNS cache may take longer than clients can be held, so there the endpoint moves after the pause. */
const movesInPause = ({ endpointOnNodes }: ClusterShape): boolean => endpointOnNodes?.address !== undefined && endpointOnNodes.isFromCloud !== true;

/** Comes right before the old primary is fenced. Clients that reconnect wait for the new one, and so lose their connections only once. */
export const sendAddressAhead = ({ cluster, step }: Given, candidate: ClusterNode): void => {
  if (!followsPrimary(cluster) || !movesInPause(cluster)) return;
  step('move-address', {
    title: `Start the proxy${cluster.pool === undefined ? '' : ' and the pool'} on ${candidate.name}, then move the address there. New connections wait.`,
    nodes: [candidate],
    deadline: '1m',
    writes: 'paused',
    isChained: true,
    do: ({ endpoint }) => endpoint.handAddressOver(candidate.id),
    undo: { title: 'Move the address back to the primary.', do: ({ endpoint }) => endpoint.moveEndpoint({}) },
  });
};

/** The watcher does the same if this is skipped. */
export const settleAddress = ({ cluster, forwardStep }: Given, candidate: ClusterNode): void => {
  if (!followsPrimary(cluster)) return;
  forwardStep('settle-endpoint', {
    ...(movesInPause(cluster) ? { title: 'Close the former endpoint.' } : { title: `Move the endpoint to ${candidate.name}.`, writes: 'paused' }),
    nodes: [candidate],
    deadline: '3m',
    do: ({ endpoint }) => endpoint.moveEndpoint({}),
    skippable: 'by-watcher',
  });
};

export const followingWarning = (cluster: ClusterShape, { name }: ClusterNode): string =>
  `The endpoint follows the primary to ${name} ${movesInPause(cluster) ? 'in the same pause' : 'afterwards'}. ${whatClientsDo(cluster)}`;
