// The steps of a rehearsal. They call the activities of a real upgrade, without those for clients and backups. All can be cancelled.
import { topologyOf, type ClusterNode, type DeployClusterInput, type Rehearsal, type RestoreSource, type Topology } from '@holdfast/domain';
import type { RunbookGiven, StepTools } from '../../../lib/operation.js';
import { GOES_WITH_THE_MACHINE, makeNodes, newNodes, newShards, setParameters, shardsOf } from '../common-steps.js';
import { neverForPeers } from '../peers-rules.js';
import { onNodesAside } from '../../backups/restore-in-place.js';
import { startEmpty } from './upgrade-live.js';

export type RehearsalInput = DeployClusterInput & { readonly source: RestoreSource & { readonly rehearsal: Rehearsal } };
type Given = RunbookGiven<RehearsalInput>;
type Work = (tools: StepTools) => Promise<unknown>;

const BRIEF = { deadline: '1h', noUndo: GOES_WITH_THE_MACHINE } as const;
const LONG = { ...BRIEF, deadline: '12h' } as const;
const idsOf = (nodes: readonly ClusterNode[]): string[] => nodes.map(({ id }) => id);

/** Adds a step before the machines are made, so that the report also shows a failure to make them. */
const beginningReport =
  ({ input: { source }, step }: Given): Given['step'] =>
  (name, listed) => {
    if (name === 'provision-machines') {
      step('read-statements', {
        title: `Begin the report, and read the most expensive statements of ${source.rehearsal.name}.`,
        deadline: '5m',
        do: ({ rehearsal }) => rehearsal.beginRehearsal(source.clusterId),
        noUndo: 'The report says how the rehearsal ended.',
      });
    }
    return step(name, listed);
  };

export const startCopy = (given: Given): ClusterNode[] => {
  const { cluster, input, step } = given;
  const { source } = input;
  const { name: topology, hasShards, roles } = topologyOf(cluster);
  const places = Array.from({ length: input.nodes }, () => ({ role: roles.primary }));
  const nodes = hasShards ? newShards(cluster, { first: 1, count: input.shards ?? 0, plan: cluster.plan }) : newNodes(cluster, places, cluster.plan);
  const [firstId = '', ...otherIds] = idsOf(nodes);
  const starts: Record<Topology, Work> = {
    peers: neverForPeers,
    'primary-replica': ({ engine }) => engine.startPrimary(firstId),
    group: async ({ group }) => {
      await group.bootstrapGroup(firstId, idsOf(nodes));
      for (const id of otherIds) await group.joinGroup(id, idsOf(nodes));
    },
    slots: async ({ shards, each }) => {
      await each(nodes, ({ id }) => shards.startEmptyNode(id));
      await shards.formCluster(shardsOf(nodes));
    },
  };
  makeNodes({ cluster, step: beginningReport(given) }, nodes, { endpoint: false, source });
  step('start-copy', { ...LONG, title: `Start the copy in version ${cluster.version}.`, nodes, do: starts[topology] });
  if (source.parameters !== undefined) setParameters(given, nodes, source.parameters);
  step('plan-statements', { ...BRIEF, title: `Plan the statements in version ${cluster.version}.`, do: ({ rehearsal }) => rehearsal.planStatements() });
  return nodes;
};

const compareStatements = ({ input: { source }, step }: Given): void => {
  const title = `Plan the statements in version ${source.rehearsal.version}, and compare.`;
  step('compare-statements', { ...BRIEF, title, do: ({ rehearsal }) => rehearsal.compareStatements(source.clusterId) });
};

/** Returns the nodes that it adds. */
export const rehearseLive = (given: Given, old: readonly ClusterNode[]): ClusterNode[] => {
  const { input, step, forwardStep } = given;
  const { version, hasWayBack } = input.source.rehearsal;
  // As `running`, so that the undo of the new nodes does not discard the copy before its other machines are destroyed.
  const cluster = { ...given.cluster, status: 'running', nodes: old, nodesEverReserved: given.cluster.nodesEverReserved + old.length } as const;
  const fresh = newNodes({ ...cluster, version }, [{ role: 'primary' }], cluster.plan);
  step('check', { ...BRIEF, title: `Check that the data can be replicated to version ${version}.`, do: ({ rehearsal }) => rehearsal.checkRehearsal(version) });
  step('begin', {
    ...BRIEF,
    title: 'Record the upgrade of the copy.',
    do: ({ record }) => record({ type: 'UpgradeStarted', id: cluster.id.slice(-12), from: cluster.version, to: version }),
  });
  const aside = { nodes: fresh, mode: cluster.mode, version };
  startEmpty(onNodesAside({ cluster: { ...cluster, aside }, step: (name, listed) => step(`new-${name}`, listed), forwardStep }));
  step('check-new-nodes', { ...BRIEF, title: 'Check that the new node has all that the data needs.', do: ({ rehearsal }) => rehearsal.checkRehearsal() });
  step('copy', { ...LONG, deadline: '168h', title: 'Copy all data and users, and gather statistics.', do: ({ upgrade }) => upgrade.copyForUpgrade() });
  step('compare', { ...LONG, deadline: '168h', title: 'Compare all data.', do: ({ upgrade }) => upgrade.compareForUpgrade() });

  const switchTo = (name: string, to: string, era: number, replaced: readonly ClusterNode[]): void => {
    const order = { reverse: hasWayBack, replicaIds: [] };
    const swap = { type: 'NodesSwapped', era, replacedIds: idsOf(replaced) } as const;
    step(`prepare-${name}`, { ...LONG, title: `Prepare the ${name}.`, do: ({ upgrade }) => upgrade.prepareUpgradeSwitch(hasWayBack) });
    step(name, { ...BRIEF, title: `Hand the writes over to version ${to}.`, do: ({ upgrade }) => upgrade.handOverUpgrade(order) });
    step(`open-after-${name}`, {
      title: `Open version ${to} for writes.`,
      deadline: '5m',
      do: async ({ record, upgrade }) => {
        await record(swap);
        return upgrade.openServingNodes(order);
      },
      noUndo: GOES_WITH_THE_MACHINE,
    });
  };
  switchTo('switch', version, 1, old);
  compareStatements(given);
  if (hasWayBack) switchTo('roll-back', cluster.version, 2, fresh);
  return fresh;
};

/** All nodes change at once, also where the real upgrade is rolling. It adds no nodes. */
export const rehearseInPlace = (given: Given, nodes: readonly ClusterNode[]): ClusterNode[] => {
  const { cluster, input, step } = given;
  const { version, method } = input.source.rehearsal;
  const versions = { from: cluster.version, to: version };
  const ids = idsOf(nodes);
  step('fetch-version', {
    ...BRIEF,
    title: `Fetch ${cluster.engine} ${version}.`,
    do: ({ engine, each }) => each(ids, (id) => engine.prepareInPlace(id, versions)),
  });
  step('check-data', { ...LONG, title: `Check that version ${version} can take the data.`, do: ({ engine }) => engine.checkInPlace(ids[0] ?? '', versions) });
  step('stop-nodes', {
    ...LONG,
    title: 'Stop the copy.',
    do: async ({ engine }) => {
      for (const id of ids) await engine.stopNode(id);
    },
  });
  step('convert-data', { ...LONG, title: 'Convert the data.', do: ({ engine, each }) => each(ids, (id) => engine.convertInPlace(id, versions)) });
  step('start-new-version', {
    ...LONG,
    title: `Start version ${version}, and update its system tables and statistics.`,
    do: async ({ engine, group, each }) => {
      await each(ids, (id) => engine.commitInPlace(id, versions));
      await (topologyOf(cluster).startsTogether ? group.startGroup(ids) : each(ids, (id) => engine.startNode(id)));
      return (await each(ids, (id) => engine.finishInPlace(id, versions))).find(Boolean);
    },
  });
  compareStatements(given);
  if (method === 'offline') {
    step('publish-pause', {
      title: 'Keep the time from the stop to the start as the estimate for the offline upgrade.',
      deadline: '5m',
      do: ({ rehearsal }) => rehearsal.publishRehearsedPause(input.source.clusterId, version, ['stop-nodes', 'convert-data', 'start-new-version']),
      noUndo: 'The measurement stays true.',
    });
  }
  return [];
};
