import {
  asideServedUntil, CLUSTER_STATUS_WORDS, hasManagedFailover, healthOfCluster, healthOfNode, maintenanceOf, MIGRATION_PHASES, nextStepOf,
  NODE_CONDITIONS, NODE_ROLES, localeChoiceOf, maxLagMsOf, replaceAfterMsOf, seedsOf, statusWord, topologyOf, withheldNodes, writerOf, type Caller,
  clientAddressOf, costOfCluster, worstPeerReport, type ClusterNode, type ClusterReadings, type ExistingCluster,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { z } from 'zod';
import { softwareView } from './software.view.js';
import type { ExistingHistory } from '../clusters/cluster-locator.js';
import { operationKind } from '../operations/operation-request.js';
import { cloudMachineView, costView, viewCloudMachine } from './cost.view.js';
import { endpointView, viewEndpoint } from './endpoint.view.js';
import { newerVersionsField, upgradeView, viewUpgrade } from './upgrade.view.js';
import { operationState, stepProblem } from './operation.view.js';
import { safetyView, viewSafety } from './safety.view.js';
import { measuredDrills } from './availability.view.js';
import { scheduleFields, viewScheduleFields } from './schedule.view.js';
import { linkedStandbyView, siteView, standbyView, viewSites } from './standby.view.js';

const evidence = z.string().optional().meta({ description: 'What was observed; absent if healthy.' });
const since = z.iso.datetime().optional();
const pendingRestart = z.array(z.string()).readonly().optional().meta({ description: 'Parameters that take effect only after a restart.' });
const changeNote = z.object({ by: z.string(), at: z.string(), reason: z.string().optional() });
const maintenance = changeNote
  .extend({ until: z.iso.datetime() })
  .optional()
  .meta({ description: 'Automatic failover and repair are suspended until then. Includes who requested it and why.' });

const keptData = z
  .object({ path: z.string(), contents: z.enum(['data', 'log']), keptUntil: z.iso.datetime(), upstreamPosition: z.string().optional() })
  .meta({ id: 'KeptData', description: 'Data preserved on the machine when the node rejoined as a replica. Removed earlier when the disk is nearly full.' });

const peerView = z
  .object({
    data: z.enum(['complete', 'degraded', 'unavailable']).meta({ description: '`degraded`: some data lacks a copy.' }),
    detail: z.string().meta({ description: 'In the engine’s own terms.' }),
    membersUp: z.int(),
    isLeader: z.boolean(),
    warnings: z.array(z.string()).readonly(),
  })
  .meta({ id: 'PeerReport', description: 'The cluster as this node sees it. Only for engines whose servers are peers.' });

export const nodeView = z
  .object({
    id: z.string(),
    name: z.string(),
    ordinal: z.int(),
    role: z.enum(NODE_ROLES),
    shard: z.int().optional().meta({ description: 'Number of its shard, from 1; only in a sharded cluster.' }),
    slots: z.int().optional().meta({ description: 'How many slots it served when they were last rebalanced; only for a shard’s primary.' }),
    status: z.enum(['reserved', 'provisioned', 'configured', 'active', 'fenced', 'stopped']),
    priority: z.enum(['preferred', 'never']).optional().meta({ description: 'Whether it is chosen first as the primary, or never. Absent: normal.' }),
    drained: z.literal(true).optional().meta({ description: 'Clients are routed to other nodes until it is put back.' }),
    plan: z.string(),
    version: z.string().optional().meta({ description: 'The node’s engine version; if absent, the cluster’s.' }),
    software: softwareView.optional(),
    address: z.string().optional(),
    port: z.int().optional(),
    host: z.string().optional().meta({ description: 'Provider ssh: the id of its host. Absent with `at`.' }),
    zone: z.string().optional().meta({ description: 'The zone that its host has now. Absent with `at`.' }),
    certificate: z.object({ issuedAt: z.iso.datetime(), expiresAt: z.iso.datetime(), onlyEncrypted: z.boolean() }).optional().meta({ description: 'Absent if connections are not encrypted.' }),
    cloud: cloudMachineView.optional(),
    kept: keptData.optional(),
    inspectionPort: z.int().optional().meta({ description: 'Port of the read-only server on its preserved data, while there is one.' }),
    health: z
      .object({ condition: z.enum(NODE_CONDITIONS), evidence, since, pendingRestart, peer: peerView.optional() })
      .optional()
      .meta({
        description: 'Its server’s state as of a second ago. `unknown`: it cannot be determined. Absent for a node that is not yet in service, and with `at`.',
      }),
    maintenance,
  })
  .meta({ id: 'Node' });
export type NodeView = z.infer<typeof nodeView>;

export const clusterView = z
  .object({
    id: z.string(),
    name: z.string(),
    generation: z.int().meta({ description: 'Counts the clusters that have had this name.' }),
    released: z.array(z.object({ id: z.string(), name: z.string(), address: z.string() })).readonly().optional()
      .meta({ description: 'With the status `deleted`: the cluster was released, and runs on these servers without Holdfast.' }),
    undeletedAs: z.string().optional().meta({ description: 'Of a deleted cluster that was undeleted: the id that it has now.' }),
    status: z.enum(CLUSTER_STATUS_WORDS),
    health: z
      .object({
        state: z.enum(['healthy', 'degraded', 'unknown']),
        evidence,
        since,
        advice: z.string().optional().meta({ description: 'What Holdfast is doing about it, and the command to run if that does not help.' }),
      })
      .optional()
      .meta({ description: 'The servers’ state as of a second ago. `degraded`: at least one is not working as expected, and no running operation explains it. Absent with `at`.' }),
    peers: z
      .object({
        report: z.string().optional().meta({ description: 'The cluster’s state in the engine’s own terms: the worst that a node reports.' }),
        safeWrites: z.string().meta({ description: 'Which writes survive the loss of a node.' }),
        restoreGives: z.string().meta({ description: 'What a restore gives, and what it does not.' }),
      })
      .optional()
      .meta({ description: 'Only for engines whose servers elect leaders and move data by themselves. `replication` does not apply to them.' }),
    safety: safetyView.optional().meta({ description: 'Absent with `at`.' }),
    standby: standbyView.optional(),
    standbys: z.array(linkedStandbyView).optional().meta({ description: 'The standbys that follow this cluster. Absent if it has none.' }),
    engine: z.string(),
    version: z.string(),
    mode: z.enum(['single', 'primary-replica', 'multi-primary', 'sharded']),
    replication: z.enum(['async', 'sync']),
    provider: z.string(),
    region: z.string(),
    cloudAccountId: z.string().optional(),
    private: z.literal(true).optional().meta({ description: 'Clients connect only in the cloud’s private network, and all addresses shown are private.' }),
    cost: costView.optional(),
    plan: z.string(),
    labels: z.record(z.string(), z.string()).optional().meta({ description: 'Absent if it has none.' }),
    hostLabels: z.record(z.string(), z.string()).optional().meta({ description: 'The labels that the hosts of new nodes must have.' }),
    zones: z.int().optional().meta({ description: 'The minimum number of zones that its nodes must span.' }),
    supportLevel: z.int(),
    backups: z
      .object({ summary: z.string(), needsRecoveryFile: z.literal(true).optional(), failingSince: z.iso.datetime().optional() })
      .optional()
      .meta({ description: 'Absent with `at`.' }),
    terminationProtection: z.boolean(),
    autoFailover: z.boolean().optional().meta({
      description: 'This and the two other failover settings apply only to a cluster with one primary and replicas.',
    }),
    maxLossBytes: z.int().optional(),
    failoversPerHour: z.int().optional(),
    replaceAfterMs: z.int().optional().meta({ description: 'Groups, shards and clouds: after how long a lost node is replaced; 0: never.' }),
    diskLimitBytes: z.int().optional().meta({ description: 'Only on clouds: each node’s disk grows automatically up to this size; 0: never.' }),
    maxLagMs: z.int().optional().meta({ description: 'How far a replica or member may be behind before it is `lagging`. Absent for one node, peers and standbys.' }),
    settingsChanged: z.record(z.string(), changeNote).optional().meta({ description: 'Who last changed each setting, by setting name.' }),
    maintenance,
    ...scheduleFields.shape,
    drills: measuredDrills,
    leased: z.boolean().optional().meta({
      description:
        'Whether the primary serves only while it holds a lease, so that a replica can take over when its machine is unreachable. Present with `autoFailover`.',
    }),
    locale: z.string().optional().meta({ description: 'PostgreSQL: this and the encoding only if they were chosen at deployment.' }),
    encoding: z.string().optional(),
    alternativeNames: z.array(z.string()).meta({ description: 'DNS names and addresses that certificates include besides those of the machines.' }),
    hasFormerPasswords: z.literal(true).optional().meta({ description: 'A rotation of Holdfast’s own passwords is unfinished: the former ones may still work.' }),
    nextCa: z
      .object({ subject: z.string(), fingerprint: z.string(), expiresAt: z.string() })
      .optional()
      .meta({ description: 'While the CA is being replaced: the CA that clients must trust too. The fingerprint is SHA-256.' }),
    parameters: z.record(z.string(), z.string()).meta({ description: 'Parameters that users have set on every server, by the engine’s own names.' }),
    nodes: z.array(nodeView),
    endpointSoftware: softwareView.optional().meta({ description: 'Only for an endpoint on a dedicated machine.' }),
    fullNodeCount: z.int().optional().meta({ description: 'While servers are borrowed for a restore or an upgrade: the number of nodes that it returns to.' }),
    aside: z
      .object({ nodes: z.array(z.string()), servedUntil: z.iso.datetime().optional() })
      .optional()
      .meta({ description: 'Names of the nodes that a restore in place builds, or, with `servedUntil`, has replaced and keeps until it is accepted.' }),
    newerVersions: newerVersionsField,
    upgrade: upgradeView.optional().meta({ description: 'A live upgrade, until it is finished. The nodes of the other version are in `aside`.' }),
    migration: z.object({ phase: z.enum(MIGRATION_PHASES), next: z.string() }).optional().meta({ description: 'From its start until it is finished or cancelled.' }),
    endpoint: endpointView.optional().meta({ description: 'Absent for shards and peers: see seeds.' }),
    seeds: z.array(z.string()).optional().meta({
      description: 'Only without an endpoint: `host:port` of each node in service, primaries first. A client can connect to any of them.',
    }),
    operation: z.object({ id: z.string(), kind: operationKind }).optional().meta({ description: 'The operation that is running now.' }),
    requestedAt: z.iso.datetime(),
    changedAt: z.iso.datetime(),
    position: z.string().meta({ description: 'Of the newest event.' }),
  })
  .meta({ id: 'Cluster' });
export type ClusterView = z.infer<typeof clusterView>;

/** A cluster in a list. */
export const clusterRow = clusterView
  .pick({ id: true, name: true, status: true, engine: true, version: true, mode: true, replication: true, provider: true, region: true, plan: true, labels: true, terminationProtection: true })
  .extend({ health: z.enum(['healthy', 'degraded', 'unknown']).optional(), nodeCount: z.int(), operationId: z.string().optional(), requestedAt: z.iso.datetime(), changedAt: z.iso.datetime() })
  .extend({
    evidence,
    since,
    operationKind: operationKind.optional(),
    standby: standbyView.optional(),
    standbys: z.array(siteView).optional(),
    nodes: z.array(nodeView.pick({ name: true, role: true, address: true }).extend({ condition: z.enum(NODE_CONDITIONS).optional() })),
  })
  .meta({ id: 'ClusterRow' });
export type ClusterRow = z.infer<typeof clusterRow>;

/** Combines the cluster's facts with the watcher's readings. Views of the past have no readings. */
export const viewCluster = (history: ExistingHistory, seen?: ClusterReadings, now = new Date()): ClusterView => {
  const { cluster } = history;
  const { autoFailover, maxLossBytes, failoversPerHour, settingsChanged } = cluster;
  const replaceAfterMs = replaceAfterMsOf(cluster);
  const maxLagMs = cluster.standby ? undefined : maxLagMsOf(cluster);
  const health = seen === undefined ? undefined : healthOfCluster(specOf(cluster.engine), cluster, seen, now);
  return {
    id: cluster.id,
    name: cluster.name,
    generation: cluster.generation,
    status: statusWord(cluster),
    ...(cluster.released && { released: cluster.released }),
    ...(health === undefined ? {} : { health }),
    ...(seen && { safety: viewSafety(cluster, seen) }),
    ...viewPeers(cluster, seen),
    ...viewSites(cluster, seen, now),
    ...viewScheduleFields(cluster, now),
    ...(cluster.drills && { drills: cluster.drills }),
    engine: cluster.engine,
    version: cluster.version,
    mode: cluster.mode,
    replication: cluster.replication,
    provider: cluster.provider,
    region: cluster.region,
    ...(cluster.cloud && { cloudAccountId: cluster.cloudAccountId, cost: costOfCluster(cluster), private: cluster.private }),
    plan: cluster.plan,
    ...(Object.keys({ ...cluster.labels }).length > 0 && { labels: cluster.labels }),
    ...(cluster.hostLabels && { hostLabels: cluster.hostLabels }),
    ...(cluster.zones !== undefined && { zones: cluster.zones }),
    supportLevel: cluster.supportLevel,
    terminationProtection: cluster.terminationProtection,
    ...(hasManagedFailover(cluster) ? { autoFailover, maxLossBytes, failoversPerHour, leased: cluster.endpoint?.leasedNodeId !== undefined } : {}),
    ...(replaceAfterMs === undefined ? {} : { replaceAfterMs }),
    ...(cluster.cloud && { diskLimitBytes: cluster.diskLimitBytes ?? 0 }),
    ...(maxLagMs === undefined ? {} : { maxLagMs }),
    ...(settingsChanged === undefined ? {} : { settingsChanged }),
    ...restOf(cluster, cluster.id, now),
    ...localeChoiceOf(cluster),
    alternativeNames: [...(cluster.alternativeNames ?? [])],
    ...(cluster.passwordRotation?.isUnfinished === true && { hasFormerPasswords: true as const }),
    ...(cluster.nextAuthority && { nextCa: (({ reference: _, ...shown }) => shown)(cluster.nextAuthority) }),
    parameters: Object.fromEntries(Object.entries(cluster.parameters ?? {}).flatMap(([name, value]) => (value === null ? [] : [[name, value]]))),
    nodes: cluster.nodes.map((node) => viewNode(cluster, node, seen, now)),
    ...(cluster.borrowing && { fullNodeCount: cluster.borrowing.nodes }),
    ...(cluster.aside && { aside: { nodes: cluster.aside.nodes.map(({ name }) => name), servedUntil: asideServedUntil(cluster) } }),
    ...migrationOf(cluster),
    ...viewUpgrade(cluster),
    ...(cluster.endpoint && { endpoint: viewEndpoint(cluster, cluster.endpoint, withheldNodes(cluster, seen?.nodes ?? [], now)) }),
    ...(topologyOf(cluster).hasEndpoint ? {} : { seeds: seedsOf(cluster).map(({ host, port }) => `${host}:${port}`) }),
    ...(cluster.busyWith === undefined ? {} : { operation: { id: cluster.busyWith.operationId, kind: cluster.busyWith.kind } }),
    requestedAt: history.requestedAt,
    changedAt: history.changedAt,
    position: history.position,
  };
};

export const viewNode = (cluster: ExistingCluster, node: ClusterNode, seen?: ClusterReadings, now = new Date()): NodeView => {
  const isStopped = cluster.status === 'stopped';
  const health = seen === undefined || isStopped ? undefined : healthOfNode(node, seen);
  const shown = { ...node, address: clientAddressOf(cluster, node) || undefined, cloud: node.cloud && viewCloudMachine(node.cloud) };
  return { ...shown, ...(isStopped ? { status: 'stopped' } : {}), ...(health === undefined ? {} : { health }), ...restOf(cluster, node.id, now) };
};

const viewPeers = (cluster: ExistingCluster, seen: ClusterReadings | undefined): Pick<ClusterView, 'peers'> => {
  const { peers } = specOf(cluster.engine).traits;
  if (peers === undefined) return {};
  const report = seen !== undefined && seen.lostAt === undefined && cluster.status === 'running' ? worstPeerReport(cluster, seen.nodes) : undefined;
  return { peers: { ...(report && { report: report.detail }), safeWrites: peers.safeWrites, restoreGives: peers.restoreGives } };
};

const restOf = (cluster: ExistingCluster, subjectId: string, now: Date): Pick<NodeView, 'maintenance'> => {
  const found = maintenanceOf(cluster, subjectId, now);
  return found === undefined ? {} : { maintenance: found };
};

const migrationOf = (cluster: ExistingCluster): Pick<ClusterView, 'migration'> =>
  cluster.migration === undefined || writerOf(cluster) === undefined ? {} : { migration: { phase: cluster.migration.phase, next: nextStepOf(cluster) } };

export const allowlistView = z
  .object({
    allow: z.array(z.string()).meta({ description: 'Addresses and ranges that may connect. Empty: everybody.' }),
    you: z.string().optional().meta({ description: 'The address from which you would connect to the cluster.' }),
    youMayConnect: z.boolean().optional(),
    notYetOn: z.array(z.string()).meta({ description: 'Nodes that were unreachable when the list changed. They get it when they return.' }),
  })
  .meta({ id: 'Allowlist' });
export type AllowlistView = z.infer<typeof allowlistView>;

export const viewAllowlist = ({ allowlist = [], withFormerRules = [], nodes }: ExistingCluster, caller: Caller | undefined): AllowlistView => ({
  allow: [...allowlist],
  ...(caller === undefined ? {} : { you: caller.address, youMayConnect: allowlist.length === 0 || caller.isIn(allowlist) }),
  notYetOn: nodes.filter(({ id }) => withFormerRules.includes(id)).map(({ name }) => name),
});

const logBytes = z.number().optional().meta({ description: 'How much log the node had. Absent if the engine does not count bytes.' });

export const failoverReport = z
  .object({
    operation: z.string(),
    cluster: z.object({ id: z.string(), name: z.string() }),
    state: operationState,
    problem: stepProblem.optional().meta({ description: 'Why it was refused, has failed, or is stuck.' }),
    actor: z.string(),
    acceptedAt: z.iso.datetime(),
    oldPrimary: z.string().optional(),
    newPrimary: z.string().optional(),
    rule: z.object({
      code: z.enum(['server-down', 'disk-full', 'machine-silent', 'no-answer', 'shard-primary-lost', 'shard-primary-demoted', 'requested', 'not-recorded']),
      text: z.string(),
    }),
    readings: z.array(z.object({ node: z.string(), condition: z.enum(NODE_CONDITIONS), evidence: z.string(), since: z.iso.datetime(), logBytes })),
    candidates: z.array(z.object({ node: z.string(), chosen: z.boolean(), code: z.string(), text: z.string(), position: z.string().optional(), logBytes })),
    fencing: z.object({ code: z.enum(['server-stopped', 'lease-expired', 'machine-gone', 'declared-off', 'powered-off']), text: z.string(), at: z.iso.datetime(), undone: z.boolean() }).optional(),
    loss: z
      .object({
        possible: z.boolean(),
        text: z.string(),
        afterPosition: z.string().optional().meta({ description: 'No write up to this position in the log is lost.' }),
        until: z.iso.datetime().optional().meta({ description: 'The old primary acknowledged nothing after this time.' }),
        bytesMin: z.number().optional().meta({ description: 'Log that the old primary was seen to have and the new one lacks. A lower bound.' }),
      })
      .optional()
      .meta({ description: 'Acknowledged writes that could be lost. Absent while no promotion is recorded.' }),
    kept: keptData.optional(),
    phases: z.array(z.object({ name: z.string(), status: z.string(), durationMs: z.int().optional() })).meta({ description: '`detect` from the first failed probe, `dispatch`, then the steps that began.' }),
  })
  .meta({ id: 'FailoverReport' });
export type FailoverReport = z.infer<typeof failoverReport>;
