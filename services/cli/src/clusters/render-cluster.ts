import type { ClusterView, NodeView } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { escapeLine, renderTable, showBytes, showTime, type Column } from '../output/format.js';

const TONES = { running: 'green', deploying: 'yellow', changing: 'yellow', 'failing-over': 'red', stopping: 'yellow', stopped: 'dim', starting: 'yellow', deleting: 'yellow', deleted: 'dim' } as const;

export const paintClusterStatus = (context: CliContext, status: string, text = status): string => {
  const tone = TONES[status as keyof typeof TONES] as (typeof TONES)[keyof typeof TONES] | undefined;
  return tone === undefined ? text : context.paint(tone, text);
};

const HEALTH_TONES = { healthy: 'green', degraded: 'red', unknown: 'yellow' } as const;

export const paintHealth = (context: CliContext, health: string, text = health): string => {
  const tone = HEALTH_TONES[health as keyof typeof HEALTH_TONES] as (typeof HEALTH_TONES)[keyof typeof HEALTH_TONES] | undefined;
  return tone === undefined ? text : context.paint(tone, text);
};

/** Such as `shard-primary 2, 5461 slots`. */
const roleOf = ({ role, shard, slots }: NodeView): string => `${role}${shard === undefined ? '' : ` ${shard}`}${slots === undefined ? '' : `, ${slots} slots`}`;

export const nodeColumns: readonly Column<NodeView>[] = [
  { header: 'node', cell: (node) => node.name },
  { header: 'role', cell: (node) => roleOf(node) },
  { header: 'status', cell: (node) => [node.status, ...(node.drained === true ? ['drained'] : []), ...(node.maintenance === undefined ? [] : ['in maintenance'])].join(', ') },
  { header: 'address', cell: (node) => (node.address === undefined ? undefined : `${node.address}:${node.port}`) },
  { header: 'plan', cell: (node) => node.plan },
  { header: 'id', cell: (node) => node.id },
  { header: 'health', cell: (node) => node.health?.condition },
];

const addressLines = (endpoint: ClusterView['endpoint']): string[] => [
  `Read-write    ${endpoint === undefined ? '-' : `${endpoint.address}:${endpoint.readWritePort} → ${endpoint.readWriteNode ?? 'nobody'}`}`,
  `Read-only     ${endpoint === undefined ? '-' : `${endpoint.address}:${endpoint.readOnlyPort} → ${endpoint.readOnlyNodes.join(', ') || 'nobody'}`}`,
  ...(endpoint?.pooledPort === undefined ? [] : [`Pooled        ${endpoint.address}:${endpoint.pooledPort} → ${endpoint.readWriteNode ?? 'nobody'}`]),
];

/** Such as `degraded since 12:00:01: pg-3f9a1c: it does not answer …`, and what to do. */
const healthLines = ({ health }: ClusterView, context: CliContext): string => {
  if (health === undefined) return '';
  const since = health.since === undefined ? '' : ` since ${showTime(health.since, context.atTerminal)}`;
  const seen = `\nHealth        ${paintHealth(context, health.state)}${since}${health.evidence === undefined ? '' : `: ${escapeLine(health.evidence)}`}`;
  return health.advice === undefined ? seen : `${seen}\nWhat to do    ${escapeLine(health.advice)}`;
};

type Note = NonNullable<ClusterView['settingsChanged']>[string];

/** ` (token:ana, 2026-12-17 18:00:01.000: live)`. */
const noteText = (note: Note | undefined, context: CliContext): string =>
  note === undefined ? '' : ` (${note.by}, ${showTime(note.at, context.atTerminal)}${note.reason === undefined ? '' : `: ${note.reason}`})`;

const failoverLine = ({ autoFailover, leased, maxLossBytes = 0, failoversPerHour, replication, settingsChanged = {} }: ClusterView, context: CliContext): string => {
  if (autoFailover !== true) return `Failover      only by a person${noteText(settingsChanged['autoFailover'], context)}`;
  return `Failover      automatic${leased === true ? ', also when the primary’s machine is silent' : ''}, ${failoversPerHour} an hour at most${replication === 'async' ? `, with a known loss of at most ${showBytes(maxLossBytes)}` : ''}`;
};

const replacementLines = ({ replaceAfterMs, settingsChanged = {} }: ClusterView, context: CliContext): string[] =>
  replaceAfterMs === undefined ? [] : [`Lost nodes    replaced ${replaceAfterMs === 0 ? 'only by a person' : `after ${Math.ceil(replaceAfterMs / 60_000)} min`}${noteText(settingsChanged['replaceAfterMs'], context)}`];

const maintenanceLines = (cluster: ClusterView, context: CliContext): string[] =>
  [{ name: 'whole cluster', maintenance: cluster.maintenance }, ...cluster.nodes].flatMap(({ name, maintenance }) =>
    maintenance === undefined ? [] : [`Maintenance   ${name} until ${showTime(maintenance.until, context.atTerminal)}${noteText(maintenance, context)}`],
  );

const asideLines = ({ name, aside }: ClusterView): string[] => {
  if (aside === undefined) return [];
  const holds = aside.servedUntil === undefined ? 'the copy of a restore in place' : `the data of ${aside.servedUntil}; ./holdfast backups revert ${name} goes back to it, ./holdfast backups accept ${name} destroys it`;
  return [`Set aside     ${aside.nodes.join(', ')}: ${holds}`];
};

/** Summary, endpoints, running operation, health with what to do, nodes. */
export const renderCluster = (cluster: ClusterView, context: CliContext, at: string | undefined): string => {
  const { endpoint, operation, backups } = cluster;
  const parameters = Object.entries(cluster.parameters);
  const lines = [
    ...(at === undefined ? [] : [`As it was at ${at}`]),
    `Cluster       ${cluster.name} (${cluster.id})`,
    `Engine        ${cluster.engine} ${cluster.version}, ${cluster.mode}, ${cluster.replication}`,
    `Machines      ${cluster.provider}/${cluster.region}, ${cluster.plan}`,
    ...(cluster.seeds === undefined ? addressLines(endpoint) : [`Seeds         ${cluster.seeds.join(', ') || '-'}`]),
    `Protection    ${cluster.terminationProtection ? 'on: it cannot be deleted' : 'off'}${noteText(cluster.settingsChanged?.['terminationProtection'], context)}`,
    ...(cluster.autoFailover === undefined ? [] : [failoverLine(cluster, context)]),
    ...replacementLines(cluster, context),
    ...(backups === undefined ? [] : [`Backups       ${backups.summary}${backups.failingSince === undefined ? '' : `; FAILING since ${backups.failingSince}: ./holdfast backups show ${cluster.name}`}`]),
    ...maintenanceLines(cluster, context),
    ...asideLines(cluster),
    ...cluster.nodes.flatMap(({ name, address, inspectionPort }) => (inspectionPort === undefined ? [] : [`Inspection    ${address}:${inspectionPort}, until ./holdfast nodes end-inspection ${name}`])),
    ...(cluster.alternativeNames.length === 0 ? [] : [`Names         ${cluster.alternativeNames.join(', ')}`]),
    ...(parameters.length === 0 ? [] : [`Parameters    ${parameters.map(([name, value]) => `${name}=${value}`).join(', ')}`]),
    `Operation     ${operation === undefined ? 'none' : `${operation.kind} (${operation.id})`}`,
  ].map(escapeLine);
  const nodes = renderTable(cluster.nodes, nodeColumns, { terminal: context.atTerminal, headers: context.options.headers !== false });
  return `${lines.join('\n')}\nStatus        ${paintClusterStatus(context, cluster.status)}${healthLines(cluster, context)}\n\n${nodes}`;
};
