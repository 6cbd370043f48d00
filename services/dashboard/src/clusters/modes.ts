import type { Cluster } from '../api/client.js';
import TRAITS from '../api/traits.generated.json';
import { describeEngine, type PeersMode } from './engines.js';

interface Mode {
  readonly title: string;
  /** Shown where a mode is chosen. */
  readonly description: string;
  readonly isSingleNode: boolean;
  readonly topology: keyof typeof TRAITS.topologies;
}

type TopologyFlag = 'hasOnePrimary' | 'hasShardPrimaries' | 'allTakeWrites' | 'agreesOnCommits' | 'hasEndpoint';

/** What the pages show and offer in a mode. The API decides what is allowed, and `domain/src/cluster/topology.ts` explains the flags. */
export interface ModeTraits extends Omit<Mode, 'topology'>, Readonly<Record<TopologyFlag, boolean>> {
  /** Synchronous replication can be chosen for a new cluster. */
  readonly offersSync: boolean;
  readonly serversPlaceData: boolean;
  /** A new node can take the place of a lost one. */
  readonly replacesLostNodes: boolean;
  /** Only where the servers elect their leaders and move data by themselves. There is then no primary and no endpoint. */
  readonly peers?: PeersMode;
}

/** In the order in which the modes are offered. */
export const MODES: Readonly<Record<Cluster['mode'], Mode>> = {
  single: { title: 'Single node', description: 'For development. Replicas can be added later.', isSingleNode: true, topology: 'primary-replica' },
  'primary-replica': {
    title: 'Primary and replicas',
    description: 'One node takes writes; replicas serve reads and can take over.',
    isSingleNode: false,
    topology: 'primary-replica',
  },
  'multi-primary': { title: 'Multi-primary', description: 'A group whose members agree on each commit.', isSingleNode: false, topology: 'group' },
  sharded: { title: 'Sharded', description: 'The keys are spread over several primaries.', isSingleNode: false, topology: 'slots' },
};

const WORDS_OF_PEERS: Readonly<Partial<Record<Cluster['mode'], Pick<ModeTraits, 'title' | 'description'>>>> = {
  single: { title: 'Single node', description: 'One server, with no copy of its data.' },
  'multi-primary': { title: 'Replicated', description: 'Every node serves clients, and data can have copies on several.' },
  sharded: { title: 'Sharded', description: 'Each node holds a part of the data, with no copy.' },
};

/** The same mode means something else for an engine of peers. */
export const modeOf = ({ engine, mode }: Pick<Cluster, 'engine' | 'mode'>): ModeTraits => {
  const peers = describeEngine(engine)?.peers?.modes[mode];
  const { topology, ...shown }: Mode = { ...MODES[mode], ...(peers && { ...WORDS_OF_PEERS[mode], topology: 'peers' }) };
  const traits = TRAITS.topologies[topology];
  return {
    ...{ ...traits, ...shown, peers },
    offersSync: traits.offersSync && !shown.isSingleNode,
    serversPlaceData: traits.dataPlacedBy === 'servers',
    replacesLostNodes: peers ? peers.keepsCopies && peers.refusals?.replace === undefined : !traits.hasOnePrimary,
  };
};
