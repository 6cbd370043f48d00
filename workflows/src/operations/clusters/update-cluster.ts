import { allTold, dedicatedEndpointOf, topologyOf, type ClusterShape } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { operation, type RunbookGiven } from '../../lib/operation.js';
import { checkRolling, refuseRolling, ROLLING_INPUT, rollNodes, type RollingChange, type RollingInput } from '../shared/rolling/rolling-change.js';

type Given = RunbookGiven<RollingInput>;

const STAYS = 'Installed packages stay.';
const ENDPOINT_RESTART_MS = 60_000;

const UPDATE: RollingChange = {
  verb: 'update',
  stops: 'machine',
  prepare: { title: 'Look for updates and download them, while the servers run.', do: ({ machines }, { id }) => machines.downloadUpdates(id) },
  isNeeded: async ({ machines }, { id }) => (await machines.readUpdates(id)).isPending,
  vacatesOnDemand: true,
  whileStopped: async (tools, node, vacate) => {
    const { isPending, needsReboot } = await tools.machines.installUpdates(node.id);
    const moved = isPending || needsReboot ? await vacate() : undefined;
    if (needsReboot) await tools.engine.restartMachine(node.id);
    else if (isPending) await tools.machines.restartUpdated(node.id);
    return moved;
  },
  afterStart: async ({ machines }, { id, name }) =>
    (await machines.readUpdates(id)).isPending ? { notice: `More is pending on ${name} by now. Run the update again.` } : undefined,
};

/** What is pending is decided at each node's turn, so the plan shows the most that can happen, and a second run continues the first. */
export const updateCluster = operation({
  name: 'update-cluster',
  summary: 'Installs the engine’s newest minor version and the system’s security updates, one node at a time, and reboots where needed.',
  route: 'POST /v1/clusters/{cluster}/update',
  permission: 'cluster.update',
  command: 'clusters update <cluster>',
  examples: ['shop --plan-only', 'shop --wait', 'shop --allow-downtime'],
  confirm: false,
  duringMigration: 'never',
  input: ROLLING_INPUT,
  refuse: ({ cluster, input }) => refuseRolling({ cluster: afterFinishing(cluster), input }, UPDATE),
  runbook: (given) => {
    const { cluster, input, plan, step, forwardStep } = given;
    finishInstallations(given);
    checkRolling({ cluster: afterFinishing(cluster), input, plan, step, forwardStep }, UPDATE, async ({ machines }, { id }) => {
      await machines.downloadUpdates(id);
      return (await machines.readUpdates(id)).isPending;
    });
    const endpoint = dedicatedEndpointOf(cluster);
    if (endpoint !== undefined) updateEndpoint(given, endpoint.id);
    const rolled = rollNodes({ cluster: afterFinishing(cluster), input, plan, step, forwardStep }, changeFor(given));
    const restartsEndpoint = endpoint !== undefined && input.allowDowntime === true;
    return {
      ...rolled,
      writePauseMs: rolled.writePauseMs + (restartsEndpoint ? ENDPOINT_RESTART_MS : 0),
      warnings: [
        'A node with nothing pending is neither restarted nor switched over.',
        ...rolled.warnings,
        ...(restartsEndpoint ? ['If the endpoint must restart, all clients are disconnected until it is back.'] : []),
      ],
      undo: 'Updates cannot be undone.',
    };
  },
});

/** A former primary that might not be able to follow its updated successor is updated first, unless an earlier release has planned otherwise. */
const changeFor = ({ cluster, plan }: Given): RollingChange => {
  const isRejoinPlanned = plan?.steps.some(({ name }) => name === 'rejoin-old-primary') === true;
  return traitsOf(cluster.engine).minorsChangeFormat && !isRejoinPlanned ? { ...UPDATE, primary: 'change-before-rejoin' } : UPDATE;
};

/** A node that a failed installation has left fenced is no reason to refuse. Unless the first step brings it back, no server is stopped. */
const afterFinishing = (cluster: ClusterShape): ClusterShape => ({
  ...cluster,
  nodes: cluster.nodes.map((node) => (node.status === 'fenced' && node.role !== 'primary' ? { ...node, status: 'active' } : node)),
});

const finishInstallations = ({ cluster, step }: Given): void => {
  const finished = step('finish-installations', {
    title: 'If a failed installation keeps a server from starting, complete it.',
    nodes: cluster.nodes,
    deadline: '2h',
    do: async ({ machines, each }) => ({ nodeIds: (await each(cluster.nodes, async ({ id }) => ((await machines.finishUpdates(id)) ? [id] : []))).flat() }),
    noUndo: STAYS,
  });
  step('return-nodes', {
    title: 'Return such a server to service.',
    nodes: cluster.nodes,
    deadline: '2h',
    do: async ({ engine, endpoint }) => {
      const { nodeIds } = finished.result;
      for (const id of nodeIds) await engine.bringBackNode(id);
      return nodeIds.length > 0 && topologyOf(cluster).hasEndpoint ? endpoint.routeEndpoint() : undefined;
    },
    noUndo: 'A node that is back keeps running.',
  });
};

/** No other machine can take the address of a dedicated endpoint, so its restart is downtime. */
const updateEndpoint = ({ cluster, input, step }: Given, id: string): void => {
  const later = `The endpoint needs a restart, which disconnects all clients: ./holdfast clusters update ${cluster.name} --allow-downtime`;
  const installed = step('update-endpoint', {
    title: 'Install updates on the endpoint’s machine, while it serves.',
    deadline: '2h',
    do: async ({ engine, machines }) => {
      await engine.expectHealthy();
      const told = await machines.downloadUpdates(id);
      const { isPending } = await machines.installUpdates(id);
      return { isPending, ...allTold(told, isPending && input.allowDowntime !== true ? later : undefined) };
    },
    noUndo: STAYS,
  });
  if (input.allowDowntime !== true) return;
  step('restart-endpoint', {
    title: 'If the endpoint needs it, restart it or reboot its machine. The primary runs without leases meanwhile.',
    deadline: '30m',
    writes: 'paused',
    do: async ({ endpoint, machines }) => {
      if (!installed.result.isPending) return undefined;
      const waived = await endpoint.waiveLeases();
      await machines.restartUpdated(id);
      return waived;
    },
    undo: {
      title: 'Open the endpoint again.',
      do: async ({ endpoint }) => (installed.result.isPending ? endpoint.openEndpoint() : undefined),
      skippable: true,
    },
  });
  // A step of its own, and so with a higher fencing token: no late waiver can follow the new requirement.
  step('reopen-endpoint', {
    title: 'Check that the endpoint serves, and require leases again.',
    deadline: '5m',
    do: async ({ endpoint, machines }) => {
      if (!installed.result.isPending) return undefined;
      const told = await endpoint.openEndpoint();
      await machines.readUpdates(id);
      return told;
    },
    noUndo: 'The endpoint keeps serving.',
  });
};
