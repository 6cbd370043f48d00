import type { Cluster } from '../api/client.js';
import { describeEngine, type PeersMode } from './engines.js';

/** What the pages show and offer in a mode. The API decides what is allowed: see `domain/src/cluster/topology.ts`. */
export interface ModeTraits {
  readonly title: string;
  /** Shown where a mode is chosen. */
  readonly description: string;
  readonly isSingleNode: boolean;
  /** One node takes all writes of the cluster. */
  readonly hasOnePrimary: boolean;
  readonly hasShards: boolean;
  /** The members agree on each commit, and serve while a majority of them is there. */
  readonly agreesOnCommits: boolean;
  /** Synchronous replication can be chosen for a new cluster. */
  readonly offersSync: boolean;
  /** A new node can take the place of a lost one. */
  readonly replacesLostNodes: boolean;
  /** Only where the servers elect their leaders and move data by themselves. There is then no primary and no endpoint. */
  readonly peers?: PeersMode;
}

/** In the order in which the modes are offered. */
export const MODES: Readonly<Record<Cluster['mode'], ModeTraits>> = {
  single: {
    title: 'Single node',
    description: 'For development. Replicas can be added later.',
    isSingleNode: true,
    hasOnePrimary: true,
    hasShards: false,
    agreesOnCommits: false,
    offersSync: false,
    replacesLostNodes: false,
  },
  'primary-replica': {
    title: 'Primary and replicas',
    description: 'One node takes writes; replicas serve reads and can take over.',
    isSingleNode: false,
    hasOnePrimary: true,
    hasShards: false,
    agreesOnCommits: false,
    offersSync: true,
    replacesLostNodes: false,
  },
  'multi-primary': {
    title: 'Multi-primary',
    description: 'A group whose members agree on each commit.',
    isSingleNode: false,
    hasOnePrimary: false,
    hasShards: false,
    agreesOnCommits: true,
    offersSync: false,
    replacesLostNodes: true,
  },
  sharded: {
    title: 'Sharded',
    description: 'The keys are spread over several primaries.',
    isSingleNode: false,
    hasOnePrimary: false,
    hasShards: true,
    agreesOnCommits: false,
    offersSync: true,
    replacesLostNodes: true,
  },
};

const WORDS_OF_PEERS: Readonly<Partial<Record<Cluster['mode'], Pick<ModeTraits, 'title' | 'description'>>>> = {
  single: { title: 'Single node', description: 'One server, with no copy of its data.' },
  'multi-primary': { title: 'Replicated', description: 'Every node serves clients, and data can have copies on several.' },
  sharded: { title: 'Sharded', description: 'Each node holds a part of the data, with no copy.' },
};

/** The same mode means something else for an engine of peers. */
export const modeOf = ({ engine, mode }: Pick<Cluster, 'engine' | 'mode'>): ModeTraits => {
  const peers = describeEngine(engine)?.peers?.modes[mode];
  if (peers === undefined) return MODES[mode];
  return {
    ...{ ...MODES[mode], ...WORDS_OF_PEERS[mode], peers },
    ...{ hasOnePrimary: false, hasShards: false, agreesOnCommits: false, offersSync: false },
    replacesLostNodes: peers.keepsCopies && peers.refusals?.replace === undefined,
  };
};
