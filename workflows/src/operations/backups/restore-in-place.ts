import {
  chooseRestoreSource, eraOf, drillBasis, exchangeNodes, parameterRefusal, replicasOf, timeOf, topologyOf, type CloudChoice, type ClusterNode, type ClusterShape,
  inheritedPriority, transferWarnings,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { NOBODY } from '../../contracts/activity-context.js';
import type { DataOrigin } from '../../contracts/backup-activities.js';
import { operation, type RunbookGiven, type RunbookSummary, type StepTools } from '../../lib/operation.js';
import { conflict, namesOf } from '../../lib/plan-operation.js';
import { SIZE_FIELDS } from '../shared/fields/cloud-fields.js';
import { GOES_WITH_THE_MACHINE, makeNodes, newNodes, ONLY_READS } from '../shared/common-steps.js';
import { joinReplicas } from '../clusters/deploy-cluster.js';
import {
  BORROW_FIELDS, borrowServers, freeSurplus, hideCopy, keptAfterSwap, lendersOf, refuseBorrowing, stopSurplus, withLenders, withoutLenders, withSurplus,
  wayBackOption, type BorrowChoice,
} from '../shared/copies/borrowing.js';
import { stopDirectWrites } from '../shared/direct-writes.js';
import { MOVE_PAUSE_MS } from '../shared/endpoint-steps.js';
import { HOST_FIELDS } from '../shared/fields/placement-fields.js';
import { RESTORE_POINT } from './restore-backup.js';
import { refuseWhileInspected } from '../clusters/stop-cluster.js';
import { withDangers } from '../../lib/plan-review.js';

const INPUT = { ...RESTORE_POINT, ...BORROW_FIELDS, ...HOST_FIELDS, ...SIZE_FIELDS } as const;

/** `version` is the backup's, if the cluster has another by now. */
type Input = CloudChoice & BorrowChoice & {
  readonly backup: string; readonly backupAt: string; readonly at?: string; readonly version?: string; readonly warnings?: readonly string[];
  readonly dangers?: readonly string[];
  readonly fromSecond?: true;
};

/**
 * Builds a second set of nodes from a backup while the first serves, and swaps the two. Whatever fails before `swap-nodes` removes the new set and leaves the
 * data as it was. The replaced nodes stay, stopped, for revert-restore and until accept-restore. See decision 0079.
 */
export const restoreInPlace = operation<typeof INPUT, Input>({
  name: 'restore-in-place',
  summary: 'Replaces a cluster’s data with a backup or a point in time. The previous data is preserved until you accept the restore.',
  route: 'POST /v1/clusters/{cluster}/restore-in-place',
  permission: 'restore.replace',
  command: 'backups in-place <cluster>',
  examples: ['shop --at 2026-11-21T12:00:01Z --plan-only', 'shop --backup b-6f2b8f8e7a11 --confirm shop --wait'],
  confirm: true,
  duringMigration: 'never',
  input: INPUT,
  makesNodes: true,
  withBackups: ({ at: asked, ...input }, subject) => {
    const point = chooseRestoreSource(specOf(subject.cluster.engine), subject, { ...input, ...(asked !== undefined && { at: asked }) });
    if ('refusal' in point) return point;
    const [{ cluster }, { version }] = [subject, point.backup.shape];
    const completed = { ...input, ...point, backup: point.backup.id, backupAt: timeOf(point.backup), ...(version !== cluster.version && { version }) };
    const warnings = [...point.warnings, ...transferWarnings(specOf(cluster.engine), 'restoreInPlace', cluster, point.backup)];
    return { input: { ...completed, warnings }, refusal: parameterRefusal(specOf(cluster.engine), cluster, version) };
  },
  refuse: ({ cluster, input }) => {
    const { name, mode, aside } = cluster;
    if (!topologyOf(cluster).hasEndpoint)
      return conflict(
        'no-endpoint',
        `Clients of the ${mode} cluster ${name} connect to its nodes, so its addresses cannot be kept. Restore it as a new cluster, with --name.`,
      );
    if (aside === undefined) return refuseWhileInspected(cluster) ?? refuseBorrowing(cluster, input);
    const advice =
      `./holdfast backups accept ${name} destroys the data that is set aside; to keep that data instead, first run ./holdfast backups revert ${name}.`;
    return conflict('restore-not-accepted', `Cluster ${name} has a restore in place that is not accepted. ${advice}`);
  },
  changes: ({ cluster: { version }, input }) => [{ name: 'version', from: version, to: input.version ?? version }],
  runbook: (given) => {
    const { cluster, input: { backup: backupId, backupAt, at, fromSecond, cloudOrder, version = cluster.version }, step, forwardStep } = given;
    const lenders = lendersOf(cluster, given.input);
    const nodes = nodesOfCopy({ ...cluster, version }, lenders, cloudOrder);
    const both = { ...withoutLenders(cluster, lenders), aside: { nodes, mode: cluster.mode, version } };
    const aside = onNodesAside({ step, forwardStep, cluster: both });

    const source = { clusterId: cluster.id, backupId, backupAt, ...(at !== undefined && { at }), ...(fromSecond && { fromSecond }) };
    makeNodes(aside, nodes, { endpoint: false, source, beforeMachines: () => borrowServers(given, lenders) });
    if (lenders.length > 0) hideCopy(aside);
    startCopy(aside);
    adoptSettings(aside);
    const summary = swapNodes({ step, forwardStep, cluster: exchangeNodes(aside.cluster) }, source);
    const keeping = namesOf(writersFirst({ ...both, nodes: keptAfterSwap(both) })).join(', ');
    return withLenders(cluster, lenders, `./holdfast backups accept ${cluster.name}`, {
      ...summary,
      nodesTouched: nodes,
      makes: nodes,
      setsAside: cluster.nodes,
      warnings: [...summary.warnings, ...drillBasis(cluster, 'restore'),
        ...withDangers(given.input.warnings ?? transferWarnings(specOf(cluster.engine), 'restoreInPlace', cluster), given.input.dangers),
        topologyOf(cluster).startsTogether
          ? 'While the copy is built, a group that goes down is not repaired until you cancel the restore.'
          : 'While the copy is built, a lost primary cancels the restore, and a lost replica is not repaired.'],
      dataAtRisk:
        `Clients lose everything that was written after ${at ?? backupAt}, also during this restore. It stays on ${keeping} until the restore is accepted.`,
    });
  },
});

type Given = Pick<RunbookGiven, 'cluster' | 'step' | 'forwardStep'>;

/** Lets steps that were written for a cluster's nodes act on its nodes aside. */
export const onNodesAside = ({ cluster, step, forwardStep }: Given): Given => {
  const turned = <R>(work: (tools: StepTools) => R) => (tools: StepTools): R => work({ ...tools, ...tools.aside });
  return {
    cluster: exchangeNodes(cluster),
    step: (name, listed) => step(name, listed.undo ? { ...listed, do: turned(listed.do), undo: { ...listed.undo, do: turned(listed.undo.do) } } : { ...listed, do: turned(listed.do) }),
    forwardStep: (name, listed) => forwardStep(name, { ...listed, do: turned(listed.do) }),
  };
};

const writersFirst = (cluster: ClusterShape): ClusterNode[] => [...cluster.nodes.filter(({ role }) => role !== 'replica'), ...replicasOf(cluster)];

/** A new node for each of the cluster's, or else for each lender, whose size and priority it takes. The first gets the data. */
export const nodesOfCopy = (cluster: ClusterShape, lenders: readonly ClusterNode[], cloudOrder: CloudChoice['cloudOrder']): ClusterNode[] => {
  const places = writersFirst(cluster).slice(0, lenders.length > 0 ? lenders.length : undefined).map((node, at) => {
    const model = lenders[at] ?? node;
    const cloud = node.cloud && (cloudOrder?.successors?.[node.id] ?? node.cloud);
    return { role: node.role, plan: model.plan, ...(cloud && { cloud }), ...inheritedPriority(model) };
  });
  return newNodes(cluster, places, cluster.plan);
};

/** One after the other: replicas get all that their primary has, and so does the last member of a group. */
export const stopServers = async ({ engine }: Pick<StepTools, 'engine'>, cluster: ClusterShape): Promise<void> => {
  for (const { id } of writersFirst(cluster)) await engine.stopNode(id, 'unless-lost');
};

/** Starts the node that has the restored data, and lets the others copy it. */
const startCopy = (given: Given): void => {
  const { cluster, step } = given;
  const { nodes, parameters } = cluster;
  const ids = nodes.map(({ id }) => id);
  const [firstId = '', ...otherIds] = ids;
  const isGroup = topologyOf(cluster).startsTogether;
  step('start-copy', {
    title: isGroup ? 'Bootstrap a new group on the restored data, and join the other members.' : 'Start a primary on the restored data. It gets no clients yet.',
    nodes,
    deadline: '1h',
    do: async ({ engine, group }) => {
      if (!isGroup) return engine.startPrimary(firstId);
      const told = await group.bootstrapGroup(firstId, ids);
      for (const id of otherIds) await group.joinGroup(id, ids);
      return told;
    },
    noUndo: GOES_WITH_THE_MACHINE,
  });
  if (!isGroup) joinReplicas(given, nodes);
  if (parameters !== undefined) {
    const configured = step('set-parameters', {
      title: 'Apply the cluster’s parameters.',
      nodes,
      deadline: '5m',
      do: async ({ engine, each }) => ({ needsRestart: (await each(ids, (id) => engine.configureNode(id, { parameters }))).some(({ restartNeeded }) => restartNeeded.length > 0) }),
      noUndo: GOES_WITH_THE_MACHINE,
    });
    step('restart-copy', {
      title: 'Restart the new nodes if a parameter needs it.',
      nodes,
      deadline: '30m',
      do: async ({ engine, group }) => {
        if (!configured.result.needsRestart) return;
        await stopServers({ engine }, cluster);
        if (isGroup) await group.startGroup(ids);
        else for (const id of ids) await engine.startNode(id);
      },
      noUndo: GOES_WITH_THE_MACHINE,
    });
  }
  step('verify', {
    title: 'Check every new server’s role and replication state.',
    nodes,
    deadline: '5m',
    do: ({ engine, group }) => (isGroup ? group.verifyGroup(ids) : engine.verifyReplication(firstId, otherIds)),
    noUndo: ONLY_READS,
  });
};

export const adoptSettings = ({ step }: Given): void => {
  step('adopt-settings', { title: 'Apply the cluster’s current passwords and parameters to these servers.', deadline: '5m', do: ({ backups }) => backups.adoptSettings(), noUndo: 'They have no clients.' });
};

const SWAP_PAUSE_MS = 2_000;

const whereClientsGo = ({ name, endpointOnNodes }: ClusterShape): string => {
  if (endpointOnNodes === undefined || endpointOnNodes.address !== undefined) return 'Clients reconnect to the same addresses';
  if (endpointOnNodes.dnsName !== undefined) return `Clients reconnect once they resolve ${endpointOnNodes.dnsName} again`;
  return `There is no floating address, so clients need the addresses of the other nodes (./holdfast clusters connect ${name})`;
};

/** Leads clients to the nodes aside, which must be running, and stops the others. It needs nothing of the nodes that it replaces: they may be broken. */
export const swapNodes = (
  { cluster, step, forwardStep }: Given,
  origin: DataOrigin,
): Pick<RunbookSummary, 'writePauseMs' | 'undo'> & { readonly warnings: readonly string[] } => {
  const { name, nodes, pool } = cluster;
  const replaced = namesOf(nodes).join(', ');
  const isOnNodes = cluster.endpointOnNodes !== undefined;
  const adopted = specOf(cluster.engine).traits.namedDatabases && step('adopt-accounts', {
    title: 'Give users the passwords that Holdfast has set since, and remove what is left of change data capture.',
    deadline: '15m',
    do: ({ aside }) => aside.backups.adoptAccounts(origin),
    noUndo: 'These servers have no clients.',
  });
  step('hold-writes', {
    title: 'Close connections to both addresses, and hold new ones.',
    deadline: '30s',
    writes: 'paused',
    do: async ({ endpoint }) => {
      const told = pool && (await endpoint.holdPooledWrites());
      // Unlike in a switchover, the servers go on running. A write after the swap's fact would be in no restorable time.
      await endpoint.routeEndpoint({ writesTo: NOBODY, without: nodes.map(({ id }) => id), disconnect: true });
      return told;
    },
    undo: { title: `Route clients to ${replaced} again.`, do: ({ endpoint }) => endpoint.routeEndpoint() },
  });
  stopDirectWrites({ cluster, step });

  // Point of no return: this one fact tells the endpoint, the watcher and the backups which nodes are the cluster.
  forwardStep('swap-nodes', {
    title: isOnNodes ? `Put ${replaced} on standby.` : `Put ${replaced} on standby, and route both addresses to the other nodes.`,
    deadline: '1m',
    writes: 'paused',
    do: async ({ record, endpoint, machines }) => {
      const refused = adopted && adopted.hasEnded ? adopted.result?.refused : undefined;
      const checked = refused ? [{ type: 'UserPasswordsChecked' as const, refused }] : [];
      await record({ type: 'NodesSwapped', era: eraOf(cluster) + 1, replacedIds: nodes.map(({ id }) => id) }, ...checked);
      // A copy on borrowed servers admits no clients before this fact.
      if (cluster.borrowing !== undefined) await machines.enforceAllowlist();
      return isOnNodes ? undefined : endpoint.routeEndpoint();
    },
  });
  if (isOnNodes) {
    forwardStep('move-endpoint', {
      title: 'Move the endpoint to one of the other nodes. Waiting connections drop once.',
      deadline: '3m',
      writes: 'paused',
      do: ({ endpoint }) => endpoint.moveEndpoint({ awayFrom: nodes.map(({ id }) => id) }),
    });
  }
  const capture = cluster.logins?.cdc;
  if (capture !== undefined) {
    forwardStep('destroy-capture-password', {
      title: `Destroy the password of ${capture.user}.`,
      deadline: '1m',
      do: ({ engine }) => engine.destroyPasswords([capture.reference, ...(capture.former ? [capture.former.reference] : [])]),
    });
  }
  forwardStep('end-archiving', { title: 'Archive the rest of the log of the replaced nodes, if it is archived.', nodes, deadline: '5m', do: ({ aside }) => aside.backups.endArchiving(), skippable: 'by-watcher' });
  const stopped = stopSurplus({ cluster, step, forwardStep }, 'stops');
  forwardStep('stop-replaced', {
    title: `Stop ${namesOf(keptAfterSwap(cluster)).join(', ')}. The data stays there.`,
    nodes,
    deadline: '10m',
    do: ({ aside }) => aside.backups.stopReplaced(writersFirst(cluster).map(({ id }) => id)),
    skippable: 'by-watcher',
  });
  // The swap goes on without an endpoint that is lost, which may be back by now.
  forwardStep('confirm-routing', { title: 'Make sure that both addresses route to the nodes that are now active.', deadline: '1m', do: ({ endpoint }) => endpoint.routeEndpoint(), skippable: 'by-watcher' });
  freeSurplus({ cluster, step, forwardStep }, stopped);
  return withSurplus(cluster, 'stops', {
    writePauseMs: SWAP_PAUSE_MS + (isOnNodes ? MOVE_PAUSE_MS : 0),
    warnings: [
      `Connections are closed at the swap. ${whereClientsGo(cluster)}, with the passwords that Holdfast shows. The direct URL, which lists the nodes, changes.`,
      ...((cluster.aside?.version ?? cluster.version) === cluster.version ? [] : [`The cluster runs version ${cluster.aside?.version} afterwards.`]),
      ...(cluster.cloud === undefined ? [] : [`${replaced} are still billed in full, until ./holdfast backups accept ${name} destroys them.`]),
      'A full backup follows. Times between the swap and the end of that backup cannot be restored.',
    ],
    undo: `./holdfast backups revert ${name}${wayBackOption(cluster)}, until ./holdfast backups accept ${name} is run.`,
  });
};
