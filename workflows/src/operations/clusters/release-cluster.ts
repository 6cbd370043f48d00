import {
  byTopology,
  confirmsCommits,
  hasManagedFailover,
  holderOf,
  loginOf,
  OWNER_FOLDER,
  RELEASE_GUIDE,
  SHOWN_LOGINS,
  topologyOf,
  traitsOfProvider,
  type ClusterShape,
  type ReleasedServer,
  type Warning,
} from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { ONLY_READS } from '../shared/common-steps.js';

/**
 * Hands a running cluster to its owner. The owner's passwords and keys are on every node before Holdfast gives up its own. No server restarts.
 * If a server is lost past the point of no return, skip the steps that wait for it: docs/how-to/release-a-cluster.md says what is then left to do.
 */
export const releaseCluster = operation({
  name: 'release-cluster',
  summary: 'Hands a cluster on your own servers over to you. It keeps serving, and Holdfast never touches its servers or backups again.',
  route: 'POST /v1/clusters/{cluster}/release',
  permission: 'cluster.release',
  command: 'clusters release <cluster>',
  examples: ['shop --plan-only', 'shop --confirm shop --wait'],
  confirm: true,
  duringMigration: 'never',
  input: {},
  withBackups: (input, { cluster, backups }) => {
    const why = `The rows that a comparison has set aside would stay in the data. First run ./holdfast rows discard ${cluster.name}`;
    return backups.rows === undefined ? { input } : { refusal: conflict('not-releasable', why) };
  },
  refuse: ({ cluster }) => {
    const why = whyNever(cluster);
    if (why !== undefined) return conflict('no-release-here', why);
    if (cluster.terminationProtection) return conflict('termination-protected', `Cluster ${cluster.name} is protected. Turn off termination protection first.`);
    const unfinished = unfinishedWork(cluster);
    return unfinished === undefined ? undefined : conflict('not-releasable', unfinished);
  },
  runbook: ({ cluster, step, forwardStep }) => {
    const { name, nodes } = cluster;
    const released = serversOf(cluster);
    const machineIds = released.map(({ id }) => id);
    step('check-nodes', { title: 'Check that every node is healthy.', deadline: '5m', do: ({ engine }) => engine.expectHealthy(), noUndo: ONLY_READS });
    step('flush-log', {
      title: 'Archive the log so far, if archiving is on.',
      deadline: '10m',
      do: ({ backups }) => backups.flushLog(),
      noUndo: 'It does not change the cluster.',
    });
    step('leave-files', {
      title: `Write your passwords, keys and list of backups to ${OWNER_FOLDER} on every node.`,
      deadline: '3m',
      do: ({ engine }) => engine.leaveOwnerFiles(),
      undo: { title: 'Remove those files.', do: ({ engine }) => engine.removeOwnerFiles(), skippable: true },
    });
    if (hasManagedFailover(cluster)) {
      step('end-leases', {
        title: 'Let the primary serve without leases.',
        deadline: '1m',
        do: ({ engine }) => engine.endLeases(),
        undo: { title: 'Require leases again.', do: ({ endpoint }) => endpoint.routeEndpoint() },
      });
    }
    step('check-again', {
      title: 'Check the nodes again, since nothing fails over after this step.',
      deadline: '1m',
      do: ({ engine }) => engine.expectHealthy(),
      noUndo: ONLY_READS,
    });

    // Point of no return: Holdfast gives up its keys and passwords.
    forwardStep('forget-backups', { title: 'Forget the backups, which stay where they are.', deadline: '1m', do: ({ engine }) => engine.forgetBackups() });
    if (cluster.pool !== undefined) {
      forwardStep('hand-over-pool', { title: 'Replace the pool’s own password.', deadline: '2m', do: ({ engine }) => engine.handOverPool(), skippable: true });
    }
    forwardStep('hand-over-servers', {
      title: 'Stop archiving, and replace Holdfast’s passwords with yours.',
      nodes,
      deadline: '5m',
      do: ({ engine }) => engine.handOverServers(),
      skippable: true,
    });
    forwardStep('hand-over-hosts', {
      title: 'Remove the lease services, and mark the hosts as released.',
      nodes,
      deadline: '3m',
      do: ({ engine }) => engine.handOverMachines(machineIds),
      skippable: true,
    });
    forwardStep('publish', {
      title: 'Unregister the hosts, destroy Holdfast’s keys and passwords, and record the release.',
      deadline: '2m',
      do: async ({ engine, record }) => {
        await engine.forgetMachines(machineIds);
        await record({ type: 'ClusterDeleted', released });
        return { notice: `${name} is yours. Copy ${OWNER_FOLDER} from a node to a safe place now, and follow ${RELEASE_GUIDE}.` };
      },
    });
    return {
      nodesTouched: nodes,
      whenLate: 'undo',
      dataAtRisk: 'Nothing now. Later writes are in no backup until you set up your own.',
      warnings: warningsOf(cluster),
      undo: 'None. To return to Holdfast, migrate the data into a new cluster.',
    };
  },
});

const whyNever = (cluster: ClusterShape): string | undefined => {
  const { name, provider, engine } = cluster;
  if (!traitsOfProvider(provider).hasHosts) return `Only a cluster on your own servers can be released. Holdfast made the machines of ${name} (${provider}).`;
  const peers = `A cluster of ${engine} cannot be released. Copy its data out with the engine’s own tools.`;
  return byTopology(cluster, { 'primary-replica': undefined, group: undefined, slots: undefined, peers });
};

/** What Holdfast would have finished later. */
const unfinishedWork = (cluster: ClusterShape): string | undefined => {
  const { name, nodes, aside, endpoint, unconfirmed } = cluster;
  if (aside !== undefined) return `A restore in place has set nodes aside. First run ./holdfast backups accept ${name}`;
  if (cluster.borrowing !== undefined) return `A borrowed server has not got its node back yet. Wait for that, or run ./holdfast nodes add ${name}`;
  for (const node of nodes) {
    if (node.status !== 'active' || node.differs !== undefined) return `${node.name} is out of service or differs. Repair, resync or remove it first.`;
    if (node.drained === true) return `${node.name} would stay drained. First run ./holdfast nodes undrain ${node.name}`;
    if (node.inspectionPort !== undefined) return `${node.name} runs an inspection. First run ./holdfast nodes end-inspection ${node.name}`;
  }
  if (unconfirmed === true) return `Synchronous replication is suspended. First run ./holdfast clusters repair ${name}`;
  if (cluster.hasSoleCopy === true) return `No replica has caught up since the primary changed. First run ./holdfast clusters repair ${name}`;
  // Only while commits wait for replicas: otherwise the mark has no effect, and nothing clears it.
  const excluded = confirmsCommits(cluster) ? nodes.find(({ quorum }) => quorum !== undefined) : undefined;
  if (excluded !== undefined) return `${excluded.name} might never acknowledge commits. Bring it back, and wait until Holdfast has admitted it again.`;
  if (endpoint?.isPending === true) return `The endpoint has missed a change. First run ./holdfast clusters replace-endpoint ${name}`;
  if (cluster.nextAuthority !== undefined) return `The CA is being replaced. First run ./holdfast clusters retire-ca ${name}`;
  const login = SHOWN_LOGINS.find((each) => loginOf(cluster, each).formerValidUntil !== undefined);
  return login && `A former password would stay valid. First run ./holdfast credentials retire ${name} --login ${login}`;
};

const serversOf = (cluster: ClusterShape): ReleasedServer[] => {
  const { nodes, endpoint } = cluster;
  const own = endpoint && holderOf(cluster) === undefined ? [{ id: endpoint.machineId, name: `${cluster.name}-endpoint`, address: endpoint.address }] : [];
  return [...nodes.map(({ id, name, address = '' }) => ({ id, name, address })), ...own];
};

const warningsOf = (cluster: ClusterShape): Warning[] => {
  const { nodes, pool, restricted, changeCapture } = cluster;
  const [expiry] = [...nodes, pool].flatMap((each) => each?.certificate?.expiresAt ?? []).sort();
  const { hasEndpoint, startsTogether } = topologyOf(cluster);
  return [
    { danger: `You need root on the servers: afterwards only ${OWNER_FOLDER} has the passwords and the backups’ key. Read ${RELEASE_GUIDE} first.` },
    {
      danger: `There will be no ${hasManagedFailover(cluster) ? 'failover, ' : ''}backup, repair, update or alert. Backups stay, but their object locks run out.`,
    },
    'If Holdfast itself runs on these servers, it stays there with the keys of all clusters. Move it before you give anybody root.',
    expiry !== undefined && { danger: `Renew the certificates before ${expiry.slice(0, 10)}, or clients and replicas can no longer connect.` },
    pool?.publicCertificate !== undefined && `Renew the pool’s public certificate yourself before ${pool.publicCertificate.expiresAt.slice(0, 10)}.`,
    'The CA and the clients’ passwords stay, and are in earlier backups of Holdfast itself. The guide says how to replace them.',
    hasEndpoint && `The endpoint stays on ${holderOf(cluster)?.name ?? 'its host'}, and no longer moves.`,
    startsTogether && 'If all members are ever down at once, you must bootstrap the group by hand.',
    restricted === true && 'The allowlist stays, and from now on also applies to the computers that run Holdfast.',
    changeCapture !== undefined && 'Change data capture stays on, and nothing watches its consumers.',
  ].filter((warning) => warning !== false);
};
