// The steps of a major upgrade during which the cluster is down.
import { eraOf, replicasOf, servingPrimaryOf, topologyOf, type ClusterNode } from '@holdfast/domain';
import { NOBODY } from '../../contracts/activity-context.js';
import type { VersionStep } from '../../contracts/in-place-activities.js';
import type { RunbookGiven } from '../../lib/operation.js';
import { namesOf } from '../../lib/plan-operation.js';
import { ONLY_READS, stopNodes } from '../shared/common-steps.js';
import type { NamedSteps } from '../shared/copies/switch-to-copy.js';

type Given = Pick<RunbookGiven, 'cluster' | 'step' | 'forwardStep'>;

const idsOf = (nodes: readonly ClusterNode[]): string[] => nodes.map(({ id }) => id);

export const upgradeOffline = (given: Given, versions: VersionStep): void => {
  stopServing(given);
  if (topologyOf(given.cluster).startsTogether) {
    upgradeTogether(given, versions);
    return serveAgain(given, given.cluster.nodes, versions);
  }
  upgradePrimary(given, versions);
  if (replicasOf(given.cluster).length > 0) upgradeReplicas(given, versions);
};

const stopServing = ({ cluster, step }: Given): void => {
  const { nodes } = cluster;
  const { hasOnePrimary } = topologyOf(cluster);
  step('preflight', {
    title: 'Check that all nodes are healthy and up to date.',
    nodes,
    deadline: '30m',
    do: async ({ engine, group, backups }) => {
      if (!hasOnePrimary) return group.verifyGroup(idsOf(nodes));
      const [{ id: primaryId }, replicaIds] = [servingPrimaryOf(cluster), idsOf(replicasOf(cluster))];
      await engine.verifyReplication(primaryId, replicaIds, 'before-a-change');
      await backups.flushLog();
      await engine.prepareRestart(primaryId);
      for (const id of replicaIds) await engine.awaitReplica(id, primaryId);
    },
    noUndo: ONLY_READS,
  });
  step('hold-clients', {
    title: 'Close connections to both addresses, and archive the rest of the log if it is archived.',
    deadline: '10m',
    writes: 'none',
    do: async ({ endpoint, backups }) => {
      if (cluster.pool !== undefined) await endpoint.holdPooledWrites();
      await endpoint.routeEndpoint({ writesTo: NOBODY, without: idsOf(nodes), disconnect: true });
      return hasOnePrimary ? backups.flushLog() : undefined;
    },
    undo: { title: 'Route clients to the nodes again.', do: ({ endpoint }) => endpoint.routeEndpoint() },
  });
  // The watcher leaves fenced nodes alone during an operation, and no failover chooses one.
  step('fence-nodes', {
    title: 'Exclude all nodes from failovers.',
    nodes,
    deadline: '1m',
    writes: 'none',
    do: ({ record }) => record(...idsOf(nodes).map((nodeId) => ({ type: 'NodeFenced' as const, nodeId }))),
    undo: { title: 'Allow failovers again.', do: ({ record }) => record(...idsOf(nodes).map((nodeId) => ({ type: 'NodeUnfenced' as const, nodeId }))) },
  });
  // A server that is left running would have its files converted under it. So a lost machine is not skipped, but ends the upgrade.
  const strictly: Given['step'] = (name, { skippable: _, ...listed }) => step(name, { ...listed, deadline: '2h', writes: 'none' });
  stopNodes({ cluster, step: strictly }, { primaries: 'first' }, 'fail-if-lost');
};

const upgradePrimary = (given: Given, versions: VersionStep): void => {
  const primary = servingPrimaryOf(given.cluster);
  const common = { nodes: [primary], deadline: '12h', writes: 'none' } as const;
  given.step('convert-data', {
    ...common,
    title: `Convert the data of ${primary.name}, if version ${versions.to} cannot open it as it is.`,
    do: ({ engine }) => engine.convertInPlace(primary.id, versions),
    undo: {
      title: `Return to the data of version ${versions.from}.`,
      do: async ({ engine, record }) => {
        // The next step has changed it if the machine was lost there.
        await record({ type: 'NodeVersionChanged', nodeId: primary.id, version: versions.from });
        return engine.abandonInPlace(primary.id, versions);
      },
    },
  });
  // Point of no return: the new version changes the files that the old one would need.
  given.forwardStep('start-new-version', {
    ...common,
    title: `Start ${primary.name} in version ${versions.to}, and update its system tables and statistics.`,
    do: ({ engine }) => engine.startUpgradedPrimary(primary.id, versions),
  });
  serveAgain(given, [primary], versions);
};

export type ConversionStep = 'convert-data' | 'start-new-version';

/** Converts and starts all nodes at once: a group, or the copy of a rehearsal. */
export const upgradeTogether = (given: Pick<Given, 'cluster'> & NamedSteps<ConversionStep>, versions: VersionStep): void => {
  const { nodes } = given.cluster;
  given.step('convert-data', {
    title: `Make sure that version ${versions.to} can open the files.`,
    nodes,
    deadline: '12h',
    writes: 'none',
    do: ({ engine, each }) => each(nodes, ({ id }) => engine.convertInPlace(id, versions)),
    undo: { title: `Return to the data of version ${versions.from}.`, do: ({ engine, each }) => each(nodes, ({ id }) => engine.abandonInPlace(id, versions)) },
  });
  given.forwardStep('start-new-version', {
    title: `Start the group in version ${versions.to}, and update its system tables.`,
    nodes,
    deadline: '12h',
    writes: 'none',
    do: async ({ engine, group, each }) => {
      await each(nodes, ({ id }) => engine.commitInPlace(id, versions));
      await (topologyOf(given.cluster).startsTogether ? group.startGroup(idsOf(nodes)) : each(nodes, ({ id }) => engine.startNode(id)));
      return (await each(nodes, ({ id }) => engine.finishInPlace(id, versions))).find(Boolean);
    },
    // If a member is lost, a repair starts the others.
    skippable: true,
  });
};

const serveAgain = ({ cluster, forwardStep }: Given, nodes: readonly ClusterNode[], { to: version }: VersionStep): void => {
  const unfenced = idsOf(nodes).map((nodeId) => ({ type: 'NodeUnfenced' as const, nodeId }));
  forwardStep('publish', {
    title: `Record version ${version}. A full backup follows.`,
    deadline: '1m',
    writes: 'none',
    do: ({ record }) => record({ type: 'ClusterVersionChanged', version, era: eraOf(cluster) + 1 }, ...unfenced),
  });
  forwardStep('admit-clients', {
    title: `Route clients to ${namesOf(nodes).join(', ')}.`,
    deadline: '5m',
    writes: 'none',
    do: ({ endpoint }) => endpoint.routeEndpoint(),
    skippable: true,
  });
};

/** A replica stays fenced until it follows in the new version. One that is skipped here is left to a repair. */
const upgradeReplicas = ({ cluster, forwardStep }: Given, versions: VersionStep): void => {
  const primary = servingPrimaryOf(cluster);
  for (const [at, node] of replicasOf(cluster).entries()) {
    forwardStep(`upgrade-replica-${at + 1}`, {
      title: `Let ${node.name} follow in version ${versions.to}, from a new copy if it needs one.`,
      nodes: [node],
      deadline: '12h',
      do: async ({ engine, endpoint }) => {
        await engine.commitInPlace(node.id, versions);
        await engine.mendReplicas(primary.id, [node.id]);
        const told = await engine.finishInPlace(node.id, versions);
        await engine.awaitReplica(node.id, primary.id);
        if (cluster.replication === 'sync') await engine.confirmByFollowers(primary.id);
        const routed = await endpoint.routeEndpoint();
        return told ?? routed;
      },
      skippable: 'by-watcher',
      givesUp: true,
    });
  }
};
