// The methods of upgrade-cluster that keep the machines.
import {
  eraOf,
  primaryOf,
  replicasOf,
  timeOf,
  topologyOf,
  trustedBackups,
  type BackupSubject,
  type ClusterNode,
  type Refusal,
  type UpgradeMethod,
  type Warning,
} from '@holdfast/domain';
import type { VersionStep } from '../../contracts/in-place-activities.js';
import type { Given, InputOf, RunbookGiven, RunbookSummary } from '../../lib/operation.js';
import { conflict } from '../../lib/plan-operation.js';
import type { NamedSteps } from '../shared/copies/switch-to-copy.js';
import { refuseRolling, rollNodes, type RollingChange, type RollingInput } from '../shared/rolling/rolling-change.js';
import { refuseWhileInspected } from '../clusters/stop-cluster.js';
import { upgradeOffline } from './upgrade-cluster.offline.js';

export const IN_PLACE_FIELDS = {
  withoutBackup: { type: 'flag', description: 'Upgrade on the same machines although there is no backup from the last hour. There is then no way back.' },
  checkOnly: { type: 'flag', description: 'For an upgrade on the same machines: only fetch the new version, check the data and measure. No server stops.' },
} as const;

export interface InPlaceInput extends InputOf<typeof IN_PLACE_FIELDS>, RollingInput {
  readonly version: string;
  readonly accept?: readonly string[];
  /** How long the newest test restore took. */
  readonly restoreMs?: number;
}

type Method = Exclude<UpgradeMethod, 'live'>;
type Subject = Pick<Given<InPlaceInput>, 'cluster' | 'input'>;

const FRESH_MS = 60 * 60_000;

const nodesLeft = ({ cluster, input }: Subject): ClusterNode[] => cluster.nodes.filter(({ version }) => version !== input.version);

/** Requires a recent point to restore, unless the upgrade is half done already. */
export const inPlaceWithBackups = <I extends InPlaceInput>(input: I, { cluster, backups, reading, now }: BackupSubject): { input: I; refusal?: Refusal } => {
  const usable = trustedBackups(backups).filter(({ era = 0 }) => era === eraOf(cluster));
  const restoreMs = usable.findLast(({ proof }) => proof?.outcome === 'proven')?.proof?.durationMs;
  const isFresh = usable.some((backup) => now.getTime() - Date.parse(reading.restorableUntil?.[backup.id] ?? timeOf(backup)) <= FRESH_MS);
  const hasBegun = nodesLeft({ cluster, input }).length < cluster.nodes.length;
  if (isFresh || hasBegun || input.withoutBackup || input.checkOnly) return { input: { ...input, ...(restoreMs !== undefined && { restoreMs }) } };
  const advice = `Run ./holdfast backups create ${cluster.name} --wait, or accept the risk (--without-backup).`;
  return { input, refusal: conflict('no-fresh-backup', `Only a backup can undo this upgrade, and ${cluster.name} has none from the last hour. ${advice}`) };
};

export const refuseInPlace = (given: Subject, method: Method): Refusal | undefined => {
  const { cluster } = given;
  const ahead = nodesLeft(given).find(({ version = cluster.version }) => version !== cluster.version);
  if (ahead !== undefined) return conflict('versions-mixed', `${ahead.name} already runs version ${ahead.version}. Upgrade to that version first.`);
  const unfit = cluster.nodes.find(({ status }) => status !== 'active');
  if (unfit !== undefined) return conflict('node-not-active', `${unfit.name} is ${unfit.status}. Repair ${cluster.name}, or remove the node, first.`);
  return refuseWhileInspected(cluster) ?? (method === 'rolling' ? refuseRolling(given, scopeOf(given)) : undefined);
};

/** An older server cannot copy the data of a newer one. */
const scopeOf = (given: Subject): Pick<RollingChange, 'nodes' | 'stops' | 'primary'> => ({
  nodes: nodesLeft(given),
  stops: 'server',
  primary: 'change-before-rejoin',
});

export const upgradeInPlace = (given: RunbookGiven<InPlaceInput>, method: Method, caveats: readonly Warning[] = []): RunbookSummary => {
  const { cluster, input } = given;
  const versions = { from: cluster.version, to: input.version };
  checkData(given, versions);
  if (input.checkOnly) return { nodesTouched: [], dataAtRisk: 'Nothing: the data is only read.', undo: 'There is nothing to undo.' };
  const summary = method === 'rolling' ? roll(given, versions) : offline(given, versions);
  const warning = input.withoutBackup
    ? 'There is no roll-back, and you have declined a fresh backup.'
    : 'There is no roll-back other than a backup from before, which lacks all later writes.';
  const warnings = [{ danger: warning }, ...(summary.warnings ?? []), ...caveats];
  return { ...summary, warnings, undo: 'Restore a backup from before the upgrade as a new cluster.' };
};

export type CheckStep = 'fetch-version' | 'check-data' | 'clean-up';

export const checkData = (given: Subject & NamedSteps<CheckStep>, versions: VersionStep): void => {
  const { cluster, input, step, forwardStep } = given;
  const nodes = nodesLeft(given);
  const checked = (primaryOf(cluster) ?? nodes[0] ?? cluster.nodes[0]) as ClusterNode;
  step('fetch-version', {
    title: `Fetch ${cluster.engine} ${versions.to}, while version ${versions.from} serves.`,
    nodes,
    deadline: '1h',
    do: async ({ engine, each }) => (await each(nodes, ({ id }) => engine.prepareInPlace(id, versions))).find(Boolean),
    noUndo: 'The packages stay, unused.',
  });
  const title = 'Remove the work files.';
  step('check-data', {
    title: `Check that version ${versions.to} can take the data.`,
    // The watcher cancels no step that lists only the primary.
    nodes: cluster.nodes,
    deadline: '2h',
    do: ({ engine }) => (input.checkOnly ? engine.checkInPlace(checked.id, versions) : engine.checkInPlace(checked.id, versions, input.accept ?? [])),
    undo: { title, do: ({ engine }) => engine.abandonInPlace(checked.id, versions), skippable: true },
  });
  if (input.checkOnly)
    forwardStep('clean-up', { title, deadline: '5m', do: ({ engine }) => engine.abandonInPlace(checked.id, versions), skippable: 'by-watcher' });
};

const roll = (given: RunbookGiven<InPlaceInput>, versions: VersionStep): Omit<RunbookSummary, 'undo'> => {
  const { cluster, step, forwardStep } = given;
  const upgraded = cluster.nodes.filter(({ version }) => version === versions.to);
  if (upgraded.length > 0) {
    step('finish-upgraded', {
      title: 'Update the system tables of the nodes that an earlier run has upgraded.',
      nodes: upgraded,
      deadline: '12h',
      do: async ({ engine, each }) => (await each(upgraded, ({ id }) => engine.finishInPlace(id, versions))).find(Boolean),
      noUndo: 'These nodes keep the new version.',
    });
  }
  const rolled = rollNodes(given, {
    ...scopeOf(given),
    verb: 'upgrade',
    deadline: '12h',
    whileStopped: async ({ engine }, { id }) => {
      await engine.convertInPlace(id, versions);
      await engine.commitInPlace(id, versions);
    },
    afterStart: ({ engine }, { id }) => engine.finishInPlace(id, versions),
  });
  forwardStep('publish-version', {
    title: `Record version ${versions.to}. A full backup follows.`,
    deadline: '1m',
    do: ({ record }) => record({ type: 'ClusterVersionChanged', version: versions.to, era: eraOf(cluster) + 1 }),
  });
  const mixed = topologyOf(cluster).hasShardPrimaries ? 'Add no nodes' : 'Add no nodes and change no schema';
  return { ...rolled, warnings: [...rolled.warnings, `If the upgrade stops half way, run it again. ${mixed} while versions are mixed.`] };
};

const offline = (given: RunbookGiven<InPlaceInput>, versions: VersionStep): Omit<RunbookSummary, 'undo'> => {
  const { cluster } = given;
  upgradeOffline(given, versions);
  const { pauseMs, basis } = estimate(given);
  const alone = 'Writes after the upgrade are only on the primary until a replica follows again, and no failover is possible until then.';
  const suspended = cluster.replication === 'sync' ? ' Synchronous replication is suspended meanwhile.' : '';
  return {
    nodesTouched: cluster.nodes,
    writePauseMs: pauseMs,
    dataAtRisk: replicasOf(cluster).length === 0 ? 'Nothing: the servers are shut down cleanly.' : `${alone}${suspended}`,
    warnings: [`Clients can neither read nor write during the pause. ${basis}`],
  };
};

const estimate = ({ cluster: { measuredUpgrade: measured }, input }: Subject): { pauseMs: number; basis: string } => {
  const better = '--rehearse measures the upgrade itself.';
  if (measured?.version === input.version) {
    const { durationMs: pauseMs, work, at } = measured;
    if (work === undefined) return { pauseMs, basis: `Its length was measured in the rehearsal of ${at.slice(0, 10)}.` };
    return { pauseMs, basis: `The estimate is a lower bound: the time that ${work} took on ${at.slice(0, 10)}. ${better}` };
  }
  if (input.restoreMs !== undefined) return { pauseMs: input.restoreMs, basis: `The estimate is rough: the time of the last test restore. ${better}` };
  return { pauseMs: 0, basis: `Its length has not been measured. --check-only can give a lower bound, and ${better}` };
};
