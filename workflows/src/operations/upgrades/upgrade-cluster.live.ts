import { replicasOf, servingPrimaryOf, type CloudChoice, type ClusterNode, type ClusterShape, type UpgradePath } from '@holdfast/domain';
import type { RunbookGiven, RunbookSummary, StepUndo } from '../../lib/operation.js';
import { namesOf } from '../../lib/plan-operation.js';
import { GOES_WITH_THE_MACHINE, makeNodes, ONLY_READS } from '../shared/common-steps.js';
import { joinReplicas } from '../clusters/deploy-cluster.js';
import { certifyForEndpoint } from '../shared/endpoint-steps.js';
import { adoptSettings, nodesOfCopy, onNodesAside } from '../backups/restore-in-place.js';
import {
  borrowServers,
  freeSurplus,
  hideCopy,
  keptAfterSwap,
  lendersOf,
  stopSurplus,
  wayBackOption,
  withLenders,
  withoutLenders,
  withSurplus,
  type BorrowChoice,
} from '../shared/copies/borrowing.js';
import type { NamedSteps } from '../shared/copies/switch-to-copy.js';
import { refreshStandby, switchVersions } from '../shared/copies/upgrade-switch.js';

export interface LiveUpgradeInput extends CloudChoice, BorrowChoice {
  readonly version: string;
  readonly accept?: readonly string[];
  readonly oneWay?: true;
}

type Given = Pick<RunbookGiven<LiveUpgradeInput>, 'cluster' | 'input' | 'step' | 'forwardStep'>;

/** Builds nodes of the new version beside the old ones, unless they follow already, and switches to them. */
export const upgradeLive = ({ cluster, input, step, forwardStep }: Given, { noWayBack, caveats = [] }: UpgradePath): RunbookSummary => {
  const { name, mode } = cluster;
  const { version, cloudOrder } = input;
  const reverse = input.oneWay !== true && noWayBack === undefined;
  const undo = (beforeSwitch: ClusterShape): string =>
    reverse
      ? `./holdfast clusters upgrade ${name} --roll-back${wayBackOption(beforeSwitch)}, until the upgrade is finished or the cluster fails over.`
      : `None: writes to version ${version} do not reach the old nodes. ${noWayBack ?? ''}`.trim();
  if (cluster.upgrade !== undefined) {
    refreshStandby({ cluster, step, forwardStep });
    return { ...switchSets({ cluster, step, forwardStep }, reverse), undo: undo(cluster) };
  }
  const lenders = lendersOf(cluster, input);
  const nodes = nodesOfCopy({ ...cluster, version }, lenders, cloudOrder);
  const given = { cluster: { ...withoutLenders(cluster, lenders), aside: { nodes, mode, version } }, input, step, forwardStep };
  const keeping = { ...given, step: keepingCopy(step) };
  buildCopy(keeping, keeping, nodes, () => borrowServers({ cluster, step, forwardStep }, lenders));
  const summary = switchSets(given, reverse);
  const old = [servingPrimaryOf(cluster), ...replicasOf({ name, nodes: keptAfterSwap(given.cluster) })];
  return withLenders(cluster, lenders, `./holdfast clusters upgrade ${name} --finish`, {
    ...summary,
    makes: nodes,
    setsAside: cluster.nodes,
    undo: undo(given.cluster),
    warnings: [
      ...(reverse ? [] : [{ danger: `This upgrade cannot be rolled back. ${noWayBack ?? ''}`.trim() }]),
      ...caveats,
      ...summary.warnings,
      'While the copy is built, a lost primary cancels the upgrade, and a lost replica is not repaired.',
      `The old version keeps running on ${namesOf(old).join(', ')}${cluster.cloud ? ' and is billed' : ''}, and most operations are refused, ` +
        `until ./holdfast clusters upgrade ${name} --finish.`,
    ],
  });
};

/** Switches in either direction. On borrowed servers, the replaced set then makes room for the serving one. */
export const switchSets = (given: Omit<Given, 'input'>, reverse: boolean): ReturnType<typeof switchVersions> => {
  const summary = switchVersions(given, reverse);
  freeSurplus(given, stopSurplus(given, 'follows'));
  return withSurplus(given.cluster, 'follows', summary);
};

/** A copy may have taken days, and a switch can fail for one long transaction. */
const keepingCopy = (step: Given['step']): Given['step'] => {
  const unlessCopied = (undo: StepUndo): StepUndo => ({
    ...undo,
    title: `${undo.title} Skipped once the copy is compared.`,
    do: async (tools) =>
      (await tools.upgrade.isUpgradeCopied()) ? { notice: 'Skipped: the new nodes stay until the upgrade is repeated or finished.' } : undo.do(tools),
  });
  return (name, listed) => step(name, listed.undo ? { ...listed, undo: unlessCopied(listed.undo) } : listed);
};

export type CopyStep = 'check' | 'begin' | 'check-new-nodes' | 'copy' | 'compare';

/** @param given lists the steps that deploy the new nodes */
export const buildCopy = ({ step }: NamedSteps<CopyStep>, given: Given, nodes: readonly ClusterNode[], afterCheck?: () => void): void => {
  const { cluster, input } = given;
  const { version, accept = [] } = input;
  const both = [...cluster.nodes, ...nodes];
  step('check', {
    title: `Check that the data can be replicated to version ${version}.`,
    deadline: '15m',
    do: ({ upgrade }) => upgrade.checkUpgrade(version, accept),
    noUndo: ONLY_READS,
  });
  afterCheck?.();
  step('begin', {
    title: `Record the upgrade from ${cluster.version} to ${version}.`,
    deadline: '1m',
    do: ({ upgrade }) => upgrade.beginUpgrade(version),
    undo: { title: 'Record that the upgrade has ended.', do: ({ upgrade }) => upgrade.endUpgrade() },
  });
  startEmpty(onNodesAside(given), input);
  // Without a floating address, clients may come through a node of either set.
  if (cluster.endpointOnNodes !== undefined && cluster.endpointOnNodes.address === undefined) certifyForEndpoint(given);
  step('check-new-nodes', {
    title: 'Check that the new nodes have all that the data needs.',
    nodes: both,
    deadline: '2h',
    do: ({ upgrade }) => upgrade.checkUpgradeNodes(accept),
    noUndo: ONLY_READS,
  });
  step('copy', {
    title: 'Copy all data and users, replicate until the new nodes have caught up, and gather statistics.',
    nodes: both,
    deadline: '168h',
    do: ({ upgrade }) => upgrade.copyForUpgrade(),
    undo: {
      title: 'End the replication.',
      do: async ({ upgrade }) => {
        await upgrade.detachStandbyNodes();
        await upgrade.settleUpgrade();
      },
    },
  });
  step('compare', { title: 'Compare all data.', nodes: both, deadline: '168h', do: ({ upgrade }) => upgrade.compareForUpgrade(), noUndo: ONLY_READS });
};

const startEmpty = (aside: Omit<Given, 'input'>, input: BorrowChoice): void => {
  const { cluster, step } = aside;
  const { nodes } = cluster;
  const primary = servingPrimaryOf(cluster);
  makeNodes(aside, nodes, { endpoint: false });
  if (input.borrowServers) hideCopy(aside);
  step('start-primary', {
    title: `Start ${primary.name} as an empty primary. It gets no clients yet.`,
    nodes: [primary],
    deadline: '5m',
    do: ({ engine }) => engine.startPrimary(primary.id),
    noUndo: GOES_WITH_THE_MACHINE,
  });
  joinReplicas(aside, nodes);
  adoptSettings(aside);
  step('verify', {
    title: 'Check every new server’s role and replication state.',
    nodes,
    deadline: '5m',
    do: ({ engine }) =>
      engine.verifyReplication(
        primary.id,
        replicasOf(cluster).map(({ id }) => id),
      ),
    noUndo: ONLY_READS,
  });
};
