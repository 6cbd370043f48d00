import {
  byTopology, DEFAULT_PROVIDER, shapeOfPeers, allowlistFaults, canonicalEndpointChoice, canonicalLocaleChoice, DEFAULT_PLAN, defaultVersionOf, DEPLOYMENT,
  deploymentFaults, defaultPlanFor, findProvider, isSingleNode, MEMBERS_MIN, SHARDS_MIN, topologyOf, extensionNames, previewFaults, supportWarnings,
  type ClusterNode, type ClusterShape, type DeployClusterInput, type Fault, bucketChoiceOf, internetWarnings, privateAllowlist,
  consentFaults, consentWarnings,
  unmaintainedNoticeOf, type CatalogueEngine, type Warning,
} from '@holdfast/domain';
import { ENGINES, findEngine, specOf } from '@holdfast/engines/specs';
import { BUCKET_FIELDS, bucketWarningsOf, requireWholeKey } from '../shared/fields/bucket-fields.js';
import { CLOUD_FIELDS, cloudChoiceOf } from '../shared/fields/cloud-fields.js';
import { SUPERUSER_CONSENT, SUPERUSER_FIELD } from '../shared/fields/superuser-consent.js';
import { backupWarningsOf, DECLINED, NO_BACKUPS_FIELD } from '../shared/default-backups.js';
import { ENDPOINT_FIELDS, endpointDemand, endpointWarnings } from '../shared/fields/endpoint-choice.js';
import { operation, type InputOf, type RunbookGiven, type RunbookSummary } from '../../lib/operation.js';
import { invalid, namesOf } from '../../lib/plan-operation.js';
import { evenGroupWarnings, GOES_WITH_THE_MACHINE, makeNodes, NEW_CLUSTER, newNodes, newShards, ONLY_READS, openEndpoint, publishCluster, shardsOf } from '../shared/common-steps.js';
import { deployPeers } from '../shared/peers-steps.js';
import { PLACEMENT_FIELDS, placementOf } from '../shared/fields/placement-fields.js';
import { ALLOW_LOCKOUT, enforcementOf } from '../security/restrict-access.js';
import { asDanger, dangerIf } from '../../lib/plan-review.js';

const INPUT = {
  name: { type: 'text', required: true, description: '3 to 63 lower-case letters, digits and hyphens.', example: 'orders' },
  engine: { type: 'text', required: true, description: 'See `./holdfast catalogue engines`.', example: 'postgresql' },
  version: { type: 'text', description: 'Major version. Default: the engine’s default version.', example: '18' },
  mode: { type: 'choice', of: ['single', 'primary-replica', 'multi-primary', 'sharded'], description: 'The topology. Default: chosen by the number of nodes.' },
  nodes: { type: 'number', description: 'Number of nodes, 1 to 16. Default: the minimum for the mode.', example: 3 },
  shards: { type: 'number', description: 'Mode `sharded`: number of shards, 3 or more. Default: derived from the number of nodes.' },
  replicasPerShard: { type: 'number', description: 'Mode `sharded`: replicas per shard. Default: 1.' },
  replication: { type: 'choice', of: ['async', 'sync'], option: '--sync', means: 'sync', description: 'Synchronous replication: commits wait for one replica. Default: `async`.' },
  provider: { type: 'text', description: 'The provider of the machines. Default: `local`.' },
  region: { type: 'text', description: 'Default: the provider’s first region.' },
  plan: { type: 'text', description: `Machine size. Default: ${DEFAULT_PLAN}; on ssh, HOST (each host's own size). See \`./holdfast catalogue plans\`.` },
  ...CLOUD_FIELDS,
  allow: { type: 'networks', option: '--allow <address>', description: 'An IPv4 or IPv6 address, or a range such as 203.0.113.0/24, that may connect. Default: any address.', example: '203.0.113.0/24' },
  allowLockout: ALLOW_LOCKOUT,
  ...ENDPOINT_FIELDS,
  ...PLACEMENT_FIELDS,
  ...BUCKET_FIELDS,
  locale: { type: 'text', description: 'PostgreSQL: C.UTF-8 (the default) sorts by code point; a language such as en-US sorts by its rules.' },
  encoding: { type: 'text', description: 'PostgreSQL: the encoding of new databases, such as LATIN1. Default: UTF8.' },
  extensions: { type: 'texts', option: '--extension <name>', description: 'PostgreSQL: an extension to install, such as postgis.' },
  allowSuperuser: SUPERUSER_FIELD,
  alternativeNames: { type: 'texts', option: '--alternative-name <name>', description: 'An additional hostname or address that clients connect to. It is added to the certificates.', example: 'db.example.com' },
  labels: { type: 'pairs', option: '--cluster-label <name=value>', description: 'A label of the cluster, by which it can be listed, such as env=prod.' },
  supportLevel: { type: 'choice', of: [1, 2, 3], description: 'The preset for how long backups are kept: 7, 14 or 30 days.', option: '--support <level>' },
  noBackups: NO_BACKUPS_FIELD,
  preview: { type: 'flag', description: 'Accept a mode or replication that was not tested on this version of the engine. The plan lists what is untested.' },
} as const;

export const deployCluster = operation<typeof INPUT, DeployClusterInput>({
  name: DEPLOYMENT,
  summary: 'Deploys a new cluster.',
  route: 'POST /v1/clusters',
  permission: 'cluster.create',
  ...SUPERUSER_CONSENT,
  command: 'clusters deploy <name>',
  examples: [
    'shop --engine postgresql --nodes 3',
    'shop --engine postgresql --version 18 --nodes 3 --sync --plan-only',
    'cache --engine valkey --shards 3 --replicas-per-shard 1',
    'shop --engine postgresql --provider ssh --nodes 3 --sync --address 10.0.0.100',
    'shop --engine postgresql --provider ssh --nodes 3 --allow 203.0.113.0/24 --allow 2001:db8::7',
    'shop --engine postgresql --nodes 3 --plan-hash 4f1c… --wait --json',
  ],
  confirm: false,
  input: INPUT,
  expand: requireWholeKey,
  complete: (input) => {
    const provider = input.provider ?? DEFAULT_PROVIDER;
    const engine = findEngine(input.engine);
    return {
      name: input.name,
      engine: input.engine,
      // Unknown names stay as they are: the rules refuse them.
      version: input.version ?? (engine === undefined ? '' : defaultVersionOf(engine)),
      ...shapeOf(input),
      replication: input.replication ?? 'async',
      provider,
      region: input.region ?? findProvider(provider)?.regions[0] ?? '',
      plan: input.plan ?? defaultPlanFor(engine, provider),
      supportLevel: input.supportLevel ?? 1,
      ...(input.noBackups && DECLINED),
      ...(input.preview && { preview: true }),
      ...(input.private === true && { allowlist: privateAllowlist() }),
      ...(input.allow === undefined || input.allow.length === 0 ? {} : { allowlist: input.allow }),
      ...(input.allowLockout === undefined ? {} : { allowLockout: input.allowLockout }),
      ...(input.alternativeNames === undefined ? {} : { alternativeNames: input.alternativeNames }),
      ...(Object.keys({ ...input.labels }).length > 0 && { labels: { ...input.labels } }),
      ...(input.extensions !== undefined && { extensions: extensionNames(engine, input.extensions) }),
      ...(input.allowSuperuser && { allowSuperuser: true }),
      ...canonicalLocaleChoice(input),
      ...canonicalEndpointChoice(input),
      ...placementOf(input),
      ...cloudChoiceOf(input),
      ...bucketChoiceOf(input),
    };
  },
  refuse: ({ input, offer, caller }) => {
    const faults = [...deploymentFaults(ENGINES, input, offer), ...allowlistFaults(input.allowlist ?? [], input, input.private ? undefined : caller)];
    // Asked last: consent would not help a request that is wrong.
    if (faults.length === 0) faults.push(...previewFaults(specOf(input.engine), input), ...consentFaults(specOf(input.engine), input));
    return faults.length === 0 ? undefined : invalid(...(faults as [Fault, ...Fault[]]));
  },
  runbook: (given) => {
    const { cluster } = given;
    const deploy = byTopology(cluster, { 'primary-replica': deployReplicated, group: deployGroup, slots: deployShards, peers: deployPeers });
    const { warnings = [], ...summary } = deploy(given);
    const engine = findEngine(cluster.engine);
    const support = engine === undefined
      ? []
      : [...consentWarnings(engine, given.input).map(asDanger), ...supportOf(engine, given.input), ...bucketWarningsOf(given.input)];
    const enforcement = [...internetWarnings(given.input).map(asDanger), ...(cluster.restricted === true ? enforcementOf(cluster) : [])];
    return { ...summary, warnings: [...support, ...warnings, ...endpointWarnings(cluster), ...enforcement, ...backupWarningsOf(given.input)] };
  },
});

const supportOf = (engine: CatalogueEngine, input: DeployClusterInput): Warning[] =>
  supportWarnings(engine, input).map((sentence) => dangerIf(sentence === unmaintainedNoticeOf(engine, input.version), sentence));

/** Derives the shard count and the node count from each other. Validation rejects inconsistent values. */
const shapeOf = (input: InputOf<typeof INPUT>): Pick<DeployClusterInput, 'mode' | 'nodes' | 'shards' | 'replicasPerShard'> => {
  const { engine, nodes, shards, replicasPerShard } = input;
  const peers = findEngine(engine)?.traits?.peers;
  if (peers !== undefined) return shapeOfPeers(peers, input);
  const mode = input.mode ?? (shards !== undefined ? 'sharded' : (nodes ?? 1) === 1 ? 'single' : 'primary-replica');
  const { hasShardPrimaries, agreesOnCommits } = topologyOf({ engine, mode });
  if (hasShardPrimaries) {
    const replicas = replicasPerShard ?? 1;
    const count = shards ?? (nodes === undefined ? SHARDS_MIN : Math.floor(nodes / (1 + replicas)));
    return { mode, nodes: nodes ?? count * (1 + replicas), shards: count, replicasPerShard: replicas };
  }
  const asked = { ...(shards === undefined ? {} : { shards }), ...(replicasPerShard === undefined ? {} : { replicasPerShard }) };
  return { mode, nodes: nodes ?? (agreesOnCommits ? MEMBERS_MIN : isSingleNode({ mode }) ? 1 : 2), ...asked };
};

/**
 * Creates a cluster: machines, servers, users, replication and the two client addresses. No client uses it before `publish`. A failure
 * or cancellation before then leaves no machine, process, port, file or password, and frees the name.
 */
const deployReplicated = (given: RunbookGiven<DeployClusterInput>): RunbookSummary => {
  const { cluster, input, step } = given;
  const places = Array.from({ length: input.nodes }, (_, index) => ({ role: index === 0 ? ('primary' as const) : ('replica' as const) }));
  const nodes = newNodes(cluster, places, cluster.plan);
  const [primary, ...replicas] = nodes as [ClusterNode, ...ClusterNode[]];
  const replicaIds = replicas.map(({ id }) => id);

  makeNodes(given, nodes, { endpoint: true, source: input.source });
  step('start-primary', {
    title: `Start ${primary.name} as the primary.`,
    nodes: [primary],
    deadline: '5m',
    do: ({ engine }) => engine.startPrimary(primary.id),
    undo: { title: 'Destroy the generated passwords; the server is destroyed with its machine.', do: ({ destroySecrets }) => destroySecrets() },
  });
  joinReplicas(given, nodes);
  openEndpoint(given);
  step('verify', {
    title: 'Check every server’s role and replication state.',
    nodes,
    deadline: '5m',
    do: ({ engine }) => engine.verifyReplication(primary.id, replicaIds),
    noUndo: ONLY_READS,
  });
  publishCluster(given, nodes);
  return {
    ...NEW_CLUSTER,
    nodesTouched: nodes,
    makes: nodes,
    ...endpointDemand(cluster),
    isChained: input.source === undefined,
    warnings: [
      ...(input.nodes === 1 ? ['One node: if it is lost, its data is lost too. Add a node for redundancy.'] : []),
      ...(input.replication === 'sync' && input.nodes === 2 ? ['Synchronous with one replica: while that replica is unreachable, commits wait. Three nodes avoid this.'] : []),
    ],
  };
};

/** Makes the other new nodes replicas of the first, which runs. */
export const joinReplicas = ({ cluster, step }: Pick<RunbookGiven, 'cluster' | 'step'>, nodes: readonly ClusterNode[]): void => {
  const [primary, ...replicas] = nodes as [ClusterNode, ...ClusterNode[]];
  const replicaIds = replicas.map(({ id }) => id);
  if (replicas.length > 0) {
    step('join-replicas', {
      title: `Copy the primary to ${namesOf(replicas).join(', ')} and start replication.`,
      nodes,
      deadline: '1h',
      do: async ({ engine, each }) => {
        await engine.reserveReplicas(primary.id, replicaIds);
        await each(replicaIds, async (id) => {
          await engine.cloneReplica(id, primary.id);
          await engine.startReplica(id, primary.id);
        });
      },
      noUndo: GOES_WITH_THE_MACHINE,
    });
  }
  if (cluster.replication === 'sync') {
    step('set-sync-policy', {
      title: 'Enable synchronous replication: commits wait for one replica.',
      nodes,
      deadline: '2m',
      do: ({ engine }) => engine.applySyncPolicy(nodes.map(({ id }) => id)),
      noUndo: GOES_WITH_THE_MACHINE,
    });
  }
};

/** Makes a new group in which every node takes writes, and its two addresses. The first node begins the group. */
const deployGroup = (given: RunbookGiven<DeployClusterInput>): RunbookSummary => {
  const { cluster, input, step } = given;
  const nodes = newNodes(cluster, Array.from({ length: input.nodes }, () => ({ role: 'member' as const })), cluster.plan);
  const [first, ...others] = nodes as [ClusterNode, ...ClusterNode[]];
  const members = nodes.map(({ id }) => id);

  makeNodes(given, nodes, { endpoint: true, source: input.source });
  step('bootstrap-group', {
    title: `Bootstrap the group on ${first.name}.`,
    nodes: [first],
    deadline: '10m',
    do: ({ group }) => group.bootstrapGroup(first.id, members),
    undo: { title: 'Destroy the generated passwords; the server is destroyed with its machine.', do: ({ destroySecrets }) => destroySecrets() },
  });
  step('join-members', {
    title: `Join ${namesOf(others).join(', ')} to the group one at a time, each with a state transfer.`,
    nodes,
    deadline: '1h',
    // One after the other: a donor serves one joiner, and a group that grows by two at once may split.
    do: async ({ group }) => {
      for (const { id } of others) await group.joinGroup(id, members);
    },
    noUndo: GOES_WITH_THE_MACHINE,
  });
  openEndpoint(given);
  step('verify', {
    title: 'Check that every member accepts writes and sees the others.',
    nodes,
    deadline: '5m',
    do: ({ group }) => group.verifyGroup(members),
    noUndo: ONLY_READS,
  });
  publishCluster(given, nodes);
  return { ...NEW_CLUSTER, nodesTouched: nodes, makes: nodes, ...endpointDemand(cluster), warnings: evenGroupWarnings(nodes.length) };
};

/** Deploys a sharded cluster. It has no endpoint: clients connect to any node and are redirected to the node that has a key. */
const deployShards = (given: RunbookGiven<DeployClusterInput>): RunbookSummary => {
  const { cluster, input, step } = given;
  const nodes = newShards(cluster, { first: 1, count: input.shards ?? 0, plan: cluster.plan });

  makeNodes(given, nodes, { endpoint: false, source: input.source });
  step('start-nodes', {
    title: 'Start every node empty, in cluster mode.',
    nodes,
    deadline: '10m',
    do: ({ shards, each }) => each(nodes, ({ id }) => shards.startEmptyNode(id)),
    undo: { title: 'Destroy the generated passwords; the servers are destroyed with their machines.', do: ({ destroySecrets }) => destroySecrets() },
  });
  step('form-cluster', {
    title: `Connect the nodes, distribute the slots across ${input.shards} shards, and attach the replicas.`,
    nodes,
    deadline: '15m',
    do: ({ shards }) => shards.formCluster(shardsOf(nodes)),
    noUndo: GOES_WITH_THE_MACHINE,
  });
  step('verify', {
    title: 'Check every node’s role, and that all slots are served.',
    nodes,
    deadline: '5m',
    do: ({ shards }) => shards.verifyShards(shardsOf(nodes)),
    noUndo: ONLY_READS,
  });
  publishCluster(given, nodes);
  return { ...NEW_CLUSTER, nodesTouched: nodes, makes: nodes, warnings: warningsOf(cluster) };
};

const warningsOf = ({ replicasPerShard, replication }: ClusterShape): Warning[] => {
  if (replicasPerShard === 0) return [{ danger: 'No replicas: if a node is lost, its shard’s data is lost too.' }];
  return replication === 'sync' && replicasPerShard === 1 ? ['Synchronous with one replica per shard: a shard refuses writes while either node is unreachable. Two replicas avoid this.'] : [];
};
