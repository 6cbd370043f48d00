import { setTimeout as delay } from 'node:timers/promises';
import {
  allTold,
  servingPrimaryOf,
  StaleFencingToken,
  type MigrationReadings,
  type OnTables,
  type Told,
  type UpgradeJob,
  type UpgradeNodes,
  type UpgradeSide,
} from '@holdfast/domain';
import { counted } from '@holdfast/domain/grammar';
import { PRIMARY_LOST, type StepContext, type UpgradeActivities, type UpgradeSwitch } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { accessFor, progressOf, type Ports } from './lib/backups/backup-jobs.js';
import { isGone, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { ConditionNotMet, problemOf, Refused } from './lib/calls/failures.js';
import { waiveLease } from './lib/failover/leases.js';
import { isLost, unlessLost } from './lib/failover/lost-node.js';
import { DRAIN_MS } from './lib/copies/both-sides.js';
import { expectNoLostSwitch } from './lib/copies/lost-switch.js';
import { expectPassed, listed } from './lib/copies/upgrade-findings.js';
import { openUpgrade, upgradeJobOf, upgradeNodesOf, type OpenUpgrade } from './lib/copies/upgrade-job.js';
import { admitClientsTo } from './lib/security/firewall.js';

/** How long clients or a failover wait for work that needs the standby nodes. */
const STANDBY_MS = 20_000;
const OTHER: Readonly<Record<UpgradeSide, UpgradeSide>> = { old: 'new', new: 'old' };

export class UpgradeActivitiesOnDriver implements UpgradeActivities {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly ports: Ports & { readonly migrations: MigrationReadings },
  ) {}

  async checkUpgrade(context: StepContext, version: string, accepted: readonly string[]): Promise<void> {
    const { upgrader, call, serving } = await openUpgrade(this.clusters, context);
    await expectNoLostSwitch(this.clusters, context, serving);
    expectPassed(serving, (await upgrader.check(call, await upgradeNodesOf(serving), version)).checks, accepted);
  }

  async beginUpgrade(context: StepContext, to: string): Promise<void> {
    const { clusterId } = context;
    const { call, serving } = await openUpgrade(this.clusters, context);
    await this.clusters.ledger.record(context, [{ type: 'UpgradeStarted', data: { clusterId, id: call.id, from: serving.cluster.version, to } }]);
    await this.ports.migrations.setObserved(clusterId, true);
  }

  async checkUpgradeNodes(context: StepContext, accepted: readonly string[]): Promise<Told> {
    const warnings = new Set<string>();
    const opened = await openUpgrade(this.clusters, context, warnings);
    expectPassed(opened.serving, await onBothSets(opened, (job) => opened.upgrader.checkNewNodes(job)), accepted);
    return noticeOf(warnings);
  }

  async copyForUpgrade(context: StepContext): Promise<Told> {
    const warnings = new Set<string>();
    const opened = await openUpgrade(this.clusters, context, warnings);
    // A copy of files keeps the new primary's server stopped.
    await onBothSets(opened, (job) => opened.upgrader.copy(job, showProgress(this.ports, context)), 'machine');
    return noticeOf(warnings);
  }

  async compareForUpgrade(context: StepContext): Promise<Told> {
    const opened = await openUpgrade(this.clusters, context);
    const { tables, rows, differences, skipped } = await onBothSets(opened, (job) =>
      opened.upgrader.compare(job, opened.side, showProgress(this.ports, context)),
    );
    if (differences.length > 0) {
      const found = listed(differences.map(({ table, problem }) => `${table}: ${problem}`));
      throw new Refused({ code: 'rows-differ', detail: `The copy differs, so nothing was switched. ${found} Upgrade again, with no schema change meanwhile.` });
    }
    await this.clusters.ledger.record(context, [{ type: 'UpgradeCopied', data: { clusterId: context.clusterId, tables, rows } }]);
    return {
      notice: listed([
        `${counted(rows, 'row')} in ${counted(tables, 'table')} ${rows === 1 ? 'is' : 'are'} equal.`,
        ...skipped.map((each) => `Not compared: ${each}`),
      ]),
    };
  }

  async isUpgradeCopied(context: StepContext): Promise<boolean> {
    return (await this.clusters.ledger.held(context)).upgrade?.isCopied === true;
  }

  async prepareUpgradeSwitch(context: StepContext, reverse: boolean): Promise<UpgradeSwitch> {
    const warnings = new Set<string>();
    const opened = await openUpgrade(this.clusters, context, warnings);
    return onBothSets(opened, async (job) => {
      // A copy on borrowed servers is closed to clients until now.
      const { primary, replicas } = job[OTHER[opened.side]];
      const standbyIds = [primary, ...replicas].map(({ machine }) => machine.id);
      if (opened.serving.cluster.borrowing !== undefined) await admitClientsTo(opened.serving, standbyIds);
      await opened.upgrader.prepare(job, opened.side, { reverse });
      return { reverse, replicaIds: [...job.old.replicas, ...job.new.replicas].map(({ machine }) => machine.id), ...noticeOf(warnings) };
    });
  }

  async handOverUpgrade(context: StepContext, order: UpgradeSwitch): Promise<void> {
    const opened = await openUpgrade(this.clusters, context);
    const problem = await problemOf(() => handOver(opened, order));
    if (problem !== undefined) throw new Refused({ code: 'hand-over-failed', detail: `${listed([problem])} The ${opened.side} nodes keep the writes.` });
  }

  async takeBackUpgrade(context: StepContext, after: 'prepare' | 'hand-over'): Promise<Told> {
    const opened = await openUpgrade(this.clusters, context);
    const { upgrader, serving, standby, side } = opened;
    if (serving.cluster.upgrade?.phase !== 'following') return undefined;
    const problem = (await this.clusters.isPrimaryUnreachable(serving.cluster))
      ? 'The primary is unreachable.'
      : await problemWithinLimit(opened, async (limited) => upgrader.takeBack(await upgradeJobOf(limited), side));
    if (problem === undefined) return undefined;
    const { id, name } = servingPrimaryOf(standby.cluster);
    if (await isGone(standby.provider, id)) await recordBroken(this.clusters, context, `The machine of ${name} is gone.`);
    else if (after === 'hand-over') await recordBroken(this.clusters, context, 'Replication could not be restored after a switch that failed.');
    return { notice: `The ${OTHER[side]} nodes may not be following. ${listed([problem])}` };
  }

  async openServingNodes(context: StepContext, order?: UpgradeSwitch): Promise<Told> {
    const opened = await openUpgrade(this.clusters, context);
    const { upgrader, call, side } = opened;
    const lost = await onServingNodes(this.clusters, opened, (nodes) => upgrader.open(call, side, nodes), order?.replicaIds);
    if (lost === undefined) return undefined;
    await recordBroken(this.clusters, context, lost);
    return { notice: `${lost} A failover or a repair opens the cluster.` };
  }

  async waiveStandbyLease(context: StepContext): Promise<Told> {
    const { serving, standby } = await openUpgrade(this.clusters, context);
    await expectNoLostSwitch(this.clusters, context, serving);
    const { id, name } = servingPrimaryOf(standby.cluster);
    return allTold((await waiveLease(standby, id)) && `The machine of ${name} is unreachable, so it may not be following.`);
  }

  async detachStandbyNodes(context: StepContext): Promise<void> {
    const opened = await openUpgrade(this.clusters, context);
    const { upgrader, serving, standby, side } = opened;
    if (standby.cluster.nodes.length === 0 || (await this.clusters.isPrimaryUnreachable(serving.cluster))) return;
    const problem = await problemWithinLimit(opened, async ({ call }) => upgrader.cleanUp(call, OTHER[side], await upgradeNodesOf(standby)));
    if (problem !== undefined) Context.current().log.warn('Standby nodes that are about to be destroyed were not detached.', { problem });
  }

  async settleUpgrade(context: StepContext): Promise<void> {
    const opened = await openUpgrade(this.clusters, context);
    const { upgrader, call, serving, side } = opened;
    if (serving.cluster.upgrade === undefined) return;
    const lost = await onServingNodes(this.clusters, opened, async (nodes) => {
      await upgrader.open(call, side, nodes);
      await upgrader.cleanUp(call, side, nodes);
    });
    if (lost === undefined) return this.clusters.ledger.record(context, [{ type: 'UpgradeSettled', data: { clusterId: context.clusterId } }]);
    await recordBroken(this.clusters, context, lost);
    throw new ConditionNotMet(PRIMARY_LOST, `${lost} A failover or a repair cleans up.`, undefined, true);
  }

  async expectUpgradeServing(context: StepContext): Promise<void> {
    const { upgrader, serving, call, side } = await openUpgrade(this.clusters, context);
    const { id, name } = servingPrimaryOf(serving.cluster);
    if (await isLost(serving, id, call.credentials)) {
      throw new ConditionNotMet(PRIMARY_LOST, `${name} is unreachable, so the standby nodes may have the only copy. Repair or fail over first.`, name, true);
    }
    // The endpoint's routing proves nothing once it has been set from restored facts.
    if (serving.cluster.upgrade?.isUnsettled === true || !(await upgrader.isFenced(call, side, await upgradeNodesOf(serving, [])))) return;
    const sentence =
      `${name} is recorded as the primary but has handed its writes to the standby nodes, for example before a control plane recovery. ` +
      'Nothing was destroyed. See docs/how-to/recover-from-a-disaster.md.';
    throw new ConditionNotMet('nodes-aside-serve', sentence, name, true);
  }

  async endUpgrade(context: StepContext): Promise<void> {
    const { id: clusterId, upgrade, aside } = await this.clusters.ledger.held(context);
    if (aside !== undefined || upgrade?.isUnsettled === true) return;
    if (upgrade !== undefined) await this.clusters.ledger.record(context, [{ type: 'UpgradeEnded', data: { clusterId } }]);
    await this.ports.migrations.setObserved(clusterId, false);
  }
}

const noticeOf = (warnings: ReadonlySet<string>): Told => (warnings.size === 0 ? undefined : { notice: listed([...warnings]) });

const recordBroken = ({ ledger }: ClusterAccess, context: StepContext, cause: string): Promise<void> =>
  ledger.record(context, [{ type: 'UpgradeBroken', data: { clusterId: context.clusterId, cause } }]);

/** The watcher cancels the operation for a lost serving primary. Nobody watches the standby one, so its loss is made final here. */
const onBothSets = async <R>(opened: OpenUpgrade, work: (job: UpgradeJob) => Promise<R>, watched?: 'machine'): Promise<R> => {
  const { standby, call } = opened;
  const credentials = watched === 'machine' ? undefined : call.credentials;
  const { id, name } = servingPrimaryOf(standby.cluster);
  const lost = new AbortController();
  const working = upgradeJobOf(opened).then((job) => work({ ...job, signal: AbortSignal.any([call.signal, lost.signal]) }));
  try {
    return await unlessLost(standby, id, credentials, working);
  } catch (error) {
    lost.abort();
    if (error instanceof StaleFencingToken || call.signal.aborted || !(await isLost(standby, id, credentials))) throw error;
    const sentence = `${name}, the primary of version ${standby.cluster.version}, is unreachable. Nothing was switched. Check its machine, and try again.`;
    throw new ConditionNotMet('standby-lost', sentence, name, true);
  }
};

/** Aborts the driver if the standby primary is lost, but always waits for its end: it must not fence or reverse anything after the undo. */
const handOver = async (opened: OpenUpgrade, { reverse, replicaIds }: UpgradeSwitch): Promise<void> => {
  const { upgrader, standby, call, side } = opened;
  const { id } = servingPrimaryOf(standby.cluster);
  const job = await unlessLost(standby, id, call.credentials, upgradeJobOf(opened, replicaIds));
  const lost = new AbortController();
  const working = upgrader.handOver({ ...job, signal: AbortSignal.any([call.signal, lost.signal]) }, side, { reverse, timeoutMs: DRAIN_MS });
  try {
    await unlessLost(standby, id, call.credentials, working);
  } catch (error) {
    lost.abort();
    await Promise.allSettled([working]);
    throw error;
  }
};

/** Returns a sentence if the primary is lost: waiting for it would keep the lock from a failover. */
const onServingNodes = async (
  clusters: ClusterAccess,
  { serving, call }: OpenUpgrade,
  work: (nodes: UpgradeNodes) => Promise<void>,
  replicaIds?: readonly string[],
): Promise<string | undefined> => {
  const { id, name } = servingPrimaryOf(serving.cluster);
  try {
    const working = upgradeNodesOf(serving, replicaIds).then(work);
    // One of the given replicas may have been lost since.
    await unlessLost(serving, id, call.credentials, replicaIds === undefined ? working : working.catch(() => upgradeNodesOf(serving).then(work)));
    return undefined;
  } catch (error) {
    if (error instanceof StaleFencingToken || call.signal.aborted) throw error;
    if (!(await clusters.isPrimaryUnreachable(serving.cluster)) && !(await isLost(serving, id, call.credentials))) throw error;
    return `The primary ${name} became unreachable during the upgrade.`;
  }
};

/** A machine that vanishes closes no connection, so the work is not waited for after its signal. */
const problemWithinLimit = (opened: OpenUpgrade, work: (limited: OpenUpgrade) => Promise<void>): Promise<string | undefined> => {
  const call = { ...opened.call, signal: AbortSignal.any([opened.call.signal, AbortSignal.timeout(STANDBY_MS)]) };
  return Promise.race([problemOf(() => work({ ...opened, call })), delay(STANDBY_MS, `No answer within ${STANDBY_MS / 1000} s.`, { ref: false })]);
};

const showProgress = (ports: Ports, context: StepContext): OnTables => {
  const show = progressOf(accessFor(ports, context), context, undefined, 0)(0);
  return (tables) => {
    const sum = (field: 'bytes' | 'totalBytes'): number => Math.round(tables.reduce((total, table) => total + table[field], 0));
    show({ doneBytes: sum('bytes'), totalBytes: Math.max(sum('bytes'), sum('totalBytes')) });
  };
};
