import {
  canonicalEndpointChoice,
  followsPrimary,
  grantorIdsOf,
  holderOf,
  POOL_DRAIN_SECONDS,
  topologyOf,
  type ClusterNode,
  type ClusterPool,
  type ClusterShape,
  type EndpointChoice,
  type NodeCertificate,
  type Warning,
} from '@holdfast/domain';
import type { RoutingChange } from '../../contracts/activity-context.js';
import type { ClusterFact, RunbookGiven, StepTools } from '../../lib/operation.js';

type Given = Pick<RunbookGiven, 'cluster' | 'step' | 'forwardStep'>;

/** A rough guess for plans: the new holder starts its proxy, and announces the address. */
export const MOVE_PAUSE_MS = 2_000;

export const isHolder = (cluster: ClusterShape, { id }: ClusterNode): boolean => holderOf(cluster)?.id === id;

/** Whether the address leaves this node in its switchover, and so needs no move of its own. */
export const leavesWithRole = (cluster: ClusterShape, { role }: ClusterNode): boolean => followsPrimary(cluster) && role === 'primary';

/** Whether the node has the address or grants the leases, and another node could take that over. */
export const hasEndpointRole = (cluster: ClusterShape, node: ClusterNode): boolean =>
  (isHolder(cluster, node) || grantorIdsOf(cluster).includes(node.id)) && cluster.nodes.some(({ id, status }) => id !== node.id && status === 'active');

/**
 * Lists the step that takes the address and the granting of leases from a node, if it has either.
 * @param when `forward` past the point of no return
 * @param stays asked when the step runs: whether it has become needless
 */
export const moveEndpointAway = ({ cluster, step, forwardStep }: Given, node: ClusterNode, when?: 'forward', stays?: (tools: StepTools) => boolean): void => {
  if (!hasEndpointRole(cluster, node)) return;
  const holds = isHolder(cluster, node);
  const name = holds ? 'move-endpoint' : 'move-leases';
  const hasLeft = when === 'forward' && leavesWithRole(cluster, node);
  const title = hasLeft
    ? `Make sure that the endpoint has left ${node.name}.`
    : `Move the endpoint from ${node.name} to another node. Connections through it drop once.`;
  const moving = {
    title: holds ? title : `Stop using ${node.name} as the primary's lease grantor. Clients are not affected.`,
    nodes: [node],
    deadline: '3m',
    ...(holds && !hasLeft && ({ writes: 'paused' } as const)),
    do: async (tools: StepTools) =>
      stays?.(tools) === true ? undefined : (holds ? tools.endpoint.moveEndpoint : tools.endpoint.moveLeases)({ awayFrom: [node.id] }),
  } as const;
  if (when === 'forward') forwardStep(name, moving);
  else step(name, { ...moving, undo: FINISH_MOVE });
};

/** A routing that leads no client to a node whose machine is about to go, and does not make it the grantor either. */
export const leaving = ({ endpointOnNodes }: ClusterShape, { id }: ClusterNode): RoutingChange => ({
  without: [id],
  ...(endpointOnNodes !== undefined && { awayFrom: [id] }),
});

/** Moving back would break the connections again. */
export const FINISH_MOVE = {
  title: 'Leave the endpoint where it is now, make sure that it is open there, and restore the leases.',
  do: ({ endpoint }: StepTools) => endpoint.openEndpoint(),
};

/** Adds to a plan's summary what clients notice of `moveEndpointAway`. */
export const withMove = <S extends { readonly writePauseMs?: number; readonly warnings?: readonly Warning[]; readonly movesAddress?: boolean }>(
  cluster: ClusterShape,
  node: ClusterNode,
  summary: S,
): S => {
  if (summary.movesAddress === true || !isHolder(cluster, node) || !hasEndpointRole(cluster, node)) return summary;
  const warning = `${node.name} holds the endpoint, which moves to another node. ${whatClientsDo(cluster)}`;
  return { ...summary, writePauseMs: (summary.writePauseMs ?? 0) + MOVE_PAUSE_MS, warnings: [...(summary.warnings ?? []), warning] };
};

/** What clients see when the endpoint moves from one node to another. */
export const whatClientsDo = (cluster: Pick<ClusterShape, 'endpointOnNodes' | 'pool'>): string => {
  if (cluster.pool === undefined) return howClientsReturn(cluster);
  const running = cluster.endpointOnNodes?.isFromCloud === true ? 'are cut off' : `get ${POOL_DRAIN_SECONDS} s to end`;
  return `${howClientsReturn(cluster)} That includes the pooled address. The new pool is ready first, and running pooled transactions ${running}.`;
};

const howClientsReturn = ({ endpointOnNodes: { address, dnsName } = {} }: Pick<ClusterShape, 'endpointOnNodes'>): string => {
  const broken = 'All connections through it drop once;';
  if (address !== undefined) return `${broken} clients reconnect to ${address}.`;
  return dnsName === undefined
    ? `${broken} only clients that try the addresses of all nodes can reconnect.`
    : `${broken} clients reconnect once they resolve ${dnsName} again.`;
};

/** Whether clients are given the addresses of all nodes, so that their list changes with the nodes. */
export const clientsListNodes = ({ endpointOnNodes }: ClusterShape): boolean =>
  endpointOnNodes !== undefined && endpointOnNodes.address === undefined && endpointOnNodes.dnsName === undefined;

/** The endpoint of a cluster that is restored from `source`: on nodes if the source's is, but never with its address or name unless they are asked for. */
export const endpointLike = (source: ClusterShape, asked: EndpointChoice, provider = source.provider): EndpointChoice => ({
  ...(source.cloud?.endpointMachine && provider === source.provider && (asked.address ?? asked.dnsName ?? asked.addressOn) === undefined && ON_MACHINE),
  ...(source.endpointOnNodes !== undefined && provider === source.provider && { endpoint: 'nodes' }),
  ...(provider === source.provider && asked.endpoint !== 'machine' && addressOnLike(source, asked)),
  ...canonicalEndpointChoice(asked),
});

const ON_MACHINE = { endpoint: 'machine' } as const;

/** A choice is inherited, and a default is worked out anew. Only with an address could that be `primary`. */
const addressOnLike = (source: ClusterShape, { address }: EndpointChoice): EndpointChoice => {
  if (source.endpointOnNodes === undefined || !topologyOf(source).hasOnePrimary) return {};
  const { addressOn = address === undefined ? undefined : 'replica' } = source.endpointOnNodes;
  return addressOn === 'primary' || addressOn === 'replica' ? { addressOn } : {};
};

/** Lists the step that puts new addresses or names of the endpoint into the certificates. Nodes that have none get none. */
export const certifyForEndpoint = ({ cluster, step }: Pick<Given, 'cluster' | 'step'>): void => {
  const nodes = cluster.nodes.filter(({ certificate, status }) => certificate !== undefined && status === 'active');
  if (nodes.length === 0) return;
  step('certify-servers', {
    title: 'Give each server a certificate that covers every address of the endpoint. Existing connections stay open.',
    nodes,
    deadline: '2m',
    do: async ({ engine, endpoint, each, record }) => {
      await record(...certifiedFacts(await each(nodes, async ({ id }) => ({ nodeId: id, certificate: await engine.certifyNode(id, false) }))));
      if (cluster.pool !== undefined) await record(...poolFacts(await endpoint.certifyPool()));
    },
    noUndo: 'Servers keep working with the new certificate.',
  });
};

export interface Certified {
  readonly nodeId: string;
  readonly certificate: NodeCertificate | null | undefined;
}

/** An activity's null reaches a step as undefined. */
export const certifiedFacts = (certified: readonly Certified[]): ClusterFact[] =>
  certified.flatMap(({ nodeId, certificate }) => (certificate ? [{ type: 'NodeCertified' as const, nodeId, ...certificate }] : []));

export const poolFacts = (pool: ClusterPool | null | undefined): ClusterFact[] => (pool ? [{ type: 'PoolOpened', ...pool }] : []);
