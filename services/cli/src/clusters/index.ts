import { splitLists, switchOf } from '@holdfast/domain/grammar';
import { Option, type Command } from 'commander';
import { bytesOf, numberOf, pastTime } from '../client/arguments.js';
import { HoldfastApi, listOptions, pageQuery, type ClusterView, type ListOptions, type NodeView } from '../client/holdfast-api.js';
import type { CliContext } from '../context.js';
import { showLabels } from '../hosts/set-host.js';
import { addLeaf, reasonOption, type Leaf, type Running } from '../leaf.js';
import { showLogs, showMetrics } from '../nodes/index.js';
import { addWithOperations } from '../operations/add-with-operations.js';
import { escapeLine, millisecondsOf, renderTable, showBytes, showTime, type Column } from '../output/format.js';
import { cloudColumnsOf, showCost } from '../output/render-cost.js';
import { malformed } from '../problem.js';
import { roleInStandby, siteText, standbyLines } from '../standbys/standby-lines.js';
import { addCaptureCommands } from './cdc.js';
import { showCredentials } from './credentials.js';
import { endpointLines } from './endpoint-lines.js';
import { exportClusters, showSchema } from './export.js';
import { addExtensionCommands } from './extensions.js';
import { showFailoverReport } from './failover-report.js';
import { listFindings } from './findings.js';
import { labelCluster, labelFilter } from './labels.js';
import { listParameters } from './parameters.js';
import { showTuning } from './tuning.js';
import { updateLines } from './update-lines.js';
import { showRehearsal } from './rehearsal.js';
import { upgradeLines } from './upgrade-lines.js';
import { autoGrow, growthText } from './auto-grow.js';
import { addScheduleCommands, scheduleLines } from './schedule.js';
import { showClusterLogs } from './logs.js';
import { maxLag } from './max-lag.js';
import { pendingRestartLines } from './pending-restarts.js';
import { hostColumnsOf, placementLines } from './placement-lines.js';

export const addClusterCommands = (program: Command, running: Running, verb?: string): Promise<void> => {
  const noun = program.command('clusters').summary('Clusters: deploy, inspect, connect to, protect, configure, fail over, repair, stop, start, delete').description('Clusters: deploy, inspect, connect to, protect, configure, fail over, repair, stop, start, delete.');
  addCaptureCommands(noun, running);
  addExtensionCommands(noun, running);
  addScheduleCommands(noun, running);
  addLeaf(noun, running, listParameters);
  addLeaf(noun, running, showTuning);
  addLeaf(noun, running, showRehearsal);
  addLeaf(noun, running, listFindings);
  addLeaf(noun, running, showClusterLogs);
  return addWithOperations(noun, running, verb, [
    exportClusters, showSchema, listClusters, showCluster, showCredentials('connect <cluster>', 'clusters connect'), supportLevel, protectCluster,
    autoFailover, autoReplace, maxLag, autoGrow, showFailoverReport, alternativeNames, labelCluster, maintainCluster,
  ]);
};

const listClusters: Leaf<ListOptions & { status?: string; deleted?: boolean; label?: Record<string, string> }> = {
  usage: 'list',
  summary: 'List clusters',
  examples: ['./holdfast clusters list', './holdfast clusters list --status changing', './holdfast clusters list --label env=prod --json'],
  options: [new Option('--status <status>', 'only those in this state'), new Option('--deleted', 'include deleted clusters'), labelFilter(), ...listOptions()],
  run: async (context, _args, options) => {
    const api = new HoldfastApi(context);
    const query = { ...pageQuery(options), ...(options.status === undefined ? {} : { status: options.status }), ...(options.deleted === true ? { deleted: 'true' } : {}) };
    const page = await api.GET('/v1/clusters', { params: { query: { ...query, labels: options.label && showLabels(options.label) } as never } });
    context.rows(
      page.items,
      [
        { header: 'name', cell: (row) => row.name },
        { header: 'status', cell: (row) => row.status, paint: (text, row) => paintClusterStatus(context, row.status, text) },
        { header: 'engine', cell: (row) => `${row.engine} ${row.version}` },
        { header: 'mode', cell: (row) => row.mode },
        { header: 'nodes', cell: (row) => row.nodeCount },
        { header: 'provider', cell: (row) => `${row.provider}/${row.region}` },
        { header: 'plan', cell: (row) => row.plan },
        { header: 'changed', cell: (row) => showTime(row.changedAt, context.atTerminal) },
        { header: 'health', cell: (row) => row.health, paint: (text, row) => paintHealth(context, row.health ?? '', text) },
        ...(page.items.some(siteText) ? [{ header: 'sites', cell: siteText }] : []),
        // Programs count the columns, and get labels with --json.
        ...(context.atTerminal && page.items.some(({ labels }) => labels) ? [{ header: 'labels', cell: (row: (typeof page.items)[number]) => showLabels(row.labels) }] : []),
      ],
      page,
      (options.status ?? options.label) === undefined ? 'There are no clusters. To deploy one: ./holdfast clusters deploy --help' : 'No cluster matches.',
    );
  },
};

const showCluster: Leaf<{ at?: string }> = {
  usage: 'show <cluster>',
  summary: "Show a cluster's endpoints, nodes and running operation",
  examples: ['./holdfast clusters show shop', './holdfast clusters show shop --at 2026-11-21T12:00:01Z', './holdfast clusters show shop --json'],
  options: [new Option('--at <time>', 'show the state at this time').argParser(pastTime)],
  run: async (context, [cluster = ''], { at }) => {
    const api = new HoldfastApi(context);
    const query = at === undefined ? {} : { at };
    const view = await api.GET('/v1/clusters/{cluster}', { params: { path: { cluster }, query } });
    context.document(view);
    context.print(await renderCluster(view, context, at));
  },
};

export const addNodeCommands = (program: Command, running: Running, verb?: string): Promise<void> => {
  const noun = program.command('nodes').summary('Nodes of a cluster: add, promote, drain, reboot, remove').description('Nodes of a cluster: add, promote, drain, reboot, remove.');
  return addWithOperations(noun, running, verb, [listNodes, showMetrics, showLogs, maintainNode]);
};

const listNodes: Leaf<object> = {
  usage: 'list <cluster>',
  summary: "List a cluster's nodes",
  examples: ['./holdfast nodes list shop', './holdfast nodes list shop --json'],
  run: async (context, [cluster = '']) => {
    const answer = await new HoldfastApi(context).GET('/v1/clusters/{cluster}/nodes', { params: { path: { cluster } } });
    const { standby } = await new HoldfastApi(context).GET('/v1/clusters/{cluster}', { params: { path: { cluster } } });
    context.rows(answer.items, nodeColumnsOf(answer.items, standby), answer);
  },
};

const TONES = { running: 'green', deploying: 'yellow', changing: 'yellow', 'failing-over': 'red', stopping: 'yellow', stopped: 'dim', starting: 'yellow', deleting: 'yellow', deleted: 'dim' } as const;

const paintClusterStatus = (context: CliContext, status: string, text = status): string => {
  const tone = TONES[status as keyof typeof TONES] as (typeof TONES)[keyof typeof TONES] | undefined;
  return tone === undefined ? text : context.paint(tone, text);
};

const HEALTH_TONES = { healthy: 'green', degraded: 'red', unknown: 'yellow' } as const;

const paintHealth = (context: CliContext, health: string, text = health): string => {
  const tone = HEALTH_TONES[health as keyof typeof HEALTH_TONES] as (typeof HEALTH_TONES)[keyof typeof HEALTH_TONES] | undefined;
  return tone === undefined ? text : context.paint(tone, text);
};

/** Such as `shard-primary 2, 5461 slots`. */
const roleOf = ({ role, shard, slots, health }: NodeView): string =>
  `${role}${health?.peer?.isLeader === true ? ', leader' : ''}${shard === undefined ? '' : ` ${shard}`}${slots === undefined ? '' : `, ${slots} slots`}`;

const nodeColumnsOf = (nodes: readonly NodeView[], standby?: ClusterView['standby']): readonly Column<NodeView>[] => [
  { header: 'node', cell: (node) => node.name },
  { header: 'role', cell: (node) => (standby ? roleInStandby(node, standby) : roleOf(node)) },
  { header: 'status', cell: (node) =>
    [node.status, node.drained && 'drained', node.maintenance && 'in maintenance', node.priority && `priority ${node.priority}`].filter(Boolean).join(', ') },
  { header: 'address', cell: (node) => (node.address === undefined ? undefined : `${node.address}:${node.port}`) },
  { header: 'plan', cell: (node) => node.plan },
  { header: 'id', cell: (node) => node.id },
  { header: 'health', cell: (node) => node.health?.condition },
  ...hostColumnsOf(nodes),
  ...cloudColumnsOf(nodes),
];

/** Such as `degraded since 12:00:01: shop-2: it does not answer …`, and what to do. */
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

const failoverLine = async (cluster: ClusterView, context: CliContext): Promise<string> => {
  const { engine, autoFailover, leased, maxLossBytes = 0, failoversPerHour, replication, settingsChanged = {} } = cluster;
  if (autoFailover !== true) return `Failover      manual${noteText(settingsChanged['autoFailover'], context)}`;
  const { findTraits } = await import('@holdfast/engines/specs');
  const canLose = replication === 'async' || findTraits(engine)?.syncCommitSurvivesFailover === false;
  const loss = canLose ? `, with a known loss of at most ${showBytes(maxLossBytes)}` : '';
  return `Failover      automatic${leased === true ? ', even if the primary’s machine is unreachable' : ''}, at most ${failoversPerHour} per hour${loss}`;
};

const replacementLines = ({ replaceAfterMs, settingsChanged = {} }: ClusterView, context: CliContext): string[] =>
  replaceAfterMs === undefined ? [] : [`Lost nodes    replaced ${replaceAfterMs === 0 ? 'manually' : `after ${Math.ceil(replaceAfterMs / 60_000)} min`}${noteText(settingsChanged['replaceAfterMs'], context)}`];

const maintenanceLines = (cluster: ClusterView, context: CliContext): string[] =>
  [{ name: 'whole cluster', maintenance: cluster.maintenance }, ...cluster.nodes].flatMap(({ name, maintenance }) =>
    maintenance === undefined ? [] : [`Maintenance   ${name} until ${showTime(maintenance.until, context.atTerminal)}${noteText(maintenance, context)}`],
  );

const asideLines = ({ name, aside }: ClusterView): string[] => {
  if (aside === undefined) return [];
  const holds =
    aside.servedUntil === undefined
      ? 'the restored copy'
      : `the data as of ${aside.servedUntil}; ./holdfast backups revert ${name} switches back to it, ./holdfast backups accept ${name} destroys it`;
  return [`Standby nodes ${aside.nodes.join(', ')} (of a restore in place): ${holds}`];
};

/** Summary, endpoints, running operation, health with what to do, nodes. */
export const renderCluster = async (cluster: ClusterView, context: CliContext, at: string | undefined): Promise<string> => {
  const { endpoint, operation, backups, peers, standby } = cluster;
  const parameters = Object.entries(cluster.parameters);
  const lines = [
    ...(at === undefined ? [] : [`State at ${at}`]),
    `Cluster       ${cluster.name} (${cluster.id})`,
    ...(cluster.labels === undefined ? [] : [`Labels        ${showLabels(cluster.labels)}`]),
    `Engine        ${cluster.engine} ${cluster.version}, ${cluster.mode}${peers === undefined ? `, ${cluster.replication}` : ''}`,
    ...(peers?.report === undefined ? [] : [`Engine state  ${peers.report}`]),
    ...(peers === undefined ? [] : [`Safe writes   ${peers.safeWrites}`]),
    ...(cluster.locale === undefined ? [] : [`Locale        ${cluster.locale}`]),
    ...(cluster.encoding === undefined ? [] : [`Encoding      ${cluster.encoding}`]),
    `Machines      ${cluster.provider}/${cluster.region}${cluster.cost === undefined ? `, ${cluster.plan}` : ''}`,
    ...placementLines(cluster),
    ...standbyLines(cluster),
    ...(cluster.private === true ? ['Network       private: clients connect only in the cloud’s network'] : []),
    ...(cluster.cost === undefined ? [] : [`Cost          ${showCost(cluster.cost)}`]),
    ...(cluster.seeds === undefined ? endpointLines(endpoint, standby !== undefined) : [`Seeds         ${cluster.seeds.join(', ') || '-'}`]),
    `Protection    ${cluster.terminationProtection ? 'on: it cannot be deleted' : 'off'}${noteText(cluster.settingsChanged?.['terminationProtection'], context)}`,
    ...(cluster.autoFailover === undefined ? [] : [await failoverLine(cluster, context)]),
    ...replacementLines(cluster, context),
    ...(cluster.diskLimitBytes === undefined ? [] : [`Disk growth   ${growthText(cluster.diskLimitBytes)}`]),
    ...(cluster.maxLagMs === undefined ? [] : [`Maximum lag   ${cluster.maxLagMs / 1000} s${noteText(cluster.settingsChanged?.['maxLagMs'], context)}`]),
    ...(cluster.migration === undefined ? [] : [`Migration     ${cluster.migration.phase}. ${cluster.migration.next}`]),
    ...(backups === undefined ? [] : [`Backups       ${backups.summary}${backups.failingSince === undefined ? '' : `; FAILING since ${backups.failingSince}: ./holdfast backups show ${cluster.name}`}`]),
    ...(peers === undefined ? [] : [`Restores      ${peers.restoreGives}`]),
    ...(backups?.needsRecoveryFile === true && !standby ? [`To do         save the backup key: ./holdfast backups recovery-file ${cluster.name} FILE`] : []),
    ...maintenanceLines(cluster, context),
    ...scheduleLines(cluster, context),
    ...(cluster.upgrade === undefined ? asideLines(cluster) : upgradeLines(cluster)),
    ...cluster.nodes.flatMap(({ name, address, inspectionPort }) => (inspectionPort === undefined ? [] : [`Inspection    ${address}:${inspectionPort}, until ./holdfast nodes end-inspection ${name}`])),
    ...(cluster.hasFormerPasswords === true && !cluster.standby ? ['Passwords     being replaced; once every node is back or removed, run clusters rotate-passwords --finish'] : []),
    ...(cluster.nextCa === undefined ? [] : [`Next CA       ${cluster.nextCa.subject}; once clients trust it, run: clusters retire-ca ${cluster.name}`]),
    ...(cluster.alternativeNames.length === 0 ? [] : [`Names         ${cluster.alternativeNames.join(', ')}`]),
    ...(parameters.length === 0 ? [] : [`Parameters    ${parameters.map(([name, value]) => `${name}=${value}`).join(', ')}`]),
    ...pendingRestartLines(cluster),
    ...updateLines(cluster),
    `Operation     ${operation === undefined ? 'none' : `${operation.kind} (${operation.id})`}`,
  ].map(escapeLine);
  const columns = nodeColumnsOf(cluster.nodes, standby);
  const nodes = renderTable(cluster.nodes, columns, { terminal: context.atTerminal, headers: context.options.headers !== false });
  const servers = cluster.released?.map(({ name, address }) => `${name} (${address})`).join(', ');
  if (servers !== undefined) return `${lines[0]}\nStatus        released: it runs without Holdfast on ${servers}`;
  return `${lines.join('\n')}\nStatus        ${paintClusterStatus(context, cluster.status)}${healthLines(cluster, context)}\n\n${nodes}`;
};

/** Throws unless the word is `on` or `off`. */
const onOrOff = (name: string, word: string): boolean => {
  const isOn = switchOf(word);
  if (isOn !== undefined) return isOn;
  throw malformed(`${name} is on or off, not ${JSON.stringify(word)}.`);
};

/** Undefined settings are not sent and remain unchanged. */
const change = async (context: CliContext, cluster: string, settings: Readonly<Record<string, unknown>>): Promise<void> => {
  const api = new HoldfastApi(context);
  context.document(await api.PUT('/v1/clusters/{cluster}/settings', { params: { path: { cluster } }, body: settings }));
};

const protectCluster: Leaf<{ reason?: string }> = {
  usage: 'protect <cluster> <on|off>',
  summary: 'Turn termination protection on or off: a protected cluster cannot be deleted',
  examples: ['./holdfast clusters protect shop on', './holdfast clusters protect shop off --reason "moved to the new one"'],
  options: [reasonOption()],
  run: async (context, [cluster = '', word = ''], { reason }) => {
    await change(context, cluster, { terminationProtection: onOrOff('Termination protection', word), reason });
    context.print(`Termination protection of ${cluster} is ${word}.\n`);
  },
};

const autoFailover: Leaf<{ reason?: string; maxLoss?: number; perHour?: number }> = {
  usage: 'auto-failover <cluster> <on|off>',
  summary: 'Turn automatic failover on or off, and set its limits',
  examples: [
    './holdfast clusters auto-failover shop off --reason "network maintenance"',
    './holdfast clusters auto-failover shop on',
    './holdfast clusters auto-failover shop on --max-loss 64MiB --per-hour 5',
  ],
  options: [
    new Option('--max-loss <size>', 'asynchronous clusters, Valkey and Redis: how much log an automatic failover may lose, such as 0 or 64MiB').argParser(bytesOf),
    new Option('--per-hour <number>', 'maximum number of automatic failovers per hour').argParser(numberOf),
    reasonOption(),
  ],
  run: async (context, [cluster = '', word = ''], { maxLoss: maxLossBytes, perHour: failoversPerHour, reason }) => {
    await change(context, cluster, { autoFailover: onOrOff('Automatic failover', word), maxLossBytes, failoversPerHour, reason });
    context.print(`Automatic failover of ${cluster} is ${word}.\n`);
  },
};

const autoReplace: Leaf<{ reason?: string; after: number }> = {
  usage: 'auto-replace <cluster> <on|off>',
  summary: 'Turn automatic replacement of lost group members and shard replicas on or off',
  examples: ['./holdfast clusters auto-replace cache on --after 10m', './holdfast clusters auto-replace cache off --reason "no spare hosts"'],
  options: [new Option('--after <duration>', 'how long a node must be unreachable first').argParser(millisecondsOf).default(1_800_000, '30m'), reasonOption()],
  run: async (context, [cluster = '', word = ''], { after, reason }) => {
    await change(context, cluster, { replaceAfterMs: onOrOff('Automatic replacement', word) ? Math.max(1, after) : 0, reason });
    context.print(`Automatic replacement of lost nodes of ${cluster} is ${word}.\n`);
  },
};

const alternativeNames: Leaf<{ reason?: string }> = {
  usage: 'names <cluster> [names...]',
  summary: 'Set additional hostnames and IP addresses for the certificates',
  examples: ['./holdfast clusters names shop db.example.com 203.0.113.10', './holdfast clusters names shop     # none'],
  options: [reasonOption()],
  run: async (context, [cluster = '', ...given], { reason }) => {
    const names = splitLists(given);
    // A token that may not read the cluster may still set its names.
    const before = await new HoldfastApi(context).findCluster(cluster);
    await change(context, cluster, { alternativeNames: names, reason });
    const gone = before?.alternativeNames.filter((name) => !names.includes(name)) ?? [];
    if (gone.length > 0) context.say(`Removed: ${escapeLine(gone.join(', '))}. New certificates will not include them.`);
    context.print(`Alternative names of ${cluster}: ${names.join(', ') || 'none'}. Certificates that lack one are renewed automatically.\n`);
  },
};

interface Options {
  readonly for: number;
  readonly reason?: string;
}

const options = (): Option[] => [
  new Option('--for <duration>', 'how long; it ends automatically').argParser(millisecondsOf).default(3_600_000, '1h'),
  new Option('--reason <text>', 'the reason, for the person on call; required to start maintenance'),
];

const maintain = async (context: CliContext, { cluster, node }: { readonly cluster: string; readonly node?: string }, word: string, { for: forMs, reason }: Options): Promise<void> => {
  const isOn = onOrOff('Maintenance', word);
  const api = new HoldfastApi(context);
  const body = { forMs: isOn ? forMs : 0, ...(node === undefined ? {} : { node }), ...(reason === undefined ? {} : { reason }) };
  const view = await api.PUT('/v1/clusters/{cluster}/maintenance', { params: { path: { cluster } }, body });
  context.document(view);
  const subject = node === undefined ? view : view.nodes.find(({ id, name }) => id === node || name === node);
  context.print(
    isOn
      ? `${node ?? cluster} is in maintenance until ${subject?.maintenance?.until}: automatic failover and repair are suspended.\n`
      : `Maintenance of ${node ?? cluster} has ended.\n`,
  );
};

const maintainCluster: Leaf<Options> = {
  usage: 'maintenance <cluster> <on|off>',
  summary: 'Temporarily suspend automatic failover and repair of a cluster',
  examples: ['./holdfast clusters maintenance shop on --for 2h --reason "new switch"', './holdfast clusters maintenance shop off'],
  options: options(),
  run: (context, [cluster = '', word = ''], given) => maintain(context, { cluster }, word, given),
};

const maintainNode: Leaf<Options & { readonly cluster?: string }> = {
  usage: 'maintenance <node> <on|off>',
  summary: 'Temporarily suspend automatic repair and failover of a node',
  examples: ['./holdfast nodes maintenance shop-2 on --for 30m --reason "new disk"', './holdfast nodes maintenance shop-2 off'],
  options: options(),
  run: async (context, [node = '', word = ''], given) => {
    const found = await new HoldfastApi(context).GET('/v1/nodes/{node}', { params: { path: { node } } });
    await maintain(context, { cluster: found.cluster.id, node }, word, given);
  },
};

const supportLevel: Leaf<{ reason?: string }> = {
  usage: 'support <cluster> <1|2|3>',
  summary: 'Set the support level, once a month: unless backups retention is set, it keeps backups 7, 14 or 30 days, or 0, 2 or 4 local ones',
  examples: ['./holdfast clusters support shop 2'],
  options: [reasonOption()],
  run: async (context, [cluster = '', level = ''], { reason }) => {
    await change(context, cluster, { supportLevel: Number(level), reason });
    context.print(`The support level of ${cluster} is ${level}. It applies to backups that are taken from now on, unless it has its own retention.\n`);
  },
};
