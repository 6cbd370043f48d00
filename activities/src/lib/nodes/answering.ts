import type { EngineCredentials, EngineNode, NodeHealth } from '@holdfast/domain';
import { nodesInReach, type OpenCluster } from '../cluster/cluster-access.js';
import { replicated } from '../cluster/engine-drivers.js';

export interface Answering {
  readonly node: EngineNode;
  readonly health: Extract<NodeHealth, { reachable: true }>;
}

export const lookAt = async (
  open: OpenCluster,
  nodeIds: readonly string[],
  credentials: EngineCredentials,
): Promise<{ readonly node: EngineNode; readonly health: NodeHealth }[]> =>
  Promise.all((await nodesInReach(open, nodeIds)).map(async (node) => ({ node, health: await replicated(open).health(node, credentials) })));

export const isAnswering = (seen: { readonly node: EngineNode; readonly health: NodeHealth }): seen is Answering => seen.health.reachable;

export const answeringOf = async (...look: Parameters<typeof lookAt>): Promise<Answering[]> => (await lookAt(...look)).filter(isAnswering);
