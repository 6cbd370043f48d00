import {
  byTopology, sizeInWords, topologyOf, traitsOfProvider, type ClusterNode, type ClusterShape, type DeployClusterInput, type NodeRole, type RestoreSource,
  type ServerParameters, type StepProblem,
} from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import type { ShardOrder } from '../../contracts/engine-activities.js';
import { nextNodesOf } from '../../lib/node-names.js';
import type { RunbookGiven, StepTools } from '../../lib/operation.js';
import { namesOf } from '../../lib/plan-operation.js';
import { paceOn } from '../../lib/cloud-pace.js';
import { restartReplicas, restartsOf } from './rolling/restart-steps.js';
import { settleOnCloud } from './cloud-steps.js';
import { inheritSteps } from './copies/inheritance.js';

type Place = { readonly role: NodeRole } & Partial<Pick<ClusterNode, 'shard' | 'plan' | 'cloud' | 'priority'>>;

/** A node that an operation makes: its names follow from the cluster, so the plan and the workflow agree on them. */
export const newNodes = (cluster: ClusterShape, places: readonly Place[], plan: string): ClusterNode[] =>
  nextNodesOf(cluster, places.length).map(({ nodeId: id, ...named }, index) => ({
    id,
    ...named,
    role: 'replica' as const,
    ...(cluster.cloud && { cloud: cluster.cloud.machine }),
    ...places[index],
    status: 'reserved' as const,
    plan: places[index]?.plan ?? plan,
    version: cluster.version,
  }));

/** The first steps for new nodes: reserve, provision, install. The undo removes the nodes and, in a deployment, the cluster. */
export const makeNodes = (
  { cluster, step }: Pick<RunbookGiven, 'cluster' | 'step'>,
  nodes: readonly ClusterNode[],
  made: { readonly endpoint: boolean; readonly source?: RestoreSource | undefined } & EarlySteps,
): ClaimedSource | undefined => {
  const { source } = made;
  const endpoint = made.endpoint && cluster.endpointOnNodes === undefined;
  const [{ plan }] = nodes as [ClusterNode];
  const sizes = [...new Set(nodes.map(({ cloud }) => (cloud ? `of size ${cloud.size} in ${cloud.region}` : sizeInWords(plan))))].join(' or ');
  const pace = paceOn(cluster);
  // Accepting a deployment made the cluster, so that has to be undone even when nothing was reserved.
  const makesCluster = cluster.status === 'deploying';
  const { createsAtOnce } = traitsOfProvider(cluster.provider);
  // Elsewhere these steps take minutes, and in a chain one machine's failure would interrupt the work on the others.
  const unlessQuick = createsAtOnce ? {} : { isChained: false };
  step('reserve-nodes', {
    title: `Reserve ${namesOf(nodes).join(', ')}.`,
    nodes,
    deadline: '1m',
    // Any worker can do this, but a chain would wait for the machines' host. A new cluster's host has just answered, so its chain does not wait.
    ...(makesCluster && createsAtOnce ? { chainedSince: 'first-reservation-chained' } : { isChained: false }),
    do: ({ record }) => record(...nodes.map(({ id, status: _, ...node }) => ({ type: 'NodeReserved' as const, nodeId: id, ...node }))),
    undo: {
      title: 'Release the reservations.',
      do: async ({ record, machines }) => {
        await record(...nodes.map(({ id }) => ({ type: 'NodeReleased' as const, nodeId: id })), ...(makesCluster ? [{ type: 'ClusterDiscarded' as const }] : []));
        if (cluster.restricted === true && !makesCluster) await machines.enforceAllowlist();
      },
      ...(makesCluster ? { always: true } : {}),
    },
  });
  made.beforeSource?.();
  const claimed = source && claimSource({ step }, source);
  made.beforeMachines?.();
  step('provision-machines', {
    title: `Create ${nodes.length === 1 ? '1 machine' : `${nodes.length} machines`} ${sizes}${endpoint ? ' and one for the endpoint' : ''}.`,
    nodes,
    deadline: cluster.cloud ? '1h' : '15m',
    ...unlessQuick,
    do: async ({ machines, each }) => {
      await each([...(endpoint ? [undefined] : []), ...nodes], (node) =>
        node === undefined ? machines.provisionEndpoint(...pace) : machines.provisionNode(node.id, ...pace));
      return cluster.restricted === true ? machines.enforceAllowlist() : undefined;
    },
    undo: {
      title: 'Destroy the machines with everything on them.',
      // `doctor` reports any leftover machine once its node is released.
      skippable: true,
      do: ({ machines, each }) => each([...(endpoint ? [undefined] : []), ...nodes], (node) => (node === undefined ? machines.destroyEndpoint() : machines.destroyNode(node.id))),
    },
  });
  if (cluster.cloud !== undefined) settleOnCloud({ cluster, step }, nodes);
  else if (cluster.endpointOnNodes?.address !== undefined) checkAddress({ step }, nodes, cluster.endpointOnNodes.address);
  step('install-engine', {
    title: `Install ${cluster.engine} ${cluster.version}.`,
    nodes,
    deadline: '20m',
    ...unlessQuick,
    do: ({ engine, endpoint: { installEndpoint }, each }) =>
      each([...(endpoint ? [undefined] : []), ...nodes], (node) => (node === undefined ? installEndpoint() : engine.installEngine(node.id))),
    noUndo: GOES_WITH_THE_MACHINE,
  });
  // Servers that place the data are restored once their cluster has formed.
  if (claimed === undefined || topologyOf(cluster).dataPlacedBy === 'servers') return claimed;
  // The other nodes copy their data from these.
  const filled = topologyOf(cluster).hasShardPrimaries ? nodes.filter(({ role }) => role === 'shard-primary') : nodes.slice(0, 1);
  step('restore-data', {
    title: `Restore ${claimed.what}.`,
    nodes: filled,
    deadline: '12h',
    do: async ({ backups, each }) => (await each(filled, ({ id }) => backups.restoreNode(id, claimed.point()))).find((told) => told !== undefined),
    noUndo: GOES_WITH_THE_MACHINE,
  });
  return claimed;
};

/** Each lists further steps. They come after the reservation, whose undo discards a new cluster. */
export interface EarlySteps {
  readonly beforeSource?: () => void;
  readonly beforeMachines?: () => void;
}

export interface ClaimedSource {
  readonly what: string;
  /** Call it only inside a later step. */
  readonly point: () => RestoreSource;
}

const claimSource = ({ step }: Pick<RunbookGiven, 'step'>, source: RestoreSource): ClaimedSource => {
  const captured = source.isPresent && step('capture-source', {
    title: 'Archive the source’s log up to now. If that is not possible, back the source up.',
    deadline: '12h',
    do: ({ backups }) => backups.captureSource(source),
    noUndo: 'A backup of the source expires after its next one.',
  });
  const point = (): RestoreSource => (captured ? { ...source, ...captured.result } : source);
  step('claim-backup', {
    title: `Keep ${captured ? 'the backup' : `backup ${source.backupId}`} from expiring during the restore.`,
    deadline: '1m',
    do: ({ backups }) => backups.claimBackup(point()),
    noUndo: 'The hold ends with the operation.',
  });
  const replay = source.at === undefined ? '' : `, and replay the log up to ${source.at}`;
  return { point, what: captured ? 'the source’s present data' : `backup ${source.backupId} of ${source.backupAt}${replay}` };
};

export const checkAddress = ({ step }: Pick<RunbookGiven, 'step'>, nodes: readonly ClusterNode[], address: string): void => {
  step('check-address', {
    title: `Check that ${namesOf(nodes).join(', ')} can use the address ${address}.`,
    nodes,
    deadline: '5m',
    do: ({ endpoint }) => endpoint.checkAddress(nodes.map(({ id }) => id)),
    noUndo: ONLY_READS,
  });
};

/** The last steps of a removal, once the nodes have no clients. @param whyKept a problem ends the operation before anything is destroyed */
export const destroyNodes = (
  { cluster, forwardStep }: Pick<RunbookGiven, 'cluster' | 'forwardStep'>,
  nodes: readonly ClusterNode[],
  name = 'destroy-machine',
  whyKept?: (tools: StepTools) => StepProblem | undefined,
): void => {
  const names = nodes.map((node) => node.name).join(', ');
  forwardStep(name, {
    title: `Destroy the ${nodes.length === 1 ? 'machine' : 'machines'} of ${names} with ${nodes.length === 1 ? 'its' : 'their'} data.`,
    nodes,
    deadline: '15m',
    do: (tools): Promise<unknown> => {
      const problem = whyKept?.(tools);
      return problem === undefined ? tools.each(nodes, ({ id }) => tools.machines.destroyNode(id)) : Promise.resolve({ failsWith: problem });
    },
    // `doctor` reports any leftover machine once its node is released.
    skippable: 'by-watcher',
  });
  forwardStep('publish', {
    title: `Record that ${names} ${nodes.length === 1 ? 'is' : 'are'} gone.`,
    nodes,
    deadline: '1m',
    do: async ({ record, machines }) => {
      await record(...nodes.map(({ id }) => ({ type: 'NodeRemoved' as const, nodeId: id })));
      return cluster.restricted === true ? machines.enforceAllowlist() : undefined;
    },
  });
};

/** Plan summary shared by all deployment modes. */
export const NEW_CLUSTER = { writes: 'none', dataAtRisk: 'Nothing: the cluster is new.', undo: 'Delete the cluster.' } as const;

export const openEndpoint = ({ step }: Pick<RunbookGiven, 'step'>): void => {
  step('open-endpoint', {
    title: 'Open the read-write and read-only addresses.',
    deadline: '5m',
    do: ({ endpoint }) => endpoint.openEndpoint(),
    undo: { title: 'Close both addresses.', do: ({ endpoint }) => endpoint.closeEndpoint() },
  });
};

export const closeEndpoint = ({ cluster, step }: Pick<RunbookGiven, 'cluster' | 'step'>): void => {
  step('close-endpoint', {
    title: 'Close the read-write and read-only addresses.',
    deadline: '2m',
    do: ({ endpoint }) => endpoint.closeEndpoint(),
    undo: { title: 'Open both addresses again.', do: ({ endpoint }) => endpoint.openEndpoint() },
    // If no node answers, none can take the endpoint over, and the cluster could never be deleted.
    ...(cluster.endpointOnNodes && { skippable: true }),
  });
};

/** Shuts down every server cleanly. The undo starts them again. */
export const stopNodes = (
  { cluster, step }: Pick<RunbookGiven, 'cluster' | 'step'>,
  order: { readonly primaries: 'first' | 'last'; readonly machinesStay?: true },
  ...how: ['fail-if-lost'?]
): void => {
  const { nodes } = cluster;
  const { startsTogether } = topologyOf(cluster);
  // A cluster whose deployment did not finish may have no primary.
  const primaries = nodes.filter(({ role }) => role === 'primary' || role === 'shard-primary');
  const replicas = nodes.filter((node) => !primaries.includes(node));
  step('stop-nodes', {
    title: `Stop ${namesOf(nodes).join(', ')}.`,
    nodes,
    deadline: '10m',
    do: async ({ engine, each }) => {
      if (startsTogether) {
        // One at a time: the last member to stop has all transactions, and bootstraps the group at the next start.
        for (const { id } of nodes) await engine.stopNode(id, ...how);
        return;
      }
      const [first, last] = order.primaries === 'first' ? [primaries, replicas] : [replicas, primaries];
      try {
        await each(first, ({ id }) => engine.stopNode(id, ...how));
      } catch (error) {
        // Stop the rest anyway, so that skipping the step leaves as few servers running as possible. Not needed if the machines are destroyed next.
        if (order.machinesStay === true) await each(last, ({ id }) => engine.stopNode(id));
        throw error;
      }
      await each(last, ({ id }) => engine.stopNode(id, ...how));
    },
    undo: {
      title: 'Start the nodes again.',
      do: async ({ engine, group, peers, each }) => {
        const ids = nodes.map(({ id }) => id);
        const startEach = async (ifFenced: 'unless-fenced' | 'unless-lost'): Promise<void> => {
          // A primary that is lost meanwhile can be replaced only once this operation has ended.
          await each(primaries, ({ id }) => engine.startNode(id, 'unless-lost'));
          await each(replicas, ({ id, status }) => engine.startNode(id, status === 'fenced' ? ifFenced : 'unless-lost'));
        };
        return byTopology<() => Promise<unknown> | undefined>(cluster, {
          'primary-replica': () => startEach('unless-fenced'),
          group: () => group.startGroup(ids),
          slots: () => startEach('unless-lost'),
          peers: () => (cluster.status === 'running' ? peers.startPeers(ids, 'unless-lost') : undefined),
        })();
      },
    },
    // One unreachable node must not block the operation on all the others.
    skippable: true,
  });
};

/** Puts the source's parameters in force on the nodes of a restored cluster, of which the first is the primary. */
export const setParameters = ({ cluster, step }: Pick<RunbookGiven, 'cluster' | 'step'>, nodes: readonly ClusterNode[], parameters: ServerParameters): void => {
  const configured = step('set-parameters', {
    title: 'Apply the source’s parameters.',
    nodes,
    deadline: '5m',
    do: async ({ engine, record, each }) => {
      const found = await each(nodes, ({ id }) => engine.configureNode(id, { parameters }));
      await record({ type: 'ParametersChanged', parameters });
      return { restarts: restartsOf(nodes, found) };
    },
    noUndo: GOES_WITH_THE_MACHINE,
  });
  if (!Object.keys(parameters).some((name) => traitsOf(cluster.engine).parameters.mayNeedRestart(name))) return;
  const [primary, ...replicas] = nodes as [ClusterNode, ...ClusterNode[]];
  step('restart-nodes', {
    title: 'Restart the servers if a parameter needs it.',
    nodes,
    deadline: '30m',
    do: async (tools) => {
      await restartReplicas(tools, primary, replicas);
      if (configured.result.restarts[primary.id]?.restartNeeded.length === 0) return;
      await tools.engine.stopNode(primary.id);
      await tools.engine.startNode(primary.id);
      await restartReplicas(tools, primary, replicas, 'after-primary');
    },
    noUndo: GOES_WITH_THE_MACHINE,
  });
};

/** Point of no return: clients may have written, so the cluster is only ended by delete-cluster. */
export const publishCluster = ({ cluster, input: { source }, step, forwardStep }: RunbookGiven<DeployClusterInput>, nodes: readonly ClusterNode[]): void => {
  // Peers have started with the source's parameters.
  const hasParameters = byTopology(cluster, { 'primary-replica': false, group: false, slots: false, peers: true });
  if (source?.parameters !== undefined && !hasParameters) setParameters({ cluster, step }, nodes, source.parameters);
  if (source !== undefined) inheritSteps({ cluster, step }, source);
  forwardStep('publish', { title: 'Mark the cluster as running.', deadline: '1m', writes: 'possible', do: ({ record }) => record({ type: 'ClusterDeployed' }) });
  if (source?.isUndeletion !== true) return;
  forwardStep('resume-backups', { title: 'Restore its backup repositories and schedules.', deadline: '15m', writes: 'possible', skippable: true, do: ({ backups }) => backups.inheritRepositories(source) });
};

export const GOES_WITH_THE_MACHINE = 'It is destroyed with the machine.';
export const ONLY_READS = 'It only reads.';

/** An even group costs more than the odd one below it, survives no more losses, and may split in two halves. */
export const evenGroupWarnings = (members: number): string[] =>
  members % 2 === 0 ? [`${members} members: after an even split, neither half has a majority or accepts writes. ${members - 1} tolerate as many failures; ${members + 1} tolerate more.`] : [];

/** Groups the nodes into shards, ordered by shard number. */
export const shardsOf = (nodes: readonly ClusterNode[]): ShardOrder[] =>
  [...new Set(nodes.map(({ shard = 0 }) => shard))]
    .sort((one, other) => one - other)
    .map((shard) => {
      const ids = (role: ClusterNode['role']): string[] => nodes.filter((node) => node.shard === shard && node.role === role).map(({ id }) => id);
      return { primaryId: ids('shard-primary')[0] ?? '', replicaIds: ids('shard-replica') };
    });

/** Returns the nodes of new shards, in shard order with each primary first. @param first number of the first new shard */
export const newShards = (cluster: ClusterShape, { first, count, plan }: { readonly first: number; readonly count: number; readonly plan: string }): ClusterNode[] => {
  const perShard = 1 + (cluster.replicasPerShard ?? 0);
  const places = Array.from({ length: count * perShard }, (_, index) => ({
    role: index % perShard === 0 ? ('shard-primary' as const) : ('shard-replica' as const),
    shard: first + Math.floor(index / perShard),
  }));
  return newNodes(cluster, places, plan);
};

/** Slots of a sharded cluster of the Redis family, fixed by its protocol: https://valkey.io/topics/cluster-spec/ */
const SLOT_COUNT = 16_384;

/** Formats a shard's share, as in `4096 of 16384 slots`: the known count, else an even share. */
export const shareOfShard = (shards: number, slots?: number): string => `${slots ?? `about ${Math.floor(SLOT_COUNT / shards)}`} of ${SLOT_COUNT} slots`;

/** The check for a lost member accepts a minority that serves, and cannot tell whether the unreachable members serve too. */
export const SPLIT_GROUP_WARNING =
  'If half of the members or more are unreachable, make sure that they are powered off. They may be serving as a second group, whose writes would be lost.';
