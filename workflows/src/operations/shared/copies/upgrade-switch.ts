import {
  allTold,
  eraOf,
  exchangeNodes,
  nextUpgradeStep,
  POOL_DRAIN_SECONDS,
  primaryOf,
  servingPrimaryOf,
  type ClusterShape,
  type Refusal,
  type Upgrade,
  type BackupSubject,
} from '@holdfast/domain';
import { NOBODY } from '../../../contracts/activity-context.js';
import type { RunbookGiven, RunbookSummary } from '../../../lib/operation.js';
import { conflict, namesOf } from '../../../lib/plan-operation.js';
import { switchToCopy, type NamedSteps, type SwitchStep } from './switch-to-copy.js';

type Given = Pick<RunbookGiven, 'cluster' | 'step' | 'forwardStep'>;

const PAUSE_MS = 1_000;
const BACKUP_FOLLOWS = 'If the cluster has backups, a full one follows. Times between the switch and the end of that backup cannot be restored.';

export interface BackupState {
  readonly hasNoRepository?: true;
}

export const withBackupState = <I extends object>(input: I, { backups }: BackupSubject): { input: I & BackupState } => ({
  input: { ...input, ...(backups.repositories.length === 0 && { hasNoRepository: true as const }) },
});

/** Omits what the plan of a switch says about backups, if the cluster has none. */
export const forBackupState = ({ hasNoRepository }: BackupState, summary: RunbookSummary): RunbookSummary => ({
  ...summary,
  warnings: (summary.warnings ?? []).map((warning) => (hasNoRepository && warning === BACKUP_FOLLOWS ? { omitted: BACKUP_FOLLOWS } : warning)),
});

export const noUpgrade = ({ name }: ClusterShape): Refusal => conflict('no-upgrade', `Cluster ${name} has no unfinished live upgrade.`);

export const refuseUnlessFollowing = (cluster: ClusterShape, upgrade: Upgrade): Refusal | undefined => {
  if (upgrade.phase === 'following') return undefined;
  const cause = upgrade.cause ?? (upgrade.phase === 'one-way' ? 'The upgrade was one-way.' : 'The copy is not complete.');
  return conflict('upgrade-not-following', `The standby nodes of ${cluster.name} lack writes. ${cause} ${nextUpgradeStep(cluster, upgrade)}`);
};

/** No operation lets the standby nodes take over from a lost primary, but they may have the only copy of its writes. */
export const standbyRescueAdvice = (cluster: ClusterShape): string | undefined => {
  const standby = cluster.upgrade && cluster.aside && primaryOf(exchangeNodes(cluster));
  return (
    standby && `If the primary is lost for good, dump ${standby.name} before you delete the cluster: that standby node may have writes that no backup has.`
  );
};

/** Nobody has watched the standby nodes since the last switch. */
export const refreshStandby = ({ cluster, step }: Given): void => {
  const standby = exchangeNodes(cluster);
  step('refresh-standby', {
    title: `Make sure that ${namesOf(standby.nodes).join(', ')} can be reached by the cluster’s clients.`,
    nodes: standby.nodes,
    deadline: '5m',
    do: async ({ upgrade, machines }) => allTold(await upgrade.waiveStandbyLease(), cluster.restricted && (await machines.enforceAllowlist())),
    noUndo: 'They still refuse writes.',
  });
};

export type SwapStep = 'prepare-switch' | SwitchStep;

/** Moves the writes to the nodes aside, which follow the serving ones. A rehearsal's copy has no clients to route, and no way back to record. */
export const swapNodes = (given: NamedSteps<SwapStep>, cluster: ClusterShape, reverse: boolean, era: number, isRehearsal = false): void => {
  const { step } = given;
  const standby = exchangeNodes(cluster);
  const [from, to] = [servingPrimaryOf(cluster), servingPrimaryOf(standby)];
  const brief = { nodes: [from, to], deadline: '1m' } as const;
  const prepared = step('prepare-switch', {
    title: `Check that ${to.name} has caught up with ${from.name}, and has the same schema and users.`,
    nodes: [from, to],
    deadline: '12h',
    do: ({ upgrade }) => upgrade.prepareUpgradeSwitch(reverse),
    undo: { title: 'Remove what was prepared for the switch.', do: ({ upgrade }) => upgrade.takeBackUpgrade('prepare') },
  });
  const swapped = { type: 'NodesSwapped', era, replacedIds: cluster.nodes.map(({ id }) => id) } as const;
  switchToCopy(given, {
    hold: {
      ...brief,
      title: 'Hold new connections to the read-write address.',
      do: ({ endpoint }) => (cluster.pool === undefined ? endpoint.routeEndpoint({ writesTo: NOBODY }) : endpoint.holdPooledWrites()),
      undo: {
        title: `Let ${from.name} take writes again, and route clients to it.`,
        do: async ({ upgrade, endpoint }) => allTold(await upgrade.openServingNodes(), await endpoint.routeEndpoint()),
      },
    },
    handOver: {
      ...brief,
      title: `Block writes on ${from.name}, wait until ${to.name} has the last one, and ${reverse ? 'reverse' : 'end'} the replication.`,
      do: ({ upgrade }) => upgrade.handOverUpgrade(prepared.result),
      undo: { title: `Let ${to.name} follow ${from.name} again.`, do: ({ upgrade }) => upgrade.takeBackUpgrade('hand-over') },
    },
    opening: () => ({
      ...brief,
      title: `Open ${to.name} for writes, and route both addresses to version ${standby.version}.`,
      facts: () => (isRehearsal ? [swapped] : [swapped, { type: 'UpgradeSwitched', version: standby.version, hasWayBack: reverse }]),
      open: ({ upgrade }) => upgrade.openServingNodes(prepared.result),
      route: isRehearsal ? undefined : ({ endpoint }) => endpoint.routeEndpoint({ writesTo: to.id }),
    }),
  });
};

export const switchVersions = (given: Given, reverse: boolean): Omit<RunbookSummary, 'undo'> & { readonly warnings: readonly string[] } => {
  const { cluster } = given;
  const standby = exchangeNodes(cluster);
  const [from, to] = [servingPrimaryOf(cluster), servingPrimaryOf(standby)];
  swapNodes(given, cluster, reverse, eraOf(cluster) + 1);
  afterSwitch(given);
  return {
    // The watcher would overlook a lost primary for half a minute if the serving nodes were listed.
    nodesTouched: standby.nodes,
    whenLate: 'undo',
    writePauseMs: PAUSE_MS,
    dataAtRisk: `No acknowledged write: ${to.name} takes over only once it has everything that ${from.name} wrote.`,
    warnings: [
      'Connections are closed at the switch, and clients reconnect to the same addresses. The direct URL, which lists the nodes, changes.',
      ...(cluster.pool !== undefined && cluster.pool.mode === undefined
        ? [`Pooled clients stay connected. Their transactions get ${POOL_DRAIN_SECONDS} s to end.`]
        : []),
      BACKUP_FOLLOWS,
    ],
  };
};

const afterSwitch = ({ cluster, forwardStep }: Given): void => {
  const primary = servingPrimaryOf(exchangeNodes(cluster));
  forwardStep('confirm-routing', {
    title: `Protect ${primary.name} as the primary: by leases, and by synchronous replicas, where the cluster uses them.`,
    deadline: '2m',
    do: async ({ upgrade, endpoint, engine, machines }) => {
      // First, since the former primary would stop answering when the grants end.
      const told = allTold(await upgrade.waiveStandbyLease(), await endpoint.routeEndpoint());
      if (cluster.replication === 'sync') await engine.confirmByFollowers(primary.id);
      // On borrowed servers, a replica that was unreachable at the switch is still closed to clients.
      return allTold(told, (cluster.restricted ?? cluster.borrowing) && (await machines.enforceAllowlist()));
    },
    skippable: 'by-watcher',
  });
  forwardStep('end-archiving', {
    title: `Archive the rest of the log of version ${cluster.version}, if it is archived.`,
    nodes: cluster.nodes,
    deadline: '5m',
    do: ({ aside }) => aside.backups.endArchiving(),
    skippable: 'by-watcher',
  });
};

/** For a failover or a repair, once the upgrade's replication has ended. */
export const settleUpgrade = ({ forwardStep }: Pick<Given, 'forwardStep'>): void => {
  forwardStep('settle-upgrade', {
    title: 'Remove the fence and the replication of the upgrade from the serving nodes. It cannot switch or roll back afterwards.',
    deadline: '5m',
    do: async ({ upgrade }) => {
      await upgrade.settleUpgrade();
      await upgrade.endUpgrade();
    },
    skippable: 'by-watcher',
  });
};
