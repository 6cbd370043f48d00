import {
  bucketFaults, byTopology, changesAddresses, findNode, logsIn, replicasOf, servingPrimaryOf, topologyOf, type ClusterNode, type ClusterShape,
} from '@holdfast/domain';
import { namesThat } from '@holdfast/domain/grammar';
import { findEngine, traitsOf } from '@holdfast/engines/specs';
import { operation, type InputOf, type RunbookGiven, type RunbookSummary, type StepUndo } from '../../lib/operation.js';
import { conflict, invalid, notFound } from '../../lib/plan-operation.js';
import { BUCKET_KEY_FIELDS, requireWholeKey } from '../shared/fields/bucket-fields.js';
import { updateAddresses } from '../shared/cloud-steps.js';
import { peersWarnings } from '../shared/peers-rules.js';
import { finishJoins, rebalance, YIELDING } from '../shared/peers-steps.js';
import { settleUpgrade } from '../shared/copies/upgrade-switch.js';
import { repairStandby } from './repair-cluster.standby.js';
import { resumeDirectWrites } from '../shared/direct-writes.js';

const INPUT = {
  leaveOut: { type: 'texts', option: '--leave-out <node>', description: 'Nodes to leave untouched, by id or name, for example during manual work on them.' },
  withoutSilent: { type: 'flag', description: 'Do not wait for unreachable nodes. Data that exists only on them is lost.' },
  addressesOnly: { type: 'flag', description: 'On AWS: only update the addresses and certificates of instances that were stopped and started.' },
  rebalance: { type: 'flag', description: 'Clusters of peers: also spread the data over the nodes, for example after that step was skipped.' },
  healthCheck: { type: 'flag', description: 'Older SQL clusters: only secure the health check’s login. Connections through the endpoint drop once.' },
  ...BUCKET_KEY_FIELDS,
} as const;

type Input = InputOf<typeof INPUT>;

/** Starts automatically if a cluster cannot recover by itself: see `Remedies` in the worker. */
export const repairCluster = operation({
  name: 'repair-cluster',
  summary: 'Recovers nodes that are down or not replicating, for example after a power cut, crash or failover. Does nothing on a healthy cluster.',
  route: 'POST /v1/clusters/{cluster}/repair',
  permission: 'cluster.repair',
  furtherPermission: ({ bucketKeyId }) => (bucketKeyId === undefined ? undefined : 'backup.configure'),
  command: 'clusters repair <cluster>',
  examples: ['shop', 'shop --plan-only', 'shop --without-silent --wait'],
  confirm: false,
  duringMigration: 'always',
  input: INPUT,
  expand: requireWholeKey,
  refuse: ({ cluster, input: { leaveOut = [], addressesOnly, ...input } }) => {
    const [ofKey] = bucketFaults(findEngine(cluster.engine), input, true);
    if (ofKey !== undefined) return invalid(ofKey);
    if (input.healthCheck === true) {
      const hasOthers = leaveOut.length > 0 || [addressesOnly, input.rebalance, input.withoutSilent].includes(true);
      if (hasOthers) return invalid({ field: 'healthCheck', code: 'contradicting-options', detail: 'healthCheck cannot be combined with other options.' });
      if (!logsIn(traitsOf(cluster.engine).memberChecks?.[cluster.mode])) {
        return invalid({ field: 'healthCheck', code: 'no-check-login', detail: `Cluster ${cluster.name} has no health check that needs a password.` });
      }
      if ((cluster.aside ?? cluster.upgrade) !== undefined) {
        return conflict('two-sets-of-nodes', `Cluster ${cluster.name} has a second set of nodes. First finish its upgrade or restore.`);
      }
    }
    if (input.bucketKeyId !== undefined && addressesOnly === true) {
      return invalid({ field: 'addressesOnly', code: 'contradicting-options', detail: 'A new key needs a whole repair. Leave out addressesOnly.' });
    }
    if (input.rebalance === true && (topologyOf(cluster).dataPlacedBy !== 'servers' || addressesOnly === true || leaveOut.length > 0)) {
      return invalid({ field: 'rebalance', code: 'no-rebalancing', detail: 'Only a repair of all nodes of a cluster of peers can rebalance.' });
    }
    if (addressesOnly === true && !changesAddresses(cluster)) {
      return invalid({ field: 'addressesOnly', code: 'addresses-are-fixed', detail: `Machines of provider ${cluster.provider} keep their addresses.` });
    }
    const unknown = leaveOut.find((node) => findNode(cluster, node) === undefined);
    if (unknown !== undefined) return notFound('unknown-node', `Cluster ${cluster.name} has no node ${unknown}.`);
    return leaveOut.length === 0 || !topologyOf(cluster).startsTogether
      ? undefined
      : invalid({ field: 'leaveOut', code: 'group-is-whole', detail: 'The members of a group are started together: none can be left out.' });
  },
  runbook: (given) => {
    const { cluster, input, step, forwardStep } = given;
    const restricting = { title: 'Apply the allowlist on every reachable machine.', nodes: cluster.nodes, deadline: '5m' } as const;
    if (input.healthCheck === true) return secureHealthCheck(given);
    if (cluster.standby !== undefined && input.addressesOnly !== true) return repairStandby(given, cluster.standby);
    updateAddresses(given);
    if (input.addressesOnly === true && cluster.restricted === true) {
      step('restrict-access', { ...restricting, do: ({ machines }) => machines.enforceAllowlist(), noUndo: 'The former addresses are gone.' });
    }
    // The other steps wait for lost nodes, and would keep a failover waiting.
    if (input.addressesOnly === true) {
      const warnings = ['Servers whose addresses have changed may be restarted, all at once.'];
      const restarts = byTopology(cluster, { 'primary-replica': {}, group: {}, slots: {}, peers: { warnings } });
      return { nodesTouched: cluster.nodes, whenLate: 'undo', dataAtRisk: 'Nothing.', undo: 'There is nothing to undo.', ...restarts };
    }
    // A peer or a shard's node that is passed over keeps its data.
    const passesOver = byTopology(cluster, { 'primary-replica': false, group: false, slots: input.withoutSilent === true, peers: true });
    startServers(given, { noUndo: 'Recovered nodes keep running.' }, passesOver ? 'unless-lost' : undefined);
    resumeDirectWrites(given);
    if (cluster.upgrade?.isUnsettled === true) settleUpgrade(given);
    // Clients of a sharded cluster find its nodes by themselves.
    if (topologyOf(cluster).hasEndpoint)
      forwardStep('open-endpoint', { title: 'Route clients to the active nodes.', deadline: '2m', do: ({ endpoint }) => endpoint.routeEndpoint() });
    if (cluster.restricted === true) {
      forwardStep('restrict-access', { ...restricting, do: ({ machines }) => machines.enforceAllowlist() });
    }
    if (input.rebalance === true) rebalance(given, cluster.nodes);
    return {
      nodesTouched: cluster.nodes,
      dataAtRisk: input.withoutSilent === true && !passesOver
        ? 'Data that exists only on unreachable nodes.'
        : 'Nothing: the repair starts from the newest data, and data that a node discards is preserved on its machine.',
      undo: 'There is nothing to undo.',
      ...(input.rebalance === true && { warnings: peersWarnings(cluster, 'rebalance') }),
    } satisfies RunbookSummary;
  },
});

const secureHealthCheck = ({ cluster, step, forwardStep }: StartGiven): RunbookSummary => {
  step('secure-check', {
    title: 'Make the servers require the health check’s password, and restart the proxy with a check that proves it.',
    nodes: cluster.nodes,
    deadline: '5m',
    do: ({ endpoint }) => endpoint.openEndpoint('secure-check'),
    noUndo: 'Clients are served with either check. Repeat the operation to complete the change.',
  });
  forwardStep('open-endpoint', { title: 'Route clients to the active nodes.', deadline: '2m', do: ({ endpoint }) => endpoint.routeEndpoint() });
  const warnings = cluster.isCheckSecured === true ? [] : ['The proxy restarts, so all connections through the endpoint drop once.'];
  return { nodesTouched: cluster.nodes, whenLate: 'undo', dataAtRisk: 'Nothing.', undo: 'There is nothing to undo.', warnings };
};

/** How its steps are undone, or why they need not be. */
type Undoing = { readonly undo: StepUndo } | { readonly noUndo: string };

type StartGiven = Pick<RunbookGiven<Input>, 'cluster' | 'input' | 'step' | 'forwardStep'>;
type Start = (given: StartGiven, nodes: readonly ClusterNode[], undoing: Undoing, how?: 'unless-lost') => void;

/** Starts the servers that are down, beginning with the newest data. Also used by start-cluster. */
export const startServers = (given: StartGiven, undoing: Undoing, how?: 'unless-lost'): void => {
  const { cluster, input } = given;
  const nodes = cluster.nodes.filter((node) => !isLeftOut(cluster, input, node));
  const start = byTopology<Start>(cluster, { 'primary-replica': startPrimaryAndReplicas, group: startGroup, slots: startShards, peers: startPeers });
  (cluster.standby === undefined ? start : startStandby)(given, nodes, undoing, how);
};

/** Needs no source. The watcher's repair follows it afterwards. */
const startStandby: Start = ({ input, step }, nodes, undoing) => {
  step('start-nodes', {
    title: 'Start every node.',
    nodes,
    deadline: '10m',
    do: ({ engine, each }) => each(nodes, ({ id }) => (input.withoutSilent === true ? engine.startNode(id, 'unless-lost') : engine.startNode(id))),
    ...undoing,
  });
};

const startGroup: Start = ({ cluster, input, step }, nodes, undoing) => {
  step('start-group', {
    title: 'If no member is up, bootstrap the group from the most up-to-date one. Then rejoin the others, and any that another has lost.',
    nodes: cluster.nodes,
    // After the deadline, retries continue and an operator is notified.
    deadline: '15m',
    do: ({ group }) => group.startGroup(nodes.map(({ id }) => id), input.withoutSilent === true),
    ...undoing,
  });
};

const startShards: Start = ({ forwardStep }, nodes, _, how) => {
  forwardStep('start-nodes', {
    title: 'Start every node that is down.',
    nodes,
    deadline: '1h',
    do: ({ engine, each }) => each(nodes.map(({ id }) => id), (id) => (how === undefined ? engine.startNode(id) : engine.startNode(id, how))),
    skippable: true,
  });
};

/** A repair gives up after this long, since the replacement of a node needs the lock. */
const REPAIR_LIMIT_MS = 30 * 60_000;

const startPeers: Start = (given, nodes, undoing, how) => {
  const { cluster, input, step, forwardStep } = given;
  const ids = nodes.map(({ id }) => id);
  const isRepair = cluster.status === 'running';
  const scope = { leaveOut: cluster.nodes.map(({ id }) => id).filter((id) => !ids.includes(id)), ...(isRepair && { limitMs: REPAIR_LIMIT_MS }) };
  step('start-nodes', {
    title: 'Start every server that is down.',
    nodes,
    deadline: '15m',
    do: ({ peers }) => ((how ?? input.withoutSilent) === undefined ? peers.startPeers(ids) : peers.startPeers(ids, 'unless-lost')),
    ...undoing,
  });
  if (input.rebalance === true) finishJoins(given);
  forwardStep('settle', {
    title: 'Undo what an interrupted restart or drain has left, and wait until the members serve.',
    nodes,
    deadline: '2h',
    do: async ({ peers }) => {
      await peers.resumePeers(scope);
      await peers.settlePeers(scope);
    },
    ...(isRepair ? YIELDING : { skippable: 'by-watcher' }),
  });
};

const startPrimaryAndReplicas: Start = ({ cluster, input, step }, nodes, undoing) => {
  const primary = servingPrimaryOf(cluster);
  const replicas = replicasOf(cluster);
  const serving = replicas.filter(({ status }) => status === 'active').map(({ id }) => id);
  const started = nodes.includes(primary)
    ? step('start-primary', {
        title: `Start ${primary.name}, with the newest data that it or a replica has.`,
        nodes: [primary],
        deadline: '10m',
        do: ({ engine }): Promise<{ notice?: string } | undefined> => engine.startPrimaryAgain(primary.id, serving, input.withoutSilent === true),
        ...undoing,
      })
    : undefined;
  const mended = replicas.filter((node) => nodes.includes(node));
  if (mended.length === 0) return;
  step('mend-replicas', {
    title: `Reattach every reachable replica that is not replicating from ${primary.name}.`,
    nodes: mended,
    deadline: '12h',
    do: async ({ engine }) => {
      // There is no primary to follow until a failover.
      if (started?.result?.notice !== undefined) return {};
      // Let a replica that is already streaming confirm commits while the others are rebuilt, which may take hours.
      if (cluster.unconfirmed === true) await engine.confirmByFollowers(primary.id);
      const { leftOut } = await engine.mendReplicas(primary.id, mended.map(({ id }) => id));
      if (cluster.replication === 'sync') await engine.confirmByFollowers(primary.id);
      return leftOut.length === 0 ? {} : { notice: `${namesThat(leftOut, 'is unreachable and was left out. Once its machine is', 'are unreachable and were left out. Once their machines are')} up, repair the cluster.` };
    },
    ...undoing,
    skippable: true,
  });
};

const isLeftOut = (cluster: ClusterShape, { leaveOut = [] }: Input, node: ClusterNode): boolean => leaveOut.some((idOrName) => findNode(cluster, idOrName) === node);
