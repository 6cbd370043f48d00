import { asideServedUntil, bytesInWords, hasOwnSizes, HOST_PLAN, retuningOf, servingPrimaryOf, topologyOf, type Warning } from '@holdfast/domain';
import type { ClusterNode, ClusterShape, MachineSize, Retuning } from '@holdfast/domain';
import { specOf, traitsOf } from '@holdfast/engines/specs';
import { operation, type InputOf, type RunbookGiven, type RunbookSummary, type StepTools } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import { successorOf } from '../nodes/drain-node.js';
import { plannedSuccessor, PROMOTION_INPUT, refuseInspected, type Switchover } from '../nodes/promote-node.js';
import { checkNodes, checkSwitchover, rollNodes, type RollingChange } from '../shared/rolling/rolling-change.js';
import { commitsWait, rulesOf } from '../shared/rolling/rolling-topologies.js';

const INPUT = {
  restart: { type: 'flag', description: 'Restart the primary instead of switching over to a replica, even if its settings stay the same.' },
  ...PROMOTION_INPUT,
} as const;

/** `machines`: by node id, as measured when the plan was made. */
type Input = InputOf<typeof INPUT> & { readonly machines?: Readonly<Record<string, MachineSize>> };
type Given = RunbookGiven<Input>;

/** The primary comes last, so that a server that does not start with its new settings is a replica, and the change can be undone. */
export const retuneCluster = operation<typeof INPUT, Input>({
  name: 'retune-cluster',
  summary: 'Tunes every server for the memory, cores and disk that its host has now.',
  route: 'POST /v1/clusters/{cluster}/retune',
  permission: 'cluster.retune',
  command: 'clusters retune <cluster>',
  examples: ['shop --plan-only', 'shop --wait', 'shop --restart'],
  confirm: false,
  duringMigration: 'never',
  measuresMachines: true,
  input: INPUT,
  refuse: ({ cluster, input }) => {
    const { name, provider } = cluster;
    if (!hasOwnSizes(provider)) {
      return conflict('sized-by-plan', `The machines of ${name} on ${provider} are sized by their plan. For another size, run ./holdfast clusters resize.`);
    }
    if (asideServedUntil(cluster) !== undefined) {
      return conflict('restore-not-accepted', `${name} has a second set of nodes. First run ./holdfast backups accept ${name}, which destroys them.`);
    }
    const unfit = retunings(cluster, input).find(({ misfit }) => misfit !== undefined);
    if (unfit !== undefined) {
      return conflict('host-too-small', `${unfit.node.name}: ${unfit.misfit} First set a lower value with ./holdfast clusters configure ${name}.`);
    }
    return refuseInspected(nextPrimary(cluster, input));
  },
  changes: ({ cluster, input }) =>
    retunings(cluster, input).flatMap(({ node, changes }) =>
      changes.map(({ name, before, after }) => ({ name: `${name} on ${node.name}`, from: before, to: after })),
    ),
  runbook: (given) => {
    const { cluster, input } = given;
    const successor = plannedSuccessor(given, nextPrimary(cluster, input));
    checkNodes(given);
    checkSwitchover(given, successor);
    tuneServers(given);
    const restartsPrimary = (successor ?? primaryToRestart(cluster, input)) !== undefined;
    const nodes = cluster.nodes.filter(({ role }) => (role === 'primary' ? restartsPrimary : needsRestart(cluster)));
    const rolled = rollNodes(given, { ...RETUNE, nodes, successor, primary: successor === undefined ? 'in-place' : 'switch-over' });
    if (successor !== undefined) restartFormerPrimary(given, successor, rolled.switched);
    verify(given);
    const atRisk = retunings(cluster, input).find(({ dataAtRisk }) => dataAtRisk)?.dataAtRisk ?? 'Nothing: servers that must restart are shut down cleanly.';
    return {
      ...rolled,
      ...(!restartsPrimary && { dataAtRisk: atRisk }),
      ...(topologyOf(cluster).agreesOnCommits && { writePauseMs: traitsOf(cluster.engine).groupChangePauseMs ?? 0 }),
      nodesTouched: cluster.nodes,
      warnings: [...retunings(cluster, input).map(noteOf), ...restartWarnings(cluster, input), ...rolled.warnings],
      undo: 'Restore the previous values with ./holdfast clusters configure.',
    } satisfies RunbookSummary;
  },
});

const retunings = (cluster: ClusterShape, { machines = {} }: Input): Retuning[] => retuningOf(specOf(cluster.engine), cluster, machines);

const needsRestart = ({ engine }: ClusterShape): boolean => traitsOf(engine).tuning?.needsRestart === true;

const primaryToRestart = (cluster: ClusterShape, input: Input): ClusterNode | undefined =>
  retunings(cluster, input).find(({ node, changes }) => needsRestart(cluster) && node.role === 'primary' && (changes.length > 0 || input.restart === true))
    ?.node;

const memoryOf = (cluster: ClusterShape, input: Input, { id }: ClusterNode): number =>
  Number(retunings(cluster, input).find(({ node }) => node.id === id)?.tunedFor.memoryBytes);

/** Chosen by the hosts' new sizes. */
const nextPrimary = (cluster: ClusterShape, input: Input): ClusterNode | undefined => {
  const primary = primaryToRestart(cluster, input);
  if (primary === undefined || input.restart === true) return undefined;
  const nodes = retunings(cluster, input).map(({ node, tunedFor }) => ({ ...node, tunedFor }));
  return successorOf({ ...cluster, nodes }, primary);
};

/** The plan lists changed settings one by one. */
const noteOf = (retuning: Retuning): Warning => (retuning.changes.length === 0 ? inWords(retuning) : { omitted: inWords(retuning) });

const inWords = ({ node, tunedFor: { memoryBytes, cpuCount, diskBytes }, changes }: Retuning): string => {
  const size = `${bytesInWords(memoryBytes)} of memory, ${cpuCount} ${cpuCount === 1 ? 'core' : 'cores'}, ${bytesInWords(diskBytes)} of disk`;
  return `${node.name} (${size}): ${changes.map(({ name, before, after }) => `${name} ${before} → ${after}`).join(', ') || 'no setting changes'}.`;
};

const restartWarnings = (cluster: ClusterShape, input: Input): string[] => {
  if (!needsRestart(cluster) || cluster.nodes.length === 1) return [];
  const commits = commitsWait(cluster) ? ', and commits wait meanwhile' : '';
  const warnings = [`If a setting needs it, servers are restarted one at a time: their clients must reconnect${commits}.`];
  const successor = nextPrimary(cluster, input);
  if (successor === undefined) return warnings;
  const primary = servingPrimaryOf(cluster);
  if (memoryOf(cluster, input, successor) >= 0.9 * memoryOf(cluster, input, primary)) return warnings;
  return [...warnings, `The new primary ${successor.name} has less memory than ${primary.name}. Promote ${primary.name} again afterwards, or use --restart.`];
};

/** @param newPrimary the node's successor, after a switchover */
const tuneServer = async (tools: StepTools, cluster: ClusterShape, node: ClusterNode, newPrimary?: ClusterNode): Promise<void> => {
  const applied = await tools.engine.applyTuning(node.id);
  const mayRestart = newPrimary !== undefined || (needsRestart(cluster) && node.role !== 'primary');
  if (mayRestart) await rulesOf(cluster).restartInStep?.(tools, cluster, node, applied.restartNeeded.length > 0, newPrimary);
};

const tuneServers = ({ cluster, input, step }: Given): void => {
  const { nodes } = cluster;
  const tuneFor = async (tools: StepTools, sizes: readonly Pick<ClusterNode, 'id' | 'plan' | 'tunedFor'>[], order: readonly ClusterNode[]): Promise<void> => {
    await tools.record(...sizes.map(({ id, plan, tunedFor }) => ({ type: 'NodeTuned' as const, nodeId: id, plan, ...(tunedFor && { tunedFor }) })));
    for (const node of order) await tuneServer(tools, cluster, node);
  };
  const wanted = retunings(cluster, input).map(({ node: { id }, tunedFor }) => ({ id, plan: HOST_PLAN, tunedFor }));
  const primaryLast = nodes.toSorted((one, other) => Number(one.role === 'primary') - Number(other.role === 'primary'));
  step('tune-servers', {
    title: `Record each node's size, and apply the settings one server at a time.`,
    nodes,
    deadline: '2h',
    do: (tools) => tuneFor(tools, wanted, primaryLast),
    // A node that is skipped keeps the new settings until the cluster is next retuned.
    undo: {
      title: 'Restore the previous settings.',
      // Backwards, a member that did not start joins again before another one leaves.
      do: (tools) => tuneFor(tools, nodes, primaryLast.toReversed()),
      skippable: true,
    },
  });
};

const RETUNE: RollingChange = {
  verb: 'retune',
  stops: 'server',
  manner: 'all-or-nothing',
  isNeeded: async ({ engine }, { id }) => (await engine.applyTuning(id)).restartNeeded.length > 0,
  undo: {
    title: 'Restore its previous settings.',
    do: ({ record }, { id, plan, tunedFor }) => record({ type: 'NodeTuned', nodeId: id, plan, ...(tunedFor && { tunedFor }) }),
  },
  publish: {
    title: 'Record that nodes added later are tuned for their hosts.',
    deadline: '1m',
    do: ({ record }) => record({ type: 'ClusterRetuned', plan: HOST_PLAN }),
  },
};

const restartFormerPrimary = ({ cluster, forwardStep }: Given, primary: ClusterNode, switched: Switchover | undefined): void => {
  const former = servingPrimaryOf(cluster);
  const common = { nodes: [former], skippable: 'by-watcher' } as const;
  forwardStep('restart-former-primary', {
    ...common,
    title: `Restart ${former.name}, unless the switchover has done so.`,
    deadline: '1h',
    do: async (tools) =>
      switched?.isUnverified?.(tools) === true
        ? { notice: `${former.name} is not restarted, since the check after the switchover was skipped.` }
        : tuneServer(tools, cluster, former, primary),
  });
  forwardStep('reopen-endpoint', { ...common, title: `Route reads to ${former.name}.`, deadline: '2m', do: ({ endpoint }) => endpoint.routeEndpoint() });
};

const verify = ({ cluster, forwardStep }: Given): void => {
  forwardStep('check-settings', {
    title: 'Check that the settings are in effect on every server.',
    nodes: cluster.nodes,
    deadline: '5m',
    do: async ({ engine, each }) => {
      const found = await each(cluster.nodes, async ({ id, name }) => ({ name, ...(await engine.applyTuning(id)) }));
      const pending = found.filter(({ restartNeeded }) => restartNeeded.length > 0).map(({ name, restartNeeded }) => `${name}: ${restartNeeded.join(', ')}`);
      return pending.length === 0 ? {} : { notice: `Not yet in effect on ${pending.join('; ')}. Run ./holdfast clusters retune ${cluster.name} --restart` };
    },
    skippable: 'by-watcher',
  });
};
