import {
  deploymentFaults,
  fullNodeCountOf,
  inheritanceOf,
  policyInWords,
  secondOf,
  STANDBY_CREATION,
  standbyFaults,
  whyNoSource,
  type DeployClusterInput,
  type Fault,
  type Inheritance,
  type RetentionPolicy,
  type Standby,
} from '@holdfast/domain';
import { ENGINES, specOf, traitsOf } from '@holdfast/engines/specs';
import { operation, type RunbookGiven } from '../../lib/operation.js';
import { invalid, namesOf } from '../../lib/plan-operation.js';
import { deploymentOf, RESTORE_INPUT } from '../backups/restore-backup.js';
import { GOES_WITH_THE_MACHINE, makeNodes, newNodes, openEndpoint } from '../shared/common-steps.js';
import { inheritSettings } from '../shared/copies/inheritance.js';
import { CLOUD_FIELDS } from '../shared/fields/cloud-fields.js';
import { endpointDemand } from '../shared/fields/endpoint-choice.js';
import { PLACEMENT_FIELDS } from '../shared/fields/placement-fields.js';
import { refuseWiderCopy } from '../shared/fields/stricter-copy.js';

const { nodes, provider, plan, region, address, addressOn, endpoint, allow } = RESTORE_INPUT;
const noBackups = {
  ...RESTORE_INPUT.noBackups,
  description: 'Schedule no backups for after a switch. By default its daily backups to the default repository begin when it takes over.',
} as const;

export const DELAY_FIELD = {
  type: 'duration',
  description: 'PostgreSQL, MySQL and MariaDB: apply each commit only this long after it was made, such as 1h. It is received at once.',
} as const;

const INPUT = {
  name: { ...RESTORE_INPUT.name, description: 'Name of the standby.', example: 'shop-west' },
  delayMs: DELAY_FIELD,
  version: { type: 'text', description: 'Major version. It must be the source’s, which is the default.' },
  ...{ nodes, provider, plan, region, address, addressOn, endpoint, noBackups, allow },
  ...CLOUD_FIELDS,
  ...PLACEMENT_FIELDS,
} as const;

type Input = DeployClusterInput & {
  readonly standby: Standby;
  readonly inherited: Inheritance;
  /** The source's, unless it has the preset. */
  readonly retention?: RetentionPolicy;
  readonly sourceHasSecond?: true;
};

/** A deployment whose nodes are copied from the source's primary and follow it. The source is not locked. What fails leaves nothing behind at either site. */
export const createStandby = operation<typeof INPUT, Input>({
  name: STANDBY_CREATION,
  summary: 'Creates a standby: a read-only cluster at another site that follows this one, and can take its place.',
  route: 'POST /v1/clusters/{cluster}/standbys',
  permission: 'standby.create',
  furtherPermission: () => 'cluster.create',
  command: 'standbys create <cluster>',
  examples: ['shop --name shop-west --label site=west', 'shop --name shop-west --region hel1 --nodes 1', 'shop --name shop-late --delay 4h'],
  confirm: false,
  input: INPUT,
  withBackups: ({ delayMs = 0, version, ...asked }, { cluster, backups, now }) => {
    const shape = { version: version ?? cluster.version, mode: cluster.mode, supportLevel: cluster.supportLevel, nodes: fullNodeCountOf(cluster) };
    // The source's labels and zones name its own site.
    const { hostLabels: _, zones: __, ...unplaced } = cluster;
    const { source: _source, ...like } = deploymentOf(unplaced, asked, { shape, parts: backups.backups.at(-1)?.parts ?? [] }, { backupId: '', backupAt: '' });
    const { settings: { alternativeNames: _names, ...settings } = {}, window, pool } = inheritanceOf('clone', cluster, now);
    const standby = {
      sourceId: cluster.id,
      sourceName: cluster.name,
      ...(delayMs !== 0 && { delayMs }),
      ...(cluster.replication === 'sync' && { isSync: true as const }),
    };
    const onNodes = cluster.endpointOnNodes?.dnsName !== undefined && asked.endpoint === undefined && { endpoint: 'nodes' as const };
    const ofBackups = { ...(backups.policy && { retention: backups.policy }), ...(secondOf(backups) && { sourceHasSecond: true as const }) };
    const input: Input = { ...like, ...onNodes, ...ofBackups, replication: 'async', standby, inherited: { settings, window, pool } };
    const [fault, ...others] = standbyFaults(specOf(cluster.engine), cluster, input);
    const refusal = fault === undefined ? (whyNoSource(cluster) ?? refuseWiderCopy(cluster, asked)) : invalid(fault, ...others);
    return refusal === undefined ? { input } : { refusal };
  },
  refuse: ({ input, offer }) => {
    const faults = deploymentFaults(ENGINES, input, offer);
    return faults.length === 0 ? undefined : invalid(...(faults as [Fault, ...Fault[]]));
  },
  runbook: (given) => {
    const { cluster, input, step, forwardStep } = given;
    const { sourceId, sourceName, isSync } = input.standby;
    const made = newNodes(
      cluster,
      Array.from({ length: input.nodes }, (_, at) => ({ role: at === 0 ? ('primary' as const) : ('replica' as const) })),
      cluster.plan,
    );
    const join = (): unknown =>
      step('join-source', {
        title: `Register with ${sourceName}, and copy its CA, passwords and settings.`,
        deadline: '2m',
        do: ({ standby }) => standby.joinSource(),
        undo: {
          title: `Let ${sourceName} forget the standby, and destroy the copied passwords.`,
          do: async ({ standby, destroySecrets }) => {
            const told = await standby.releaseSource(sourceId, namesOf(made));
            await standby.leaveSource(sourceId, told?.notice !== undefined);
            await destroySecrets();
            return told;
          },
        },
      });
    makeNodes(given, made, { endpoint: true, beforeMachines: join });
    step('copy-source', {
      title: `Copy the primary of ${sourceName} to ${namesOf(made).join(', ')}, one at a time, and start replication.`,
      nodes: made,
      deadline: '12h',
      do: async ({ engine }) => {
        const firstId = made[0]?.id ?? '';
        for (const { id } of made) {
          await engine.reserveReplicas(firstId, [id]);
          await engine.cloneReplica(id, firstId);
          await engine.startReplica(id, firstId);
        }
      },
      noUndo: GOES_WITH_THE_MACHINE,
    });
    openEndpoint(given);
    inheritSettings(given, input.inherited);
    forwardStep('publish', { title: 'Mark the standby as running.', deadline: '1m', do: ({ record }) => record({ type: 'ClusterDeployed' }) });
    inheritRetention(given);
    return {
      ...{ writes: 'none', dataAtRisk: `Nothing: ${sourceName} is only read.`, undo: `Delete ${cluster.name}.` },
      ...{ nodesTouched: made, makes: made, ...endpointDemand(cluster) },
      warnings: [
        `It has the users, passwords and CA of ${sourceName}, and takes no backups until it takes over.`,
        ...(input.sourceHasSecond
          ? [`It does not get the second repository of ${sourceName}: run ./holdfast backups configure-second ${cluster.name} KIND URL`]
          : []),
        `Each of its nodes receives the whole log from ${sourceName}, so its traffic between the sites grows with their number.`,
        `While it exists, ${sourceName} cannot be upgraded to another major version, restored in place, released or deleted.`,
        ...(isSync === true && traitsOf(cluster.engine).standby === 'immediate'
          ? [`Its nodes count for min-replicas-to-write and WAIT at ${sourceName}, although no failover chooses them. Add ${made.length} to WAIT.`]
          : []),
        ...(isSync === true && made.length === 1 ? [`With one node, it would not be synchronous after a switch, as ${sourceName} is.`] : []),
      ],
    };
  },
});

/** After the point of no return, so that a standby that is undone leaves no facts of backups to be looked after. */
const inheritRetention = ({ input: { retention, standby }, forwardStep }: RunbookGiven<Input>): void => {
  if (retention === undefined) return;
  forwardStep('inherit-retention', {
    title: `Set the retention of ${standby.sourceName}: ${policyInWords(retention)}.`,
    deadline: '1m',
    do: ({ backups }) => backups.inheritRetention(retention),
  });
};
