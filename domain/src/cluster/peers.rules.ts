// What a cluster of peers may look like, by its engine's trait. See docs/explanation/peers.md.
import type { CatalogueEngine, ClusterMode } from '../catalogue/engine-traits.js';
import type { PeersMode, PeersTrait } from '../catalogue/peers-trait.js';
import { DEFAULT_PLAN, defaultPlanOf, findPlan, PLANS } from '../catalogue/providers.js';
import { bytesInWords } from '../catalogue/tuning-spec.js';
import type { CloudChoice } from '../cloud/cloud-machine.js';
import type { Fault } from '../kernel/decision.js';
import { hasShardOnEachNode, isSingleNode, type EngineAndMode } from './topology.js';

interface Shape {
  readonly mode: ClusterMode;
  readonly nodes: number;
  readonly shards?: number;
  readonly replicasPerShard?: number;
}

const peersTraitOf = (engine: CatalogueEngine | undefined): PeersTrait | undefined => engine?.traits?.peers;

/** Undefined unless the engine's servers are peers and have this mode. */
export const peersModeOf = (engine: CatalogueEngine | undefined, mode: ClusterMode): PeersMode | undefined => peersTraitOf(engine)?.modes[mode];

/** Two voters have no majority without either. */
export const fewestPeers = (rules: PeersMode | undefined): number => (rules?.hasVoters === true && rules.nodesMin === 2 ? 3 : (rules?.nodesMin ?? 1));

/** Fills in the mode and the node count. Keeps `shards` and `replicasPerShard` only if they are wrong, so that `peersFaults` refuses them. */
export const shapeOfPeers = ({ modes }: PeersTrait, asked: Partial<Shape> & Pick<EngineAndMode, 'engine'>): Shape => {
  const { engine, shards, replicasPerShard } = asked;
  const several = (Object.keys(modes) as ClusterMode[]).find((mode) => !isSingleNode({ mode })) ?? 'single';
  const mode = asked.mode ?? (shards !== undefined ? 'sharded' : (asked.nodes ?? 1) === 1 ? 'single' : several);
  const nodes = asked.nodes ?? shards ?? fewestPeers(modes[mode]);
  const fits = hasShardOnEachNode({ engine, mode }) && (shards ?? nodes) === nodes && (replicasPerShard ?? 0) === 0;
  return { mode, nodes, ...(!fits && shards !== undefined && { shards }), ...(!fits && replicasPerShard !== undefined && { replicasPerShard }) };
};

/** The provider's default, or the smallest plan with enough memory for the engine. */
export const defaultPlanFor = (engine: CatalogueEngine | undefined, provider: string): string =>
  defaultPlanOf(provider) === DEFAULT_PLAN ? (leastPlanFor(engine) ?? DEFAULT_PLAN) : defaultPlanOf(provider);

/** The smallest plan with enough memory. Undefined for an engine that states no minimum. */
export const leastPlanFor = (engine: CatalogueEngine | undefined): string | undefined =>
  PLANS.find(({ memoryBytes }) => peersTraitOf(engine)?.memoryBytesMin !== undefined && whyBelowLeastMemory(engine, memoryBytes) === undefined)?.id;

/** A host reports less memory than it was sold with, since the kernel keeps some. */
const REPORTED_SHARE_MIN = 0.85;

export const whyBelowLeastMemory = (engine: CatalogueEngine | undefined, memoryBytes: number): string | undefined => {
  const least = peersTraitOf(engine)?.memoryBytesMin ?? 0;
  if (engine === undefined || memoryBytes >= least * REPORTED_SHARE_MIN) return undefined;
  return `A node of ${engine.title} needs at least ${bytesInWords(least)} of memory, not ${bytesInWords(memoryBytes)}.`;
};

/** For new nodes. Hosts are checked when they are chosen: see `whyTooSmallToJoin`. */
export const memoryFaults = (engine: CatalogueEngine | undefined, { plan = '', cloudOrder }: CloudChoice & { readonly plan?: string }): Fault[] => {
  const why = whyBelowLeastMemory(engine, (cloudOrder?.machine ?? findPlan(plan))?.memoryBytes ?? Infinity);
  return why === undefined ? [] : [{ field: 'plan', code: 'size-too-small', detail: `${why} Choose a larger size: see ./holdfast catalogue plans.` }];
};

/** Checks the node count and the shards. A mode that the engine lacks is refused elsewhere. */
export const peersFaults = (engine: CatalogueEngine | undefined, input: Shape & EngineAndMode): Fault[] => {
  const { mode, nodes } = input;
  const rules = peersModeOf(engine, mode);
  if (engine === undefined || rules === undefined) return [];
  const fault = (code: string, detail: string, field = 'nodes'): Fault[] => [{ field, code, detail: `${engine.title} in mode ${mode} ${detail}` }];
  const field = (['replicasPerShard', 'shards'] as const).find((name) => input[name] !== undefined);
  if (field !== undefined) {
    if (!hasShardOnEachNode(input)) return fault('shards-not-in-mode', 'has no shards that Holdfast places. Give only the number of nodes.', field);
    return fault('invalid-node-count', `has one node for each of its ${input.shards ?? nodes} shards, and no replicas.`, field);
  }
  if (isSingleNode(input))
    return nodes === 1 ? [] : fault('invalid-node-count', `has exactly 1 node, not ${nodes}. For its modes, see ./holdfast catalogue engines.`);
  if (rules.hasVoters && nodes === 2) return fault('too-few-members', 'cannot have 2 nodes: a majority must vote, so the loss of one may stop both. Choose 3.');
  return nodes < rules.nodesMin ? fault('too-few-members', `has at least ${rules.nodesMin} nodes, not ${nodes}.`) : [];
};
