import {
  byTopology, hasShardOnEachNode, isSingleNode, chooseRestoreSource, deploymentFaults, deploymentLike, findProvider, modeWithNodes, timeOf,
  defaultPlanFor, HOST_PLAN, isCloudProvider, privateAllowlist, parametersFor, type BackupSubject, type DeployClusterInput, type Fault, type RestoreSource,
  bucketChoiceOf, type NewClusterTransfer,
} from '@holdfast/domain';
import { ENGINES, specOf } from '@holdfast/engines/specs';
import { BUCKET_FIELDS, requireWholeKey } from '../shared/fields/bucket-fields.js';
import { CLOUD_FIELDS, cloudChoiceOf } from '../shared/fields/cloud-fields.js';
import { DECLINED, NO_BACKUPS_FIELD } from '../shared/default-backups.js';
import { ENDPOINT_FIELDS } from '../shared/fields/endpoint-choice.js';
import { endpointLike } from '../shared/endpoint-steps.js';
import { operation, type InputOf, type Operation, type Resolved } from '../../lib/operation.js';
import { invalid } from '../../lib/plan-operation.js';
import { deployCluster } from '../clusters/deploy-cluster.js';
import { lockingFaults, withInheritance } from '../shared/copies/inheritance.js';
import { refuseGrowth } from '../shared/peers-rules.js';
import { inheritedPlacement, PLACEMENT_FIELDS, placementOf } from '../shared/fields/placement-fields.js';
import { refuseWiderCopy, STRICTER_FIELDS, stricterChoiceOf } from '../shared/fields/stricter-copy.js';
import { withDangers } from '../../lib/plan-review.js';

export const FROM_SECOND = {
  fromSecond: { type: 'flag', description: 'Read from the second repository, which may lack the newest data.' },
} as const;

export const RESTORE_POINT = {
  backup: { type: 'text', description: 'The backup’s id. Without an id or a time, the latest data is restored.' },
  at: { type: 'text', option: '--at <time>', description: 'Restore every commit up to this time, and none after it.', example: '2026-11-21T12:00:01Z' },
  ...FROM_SECOND,
} as const;

export const RESTORE_INPUT = {
  name: { type: 'text', required: true, description: 'Name of the new cluster.', example: 'shop-restored' },
  ...RESTORE_POINT,
  ...ENDPOINT_FIELDS,
  nodes: { type: 'number', description: 'Number of nodes. Default: the same as the source.' },
  provider: { type: 'text', description: 'Default: the source’s provider.' },
  plan: { type: 'text', description: 'Machine size. Default: the source’s size.' },
  region: { type: 'text', description: 'Default: the source’s region, or the first one of another provider.' },
  ...CLOUD_FIELDS,
  noBackups: NO_BACKUPS_FIELD,
  lockUsers: { type: 'flag', description: 'Take the passwords from your own database users in the copy. They keep their rights.' },
  ...PLACEMENT_FIELDS,
  ...BUCKET_FIELDS,
  ...STRICTER_FIELDS,
} as const;

export const refuseDeployment: NonNullable<Operation<never, DeployClusterInput>['refuse']> = ({ input, offer }) => {
  const faults = [...deploymentFaults(ENGINES, input, offer), ...lockingFaults(input)];
  return faults.length === 0 ? undefined : invalid(...(faults as [Fault, ...Fault[]]));
};

/** A deployment whose first nodes are filled from a backup. The source is only read, and may be running, broken or deleted. What fails leaves nothing behind. */
export const restoreBackup = operation<typeof RESTORE_INPUT, DeployClusterInput>({
  name: 'restore-backup',
  summary: 'Restores a backup, or a point in time, as a new cluster.',
  route: 'POST /v1/clusters/{cluster}/restores',
  permission: 'backup.restore',
  furtherPermission: () => 'cluster.create',
  command: 'backups restore <cluster>',
  examples: ['shop --name shop-copy', 'shop --name before-the-drop --at 2026-11-21T12:00:01Z --nodes 1', 'shop --name shop-copy --backup b-6f2b8f8e7a11', 'shop --in-place --at 2026-11-21T12:00:01Z'],
  confirm: false,
  input: RESTORE_INPUT,
  expand: requireWholeKey,
  withBackups: (input, subject) => deploymentFrom(subject, input, 'restore'),
  refuse: refuseDeployment,
  runbook: (given) => {
    const { warnings = [], ...summary } = deployCluster.runbook(given);
    return { ...summary, warnings: [...warnings, ...withDangers(given.input.source?.warnings ?? [], given.input.source?.dangers)] };
  },
});

export const deploymentFrom = (subject: BackupSubject, asked: InputOf<typeof RESTORE_INPUT>, transfer: NewClusterTransfer): Resolved<DeployClusterInput> => {
  const refusal = refuseWiderCopy(subject.cluster, asked);
  if (refusal !== undefined) return { refusal };
  const point = chooseRestoreSource(specOf(subject.cluster.engine), subject, asked);
  if ('refusal' in point) return point;
  const { backup, warnings: ofBackup, ...how } = point;
  const source = { backupId: backup.id, backupAt: timeOf(backup), ...how, ...(transfer === 'undelete' && { isUndeletion: true as const }) };
  const input = withInheritance(transfer, subject, deploymentOf(subject.cluster, asked, backup, source), backup);
  const { warnings = [], ...inherited } = input.source as RestoreSource;
  return { input: { ...input, source: { ...inherited, warnings: [...ofBackup, ...warnings] } } };
};

/** Where the data does not fit another number of nodes, the result is a shape that the rules refuse. */
const otherShapeOfPeers = (like: DeployClusterInput, count: number): Partial<DeployClusterInput> => {
  if (hasShardOnEachNode(like)) return count < like.nodes ? { shards: like.nodes } : {};
  return isSingleNode(like) && refuseGrowth(like) !== undefined ? {} : { mode: modeWithNodes(like, count) };
};

export const deploymentOf = (
  cluster: BackupSubject['cluster'],
  { name, nodes, provider, plan, noBackups, lockUsers, ...asked }: InputOf<typeof RESTORE_INPUT>,
  backup: Parameters<typeof deploymentLike>[1],
  source: Omit<RestoreSource, 'clusterId'>,
): DeployClusterInput => {
  const { id: clusterId, engine } = cluster;
  const parameters = parametersFor(specOf(engine), cluster, backup.shape.version);
  const { private: wasPrivate, ...like } = deploymentLike(cluster, backup);
  // Other providers have no public addresses of their own.
  const isPrivate = asked.private === true || (wasPrivate === true && isCloudProvider(provider ?? like.provider));
  const staysOnCloud = isCloudProvider(like.provider) && (provider ?? like.provider) === like.provider;
  const count = nodes ?? like.nodes;
  const defaultPlan = defaultPlanFor(specOf(engine), provider ?? like.provider);
  return {
    ...{ ...like, name, nodes: count, plan: plan ?? (like.plan === HOST_PLAN && !staysOnCloud ? defaultPlan : like.plan) },
    ...endpointLike(cluster, asked, provider),
    ...byTopology<Partial<DeployClusterInput>>(like, {
      'primary-replica': count === 1 ? { mode: 'single', replication: 'async' } : { mode: 'primary-replica' },
      group: {},
      slots: {},
      peers: count === like.nodes ? {} : otherShapeOfPeers(like, count),
    }),
    ...(provider !== undefined && !staysOnCloud && { provider, region: findProvider(provider)?.regions[0] ?? '' }),
    ...(asked.region !== undefined && { region: asked.region }),
    ...cloudChoiceOf(asked),
    ...(isPrivate && { private: true, allowlist: privateAllowlist(like.allowlist) }),
    ...bucketChoiceOf(asked),
    ...stricterChoiceOf(asked),
    ...(noBackups && DECLINED),
    ...((provider ?? like.provider) === like.provider && inheritedPlacement(cluster, count)),
    ...placementOf(asked),
    source: { clusterId, ...source, ...(parameters && { parameters }), ...(lockUsers && { locksUsers: true }) },
  };
};
