// Fields that several operations have.
import { isCloud, providerHas } from '../../clouds/providers.js';
import type { FieldDesign, Situation } from './form.js';

const providerOf = ({ input, cluster }: Situation): unknown => input['provider'] ?? cluster.provider;
const isOnHosts = (situation: Situation): boolean => providerHas(providerOf(situation), 'hasHosts');
const choosesEndpoint = (situation: Situation): boolean => !providerHas(providerOf(situation), 'isOnLoopback') && situation.mode.hasEndpoint;
const hasEndpointOnNodes = (situation: Situation): boolean => choosesEndpoint(situation) && situation.input['endpoint'] !== 'machine';

export const isOnCloud = (situation: Situation): boolean => isCloud(providerOf(situation));
export const hasShardPrimaries = ({ mode }: Situation): boolean => mode.hasShardPrimaries;

/** What the nodes beside a primary are called in this mode. */
export const peerOf = ({ mode }: Situation): string => (mode.allTakeWrites ? 'member' : 'replica');

export const SWITCHOVER_LOSS: FieldDesign = {
  label: 'Accept the loss of unreplicated data',
  hint: 'A switchover empties unlogged tables, and can lose replication slots. Without this, it is refused in such a case.',
  when: ({ engine, mode }) => engine.hasUnloggedTables && !mode.isSingleNode,
};

export const WITHOUT_UNREACHABLE: FieldDesign = {
  label: 'Continue without unreachable nodes',
  hint: 'Data that only those nodes have is lost.',
  when: ({ mode }) => !mode.isSingleNode,
};

export const SIZE: FieldDesign = {
  label: 'Node size',
  pick: 'size',
  fallback: ({ cluster }) => (isCloud(cluster.provider) ? 'Automatic' : `${cluster.plan}, like the cluster`),
  when: (situation) => !isOnCloud(situation),
};

const ON_CLOUD = { when: isOnCloud, isMain: true } as const;
const keepsProvider = (situation: Situation): boolean => providerOf(situation) === situation.cluster.provider;

export const ACCOUNT: FieldDesign = { ...ON_CLOUD, label: 'Account', fromCloud: 'account' };
export const PRIVATE: FieldDesign = { when: isOnCloud, label: 'No public database address', hint: 'A copy of a private cluster is always private.' };
export const REGION: FieldDesign = { ...ON_CLOUD, label: 'Region', fromCloud: 'region' };

export const CLOUD_SIZE = {
  size: { ...ON_CLOUD, label: 'Node size', fromCloud: 'size', fallback: (now) => (keepsProvider(now) ? 'Like the cluster' : 'The cheapest suitable size') },
  disk: { ...ON_CLOUD, label: 'Disk size', fromCloud: 'disk', hint: 'For each new node, such as 200GB or 1TB. The plan shows the default.' },
} satisfies Record<string, FieldDesign>;

export const BORROW_SERVERS = {
  label: 'Borrow the replicas’ servers',
  hint: 'Needs no spare server. The plan says for how long the cluster has fewer nodes.',
  when: (situation) => isOnHosts(situation) && !situation.mode.isSingleNode,
  isMain: true,
} satisfies FieldDesign;

export const SINGLE_COPY = {
  label: 'Accept a single copy',
  hint: 'On three borrowed servers, one node serves alone until it is copied. Its loss would lose even synchronous commits.',
  refusals: ['single-copy'],
} satisfies FieldDesign;

export const HOSTS = {
  hosts: { label: 'Hosts', hint: 'One per line, for the new nodes in order, the primary first.', fallback: 'chosen automatically', when: isOnHosts },
  hostLabels: { label: 'Required host labels', hint: 'One name=value per line.', example: 'disk=nvme', when: isOnHosts },
} satisfies Record<string, FieldDesign>;

export const ADDRESS: FieldDesign = {
  label: 'Floating IP address',
  hint: 'An unused address in the hosts’ network. It moves to another node if its node fails.',
  when: (situation) => !isOnCloud(situation),
};
export const ADDRESS_ON = {
  label: 'Keep the address on',
  hint: 'On the primary, losing a replica pauses no write. On a replica, pooled connections survive a switchover.',
  choices: { primary: 'The primary', replica: 'A replica' },
  fallback: 'Automatic',
  when: ({ mode }: Situation): boolean => mode.hasOnePrimary,
} satisfies FieldDesign;
export const DNS_NAME: FieldDesign = { label: 'DNS name', hint: 'The DNS hook keeps it pointed at the node that runs the endpoint.' };

/** Where a cluster that is made from a backup goes. */
export const PLACEMENT = {
  ...HOSTS,
  zones: { label: 'Minimum number of zones', hint: 'The nodes are spread over at least this many zones.', when: isOnHosts },
  endpoint: { label: 'Endpoint location', choices: { nodes: 'On the nodes', machine: 'On a dedicated machine' }, fallback: 'Automatic', when: choosesEndpoint },
  address: { ...ADDRESS, when: (situation) => hasEndpointOnNodes(situation) && !isOnCloud(situation) },
  addressOn: { ...ADDRESS_ON, when: (situation) => hasEndpointOnNodes(situation) && ADDRESS_ON.when(situation) },
  dnsName: { ...DNS_NAME, when: hasEndpointOnNodes },
} satisfies Record<string, FieldDesign>;
