import {
  byTopology,
  nextUpgradeStep,
  parameterRefusal,
  servingSideOf,
  supplyRefusal,
  transferRefusal,
  transferWarnings,
  upgradePathOf,
  type ClusterShape,
  type Offer,
  type Refusal,
  type UpgradeMethod,
  type UpgradePath,
} from '@holdfast/domain';
import { findEngine, specOf } from '@holdfast/engines/specs';
import { operation, type InputOf } from '../../lib/operation.js';
import { conflict, invalid } from '../../lib/plan-operation.js';
import { SIZE_FIELDS } from '../shared/fields/cloud-fields.js';
import { refusalOfEngine } from '../shared/peers-rules.js';
import { HOST_FIELDS } from '../shared/fields/placement-fields.js';
import { ROLLING_INPUT } from '../shared/rolling/rolling-change.js';
import { refuseWhileInspected } from '../clusters/stop-cluster.js';
import { IN_PLACE_FIELDS, inPlaceWithBackups, refuseInPlace, upgradeInPlace } from './upgrade-cluster.in-place.js';
import { upgradeLive } from './upgrade-cluster.live.js';
import { BORROW_FIELDS, borrowingAdvice, refuseBorrowing, refuseSingleCopy } from '../shared/copies/borrowing.js';
import { forBackupState, refuseUnlessFollowing, withBackupState, type BackupState } from '../shared/copies/upgrade-switch.js';

const FOR_NEW_NODES = { ...HOST_FIELDS, ...SIZE_FIELDS } as const;
const FOR_SAME_NODES = { ...IN_PLACE_FIELDS, ...ROLLING_INPUT } as const;

const INPUT = {
  version: { type: 'text', required: true, description: 'The new major version.', example: '18' },
  accept: { type: 'texts', option: '--accept <check>', description: 'The name of an amber check whose risk you accept.' },
  offline: { type: 'flag', description: 'Upgrade on the same machines, while the cluster is down.' },
  oneWay: { type: 'flag', description: 'Do not replicate back to the old nodes. You cannot roll back afterwards.' },
  ...BORROW_FIELDS,
  ...FOR_SAME_NODES,
  ...FOR_NEW_NODES,
} as const;

type Input = InputOf<typeof INPUT> & BackupState;
type Choice = UpgradePath & { readonly method: UpgradeMethod };

/** Chooses a method, and leaves the steps to `upgradeLive` or `upgradeInPlace`. */
export const upgradeCluster = operation<typeof INPUT, Input>({
  name: 'upgrade-cluster',
  summary: 'Upgrades a cluster to a newer major version.',
  route: 'POST /v1/clusters/{cluster}/upgrade',
  permission: 'cluster.upgrade',
  command: 'clusters upgrade <cluster>',
  examples: ['shop --version 18 --plan-only', 'shop --version 18 --confirm shop --wait', 'shop --version 18 --offline --confirm shop'],
  confirm: true,
  duringMigration: 'never',
  input: INPUT,
  makesNodes: true,
  withBackups: (input, subject) => {
    const choice = choose(subject.cluster, input);
    return 'refusal' in choice || choice.method === 'live' ? withBackupState(input, subject) : inPlaceWithBackups(input, subject);
  },
  refuse: ({ cluster, input, offer }) => {
    const choice = choose(cluster, input);
    if ('refusal' in choice) return choice.refusal;
    const { upgrade } = cluster;
    const common = refuseUnused(cluster, input, choice) ?? refuseWhileInspected(cluster);
    if (upgrade !== undefined) return common ?? refuseUnlessFollowing(cluster, upgrade) ?? (cluster.borrowing && refuseSingleCopy(cluster, input));
    const unfit = common ?? refuseState(cluster) ?? parameterRefusal(specOf(cluster.engine), cluster, input.version);
    return unfit ?? (choice.method === 'live' ? refuseLive(cluster, input, choice, offer) : refuseInPlace({ cluster, input }, choice.method));
  },
  changes: ({ cluster, input }) => (input.checkOnly ? [] : [{ name: 'version', from: cluster.version, to: input.version }]),
  runbook: (given) => {
    const choice = choose(given.cluster, given.input) as Choice;
    const summary =
      choice.method === 'live' ? forBackupState(given.input, upgradeLive(given, choice)) : upgradeInPlace(given, choice.method, choice.inPlaceCaveats);
    return { ...summary, warnings: [...(summary.warnings ?? []), ...transferWarnings(specOf(given.cluster.engine), 'upgrade', given.cluster)] };
  },
});

export const choose = (cluster: ClusterShape, { version, offline }: Input): Choice | { readonly refusal: Refusal } => {
  const { name, upgrade } = cluster;
  if (upgrade !== undefined && (servingSideOf(cluster) === 'new' || version !== upgrade.to || offline === true)) {
    return { refusal: conflict('upgrade-not-finished', `The upgrade of ${name} to ${upgrade.to} is not finished. ${nextUpgradeStep(cluster, upgrade)}`) };
  }
  const path = upgradePathOf(specOf(cluster.engine), cluster, version);
  if ('refusal' in path) return path;
  const built = byTopology<typeof path.methods>(cluster, {
    'primary-replica': ['live', 'offline', 'rolling'],
    group: ['offline', 'rolling'],
    slots: ['rolling'],
    peers: [],
  });
  if (built.length === 0)
    return { refusal: refusalOfEngine(cluster, 'upgrade-not-built', 'cannot be upgraded by Holdfast. Deploy a new cluster, and copy the data.') };
  const method = path.methods.find((each) => (each === 'offline') === (offline === true) && built.includes(each));
  if (method !== undefined) return { ...path, method };
  const onlyOffline = [`Cluster ${name} can be upgraded only while it is down.`, path.whyOffline, 'Add --offline.'].filter(Boolean).join(' ');
  const detail = offline === true ? `Cluster ${name} has no offline upgrade. Leave out --offline.` : onlyOffline;
  return { refusal: conflict('upgrade-method-not-built', detail) };
};

/** The catalogue's newer major versions, newest first, with the reason if the cluster cannot be upgraded to one directly. */
export const newerVersionsOf = (cluster: ClusterShape): { version: string; whyNot?: string }[] => {
  const versions: readonly string[] = findEngine(cluster.engine)?.versions ?? [];
  return versions.slice(0, Math.max(0, versions.indexOf(cluster.version))).map((version) => {
    const [online, offline] = [choose(cluster, { version }), choose(cluster, { version, offline: true })];
    return { version, ...('refusal' in online && 'refusal' in offline && { whyNot: online.refusal.detail }) };
  });
};

const refuseUnused = ({ upgrade }: ClusterShape, input: Input, { method }: Choice): Refusal | undefined => {
  const isLive = method === 'live';
  const field = Object.keys({ ...(isLive ? FOR_SAME_NODES : BORROW_FIELDS), ...((!isLive || upgrade !== undefined) && FOR_NEW_NODES) }).find(
    (name) => name in input,
  );
  if (field === undefined) return undefined;
  const why = field in FOR_SAME_NODES ? 'is live, on new machines' : 'makes no machines';
  const advice = isLive && input.checkOnly ? 'Try it on a copy with --rehearse, or add --offline to check an offline upgrade.' : 'Leave that out.';
  return invalid({ field, code: 'contradicting-options', detail: `This upgrade ${why}, so it cannot use ${field}. ${advice}` });
};

const refuseState = (cluster: ClusterShape): Refusal | undefined => {
  const { name, aside, engine } = cluster;
  if (aside !== undefined) return conflict('restore-not-accepted', `Cluster ${name} has a restore in place. First run ./holdfast backups accept ${name}`);
  return transferRefusal(specOf(engine), 'upgrade', cluster);
};

const refuseLive = (cluster: ClusterShape, input: Input, { methods }: UpgradePath, { machines }: Offer): Refusal | undefined => {
  const { name, version, nodes, logins = {} } = cluster;
  const odd = nodes.find((node) => node.status !== 'active' || (node.version ?? version) !== version);
  if (odd !== undefined) return conflict('node-not-active', `${odd.name} does not serve version ${version}. Repair the cluster, or remove the node.`);
  // The former password could not be retired in time.
  if (Object.values(logins).some(({ formerValidUntil }) => formerValidUntil !== undefined)) {
    return conflict(
      'rotation-not-finished',
      `A former password of ${name} is still valid. Wait until it expires, or run ./holdfast credentials retire ${name}`,
    );
  }
  if (input.borrowServers) return refuseBorrowing(cluster, input);
  const missing = machines && supplyRefusal({ nodes: nodes.length, endpoint: false }, machines);
  const offline = methods.includes('offline') ? ' With --offline, it is upgraded on its own machines.' : '';
  return missing && { ...missing, detail: `${missing.detail} ${borrowingAdvice(cluster)}${offline}` };
};
