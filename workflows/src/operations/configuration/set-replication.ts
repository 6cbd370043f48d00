import { capabilitiesOf, choicesNeedingPreview, previewWarnings, topologyOf, workingReplication, type ClusterShape, type Refusal } from '@holdfast/domain';
import { specOf, traitsOf } from '@holdfast/engines/specs';
import { operation, type InputOf, type RunbookGiven, type RunbookSummary } from '../../lib/operation.js';
import { conflict, invalid } from '../../lib/plan-operation.js';
import { ONLY_READS } from '../shared/common-steps.js';
import { refusalOfEngine } from '../shared/peers-rules.js';

const INPUT = {
  to: { type: 'choice', of: ['sync', 'async'], required: true, example: 'sync', description: 'Whether writes need a replica (`sync`) or not (`async`).' },
  preview: { type: 'flag', description: 'Continue even if synchronous replication of this engine version was not tested on a real server.' },
} as const;

type Input = InputOf<typeof INPUT>;

/** A failover trusts the facts. So they say `sync` only after the servers are, and `async` before the servers are. */
export const setReplication = operation({
  name: 'set-replication',
  summary: 'Switches a running cluster between asynchronous and synchronous replication.',
  route: 'POST /v1/clusters/{cluster}/replication',
  permission: 'cluster.set-replication',
  command: 'clusters set-replication <cluster>',
  examples: ['shop --to sync --wait', 'shop --to async --plan-only'],
  confirm: false,
  sets: 'replication',
  duringMigration: 'never',
  input: INPUT,
  refuse: ({ cluster, input }) => {
    const [{ version, mode }, spec] = [cluster, specOf(cluster.engine)];
    if (topologyOf(cluster).copies === 'per-object')
      return refusalOfEngine(cluster, 'replication-not-in-mode', `has no such setting for a whole cluster. ${spec.traits.peers?.safeWrites}`);
    if (topologyOf(cluster).agreesOnCommits) return conflict('replication-not-in-mode', `In mode ${mode} the group itself agrees on each commit.`);
    if (!workingReplication(spec, version).includes(input.to)) {
      return conflict('replication-not-in-engine', `Holdfast has no replication ${input.to} for ${spec.title} ${version}.`);
    }
    return input.to === 'sync' ? refuseSync(cluster, input) : undefined;
  },
  changes: ({ cluster, input }) => [{ name: 'replication', from: cluster.replication, to: input.to }],
  runbook: (given) => ({
    nodesTouched: given.cluster.nodes,
    becomes: { replication: given.input.to },
    ...(given.input.to === 'sync' ? makeSynchronous(given) : makeAsynchronous(given)),
    undo: given.input.to === given.cluster.replication ? 'There is nothing to undo.' : `Run it again with --to ${given.cluster.replication}.`,
  }),
});

/** Of the cluster, or of its smallest shard. */
const fewestReplicas = ({ nodes }: ClusterShape): number => Math.min(...nodes.map(({ shard }) => nodes.filter((node) => node.shard === shard).length - 1));

const refuseSync = (cluster: ClusterShape, { preview }: Input): Refusal | undefined => {
  const [{ name, version }, spec] = [cluster, specOf(cluster.engine)];
  if (fewestReplicas(cluster) === 0) {
    return conflict('sync-needs-replica', `Synchronous replication needs a replica for every primary. First run ./holdfast nodes add ${name}`);
  }
  if (cluster.replicasPerShard === 0) {
    return conflict('sync-needs-replica', `${name} was deployed without replicas, so a new shard would have none and refuse every write.`);
  }
  if (cluster.aside !== undefined) {
    return conflict(
      'restore-not-accepted',
      `${name} has a second set of nodes, which would stay asynchronous. First accept the restore, or finish the upgrade.`,
    );
  }
  const inactive = cluster.nodes.find(({ status }) => status !== 'active');
  if (inactive !== undefined) return conflict('node-not-active', `${inactive.name} is ${inactive.status}. First run ./holdfast clusters repair ${name}`);
  if (preview === true || cluster.replication === 'sync' || !choicesNeedingPreview(spec, version).includes('sync')) return undefined;
  const detail = `Synchronous replication of ${spec.title} ${version} is a preview. To use it anyway, add --preview (in the API: "preview": true).`;
  return invalid({ field: 'preview', code: 'preview-required', detail });
};

type Summary = Omit<RunbookSummary, 'nodesTouched' | 'undo'>;

const makeSynchronous = ({ cluster, step, forwardStep }: RunbookGiven<Input>): Summary => {
  const [{ nodes, version }, spec] = [cluster, specOf(cluster.engine)];
  step('check-nodes', { title: 'Check that every node is healthy.', nodes, deadline: '2m', do: ({ engine }) => engine.expectHealthy(), noUndo: ONLY_READS });
  step('require-replica', {
    title: 'Make writes need a replica, once the replicas have caught up.',
    nodes,
    deadline: '15m',
    do: ({ engine }) => engine.applyReplication('sync'),
    ...(cluster.replication === 'sync'
      ? { noUndo: 'It only reapplies the recorded setting.' }
      : { undo: { title: 'Let writes succeed without a replica again.', do: ({ engine }) => engine.applyReplication('async'), skippable: true } }),
  });
  forwardStep('publish', {
    title: 'Record that the cluster is synchronous: failovers rely on it from now on.',
    deadline: '1m',
    do: ({ record }) => record({ type: 'ReplicationChanged', replication: 'sync' }),
  });
  return {
    whenLate: 'undo',
    dataAtRisk: 'Nothing: no server is restarted.',
    warnings: [
      ...[capabilitiesOf(spec, version).syncPromise ?? []].flat(),
      ...(fewestReplicas(cluster) === 1
        ? [{ danger: 'A primary with one replica completes no writes while that replica is down. A second replica avoids this.' }]
        : []),
      ...previewWarnings(spec, version, ['sync']),
    ],
  };
};

/** It checks no health, since it is also the way out when writes wait for a lost replica. */
const makeAsynchronous = ({ cluster, forwardStep }: RunbookGiven<Input>): Summary => {
  forwardStep('publish', {
    title: 'Record that the cluster is asynchronous: failovers no longer assume that a replica has every write.',
    deadline: '1m',
    do: ({ record }) => record({ type: 'ReplicationChanged', replication: 'async' }),
  });
  forwardStep('release-writes', {
    title: 'Let writes succeed without a replica.',
    nodes: cluster.nodes,
    deadline: '5m',
    do: ({ engine }) => engine.applyReplication('async'),
    skippable: 'by-watcher',
    givesUp: 'operation',
  });
  const warnings = cluster.aside === undefined ? [] : ['The second set of nodes keeps its setting. If the cluster returns to them, run this again.'];
  const loss = traitsOf(cluster.engine).syncCommitSurvivesFailover ? 'the latest acknowledged writes' : 'all writes since a replica was last connected';
  return { dataAtRisk: `Nothing now. Afterwards, a failover can lose ${loss}.`, warnings };
};
