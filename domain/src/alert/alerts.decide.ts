import type { EngineSpec } from '../catalogue/engine-traits.js';
import { isCloudProvider } from '../catalogue/providers.js';
import { ADDITION, FAILOVER, type ExistingCluster } from '../cluster/cluster.state.js';
import { holderOf } from '../cluster/endpoint-roles.js';
import { maintenanceOf } from '../cluster/settings.decide.js';
import { DAY_MS } from '../grammar/quantities.js';
import { faultsOf, healthOfCluster } from '../health/cluster-health.js';
import { lostEndpoint } from '../health/endpoint-health.js';
import { primaryWithoutLeases } from '../health/endpoint-loss.js';
import { watchedNodes, type ClusterReadings } from '../health/node-health.js';
import { adviceForLag, ignoringLag } from '../health/replica-lag.js';
import { isReplicating, writerOf } from '../migration/migration.state.js';
import type { DiskHistory } from '../node/disk-growth.js';
import type { MetricValues, NodeSample } from '../node/samples.js';
import { outdatedSoftwareOf } from '../update/update-alerts.js';
import type { UpdateReport } from '../update/update-report.js';
import { ALERT_RULE_NAMES, ruleIn, type AlertRuleName, type AlertSettings } from './alert-settings.js';
import { alertEvent, FAILURE, unmuted, type Alert, type AlertDescription, type AlertEvent, type ClusterAlerts } from './alerts.state.js';
import { authorityTroublesOf } from './authority-alerts.js';
import { diskTroublesOf } from './disk-alerts.js';
import { dnsFailuresOf } from './dns-name.js';
import { publicCertificateTroublesOf } from './public-certificate-alert.js';
import { addressFailuresOf } from './endpoint-alerts.js';
import { exhaustionsOf, type GaugeReport } from './finding-alerts.js';
import { missingBackupsOf, outdatedBackupsOf } from './no-backups.js';
import { notStartedOf } from './not-started.js';
import { peerTroublesOf, withoutPeerTroubles } from './peer-alerts.js';
import { slotTroublesOf } from './replication-slots.js';
import { standbyTroublesOf, withoutSiteTroubles } from './standby-alerts.js';
import { upgradeTroublesOf } from './upgrade-alerts.js';

/** The latest fact of its sort that may deserve an alert. `text` is one line. */
export type AlertSignal = { readonly at: string; readonly text: string } & (
  | { readonly type: 'backups' | 'backup-versions' }
  | { readonly type: 'dns' }
  | { readonly type: 'not-started'; readonly kind: string }
  /** A repository has a backup schedule, or a user has ended it. */
  | { readonly type: 'schedule' }
  | { readonly type: 'stuck'; readonly operationId: string }
  | { readonly type: 'failed' | 'failover'; readonly operationId: string; readonly kind: string; readonly actor: string }
);

/** Everything that the rules look at. */
export interface AlertSubject {
  readonly project: string;
  readonly settings: Pick<AlertSettings, 'rules'>;
  readonly cluster: ExistingCluster;
  /** Of a standby. */
  readonly source?: ExistingCluster | undefined;
  readonly spec: EngineSpec;
  readonly readings: ClusterReadings;
  /** Only recent ones. */
  readonly samples: readonly NodeSample[];
  readonly disks?: readonly DiskHistory[];
  readonly updates?: readonly UpdateReport[];
  readonly gauges?: readonly GaugeReport[] | undefined;
  readonly signals: readonly AlertSignal[];
  /** Whether the replication of the cluster's migration was last seen to be broken. */
  readonly isMigrationBroken: boolean;
  /** The same for its live upgrade. */
  readonly isUpgradeStalled?: boolean;
  /** Whether the lack of a backup schedule is a finding. */
  readonly expectsBackups?: boolean;
  readonly hasNamelessAuthority?: boolean;
  readonly authorityExpiresAt?: string;
  readonly now: Date;
}

/** A condition that holds now, however briefly. */
interface AlertFinding extends AlertDescription {
  readonly cause: string;
  readonly nodeId?: string;
  /** A failover or a failed operation. It has ended, so it is told once. */
  readonly operationId?: string;
  readonly since?: string;
  /** It raises no alert, but an open alert about it is not over: the data is missing, the value is just below the limit, or the node is in maintenance. */
  readonly onlyHolds?: boolean;
  /** Its value is unknown. An overloaded server misses samples, so that does not interrupt the time for which the value was high. */
  readonly isUnmeasured?: boolean;
}

/** A failed operation that nobody repeats or acknowledges is forgotten after this time. */
export const SIGNAL_MS_MAX = DAY_MS;
/** An alert on a value ends only below this share of its limit. */
export const CLEARS_AT = 0.95;

/**
 * Since when, in milliseconds, each finding has been seen and each open alert has had none. The caller keeps them between evaluations.
 * Losing them only delays alerts and their ends.
 */
export type AlertTimers = Readonly<Record<string, number>>;

/** An alert ends when nothing was found for this long, so that a condition which comes and goes is one alert. */
const CLEAR_MS = 60_000;
const VALUE_CLEAR_MS = 5 * 60_000;
/** A description that has changed is recorded at most this often. */
const REFRESH_MS = 60_000;
const VALUE_REFRESH_MS = 15 * 60_000;
/** A node that fails again and again, each time only briefly, raises an alert after this long. */
const FLAPPING_MS = 5 * 60_000;
const OPERATIONS_MAX = 5;
const IS_STUCK = 'is stuck and still holds its lock';

/** The findings of one cause, the most important first. `due`: those that have lasted as long as their rule asks. */
interface Findings {
  readonly all: readonly AlertFinding[];
  readonly due: readonly AlertFinding[];
}

/** Decides which alerts of a cluster begin, change and end. There is at most one event for each cause. */
export const decideAlerts = (subject: AlertSubject, alerts: ClusterAlerts, before: AlertTimers): { events: AlertEvent[]; timers: AlertTimers } => {
  const nowMs = subject.now.getTime();
  const timers: Record<string, number> = {};
  const lastedMs = (key: string): number => nowMs - (timers[key] = before[key] ?? nowMs);
  const findings = findAlerts(subject, alerts).sort((one, other) => ALERT_RULE_NAMES.indexOf(one.rule) - ALERT_RULE_NAMES.indexOf(other.rule));
  const keyOf = ({ rule, cause, nodeId }: AlertFinding): string => [rule, cause, nodeId].join();
  const flappedMs = keepFlapping(findings.flatMap((finding) => (finding.cause === FAILURE && finding.nodeId !== undefined && finding.onlyHolds !== true ? [keyOf(finding)] : [])), nowMs, before, timers);
  for (const key of findings.filter(({ isUnmeasured }) => isUnmeasured).map(keyOf)) if (key in before) lastedMs(key);
  const due = findings.filter((finding) => {
    const forMs = ruleIn(subject.settings, finding.rule).forSeconds * 1000;
    return finding.onlyHolds !== true && (lastedMs(keyOf(finding)) >= forMs || flappedMs(keyOf(finding)) >= forMs + FLAPPING_MS);
  });
  const findingsOf = (cause: string): Findings => ({ all: findings.filter((finding) => finding.cause === cause), due: due.filter((finding) => finding.cause === cause) });

  const changes = alerts.open.flatMap((alert) => {
    const found = findingsOf(alert.cause);
    // A node about which nothing is known keeps only its own alert open.
    const holds = found.all.some(({ nodeId, measure, onlyHolds }) => measure === undefined || onlyHolds !== true || alert.nodeIds.includes(String(nodeId)));
    const because = whyEnded(subject, alert) ?? (!holds && lastedMs(alert.id) >= (alert.measure === undefined ? CLEAR_MS : VALUE_CLEAR_MS) ? 'The condition has ended.' : undefined);
    if (because !== undefined) return [alertEvent('AlertResolved', { ...alert, resolved: { at: subject.now.toISOString(), because } }, alert.isAnnounced)];
    const isMuteOver = Date.parse(alert.mutedUntil ?? '') <= nowMs && holds && maintenanceOf(subject.cluster, subject.cluster.id, subject.now) === undefined;
    return isMuteOver ? [unmuted(alert)] : changed(alert, found, subject.now);
  });
  const firsts = due.filter((finding, at) => !alerts.open.some(({ cause }) => cause === finding.cause) && due.findIndex(({ cause }) => cause === finding.cause) === at);
  const raised = firsts.map((first, at) => {
    const { project, cluster: { id, name } } = subject;
    const { cause } = first;
    const found = findingsOf(cause);
    const [since = ''] = found.all.flatMap((finding) => (finding.onlyHolds === true ? [] : [finding.since ?? new Date(Number(timers[keyOf(finding)])).toISOString()])).sort();
    const mutedUntil = alerts.mutes[cause] ?? '';
    const isMuted = Date.parse(mutedUntil) > nowMs;
    const alert = { id: `${id}-${alerts.raisedCount + at + 1}`, project, cluster: { id, name }, cause, since, isAnnounced: false, ...(isMuted && { mutedUntil }) };
    return alertEvent('AlertRaised', { ...alert, ...described({ nodeIds: [], operations: [] }, found, subject.now) }, !isMuted);
  });
  return { events: [...changes, ...raised], timers };
};

/** Keeps two more timers for each of these findings, which outlast gaps of up to CLEAR_MS. Returns a function that says for how long one has kept coming back. */
const keepFlapping = (keys: readonly string[], nowMs: number, before: AlertTimers, timers: Record<string, number>): ((key: string) => number) => {
  for (const [name, lastMs] of Object.entries(before)) {
    const first = name.replace(/^last /, 'first ');
    if (first !== name && nowMs - lastMs < CLEAR_MS) Object.assign(timers, { [name]: lastMs, [first]: before[first] });
  }
  for (const key of keys) Object.assign(timers, { [`last ${key}`]: nowMs, [`first ${key}`]: timers[`first ${key}`] ?? nowMs });
  return (key) => nowMs - (timers[`first ${key}`] ?? nowMs);
};

/** Returns why an alert ends although its condition may not have. */
const whyEnded = ({ cluster: { status }, settings }: AlertSubject, { rule, cause, acknowledgedBy }: Alert): string | undefined => {
  if (!ruleIn(settings, rule).enabled) return `The rule ${rule} was switched off.`;
  if (cause.startsWith('operation:')) return rule === 'operation-failed' && acknowledgedBy !== undefined ? `${acknowledgedBy} has acknowledged it.` : undefined;
  return status === 'running' ? undefined : `The cluster is ${status}.`;
};

/** Another failed node is a new cause for those who were told of the first, so the alert fires again. */
const changed = (alert: Alert, found: Findings, now: Date): AlertEvent[] => {
  if (found.due.length === 0) return [];
  const { acknowledgedBy: _, ...rest } = alert;
  // An operation that has ended is added to a failure, and does not rename it.
  const keepsName = alert.cause === FAILURE && found.due.every(({ rule }) => rule === 'operation-failed');
  const next = { ...described(alert, found, now), ...(keepsName && { rule: alert.rule, title: alert.title }) };
  const hasSpread = next.nodeIds.length > alert.nodeIds.length;
  if (hasSpread && alert.cause === FAILURE) return [alertEvent('AlertChanged', { ...rest, ...next }, alert.mutedUntil === undefined)];
  const isOld = now.getTime() - Date.parse(alert.describedAt) >= (alert.measure === undefined ? REFRESH_MS : VALUE_REFRESH_MS);
  const hasNewOperation = next.operations.at(-1)?.id !== alert.operations.at(-1)?.id;
  // The former advice would tell people to wait for the operation.
  const gotStuck = next.advice.includes(IS_STUCK) && !alert.advice.includes(IS_STUCK);
  const isOutdated = isOld && (next.evidence !== alert.evidence || next.advice !== alert.advice);
  return hasSpread || hasNewOperation || gotStuck || isOutdated ? [alertEvent('AlertChanged', { ...alert, ...next })] : [];
};

/** Describes a cause by all its findings. A node that is down counts at once beside a failover, and when another finding raises the alert. */
const described = (before: Pick<Alert, 'nodeIds' | 'operations'>, { all, due }: Findings, now: Date): Omit<Alert, 'id' | 'project' | 'cluster' | 'cause' | 'since' | 'isAnnounced'> => {
  const countsAtOnce = before.nodeIds.length === 0 || due.some(({ rule }) => rule === 'failover');
  const told = all.filter((finding) => due.includes(finding) || (countsAtOnce && finding.rule === 'node-down' && finding.onlyHolds !== true));
  const { rule, title, measure, advice, command } = told[0] as AlertFinding;
  const ended = told.flatMap(({ operationId: id, evidence: text }) => (id === undefined || before.operations.some((known) => known.id === id) ? [] : [{ id, text }]));
  const operations = [...before.operations, ...ended].slice(-OPERATIONS_MAX);
  const sentences = [...told.flatMap(({ operationId, evidence }) => (operationId === undefined ? [evidence] : [])), ...operations.map(({ text }) => text)];
  const nodeIds = [...new Set([...before.nodeIds, ...told.flatMap(({ nodeId }) => nodeId ?? [])])];
  return { rule, title, evidence: [...new Set(sentences)].join(' '), ...(measure && { measure }), advice, command, nodeIds, operations, describedAt: now.toISOString() };
};

/** Returns the findings of the enabled rules. What follows from a failed node has that failure as its cause, or raises nothing. */
const findAlerts = (subject: AlertSubject, alerts: ClusterAlerts): AlertFinding[] => {
  const { cluster, settings, now } = subject;
  const isServing = cluster.status === 'running';
  const failures = isServing ? failuresOf(subject) : [];
  const failed = failures.flatMap(({ nodeId }) => nodeId ?? []);
  const lagging = isServing ? laggingOf(subject) : [];
  const all = [...failures, ...lagging, ...operationsOf(subject, alerts, failed.length > 0), ...(isServing ? [...backupsOf(subject, failed), ...migrationOf(subject, failed.length > 0), ...valuesOf(subject, failed), ...certificatesOf(subject)] : [])];
  if (isServing) all.push(...missingBackupsOf(subject), ...slotTroublesOf(subject), ...dnsFailuresOf(subject), ...diskTroublesOf(subject), ...standbyTroublesOf(subject));
  if (isServing) all.push(...addressFailuresOf(subject), ...upgradeTroublesOf(subject), ...outdatedSoftwareOf(subject), ...peerTroublesOf(subject));
  if (isServing) all.push(...exhaustionsOf(subject));
  if (isServing) all.push(...publicCertificateTroublesOf(subject.cluster, Number(ruleIn(subject.settings, 'certificate').limit), subject.now));
  all.push(...outdatedBackupsOf(subject), ...notStartedOf(subject), ...(isServing ? authorityTroublesOf(subject) : []));
  const rests = (id = cluster.id): boolean => maintenanceOf(cluster, id, now) !== undefined;
  // An operation that fails beside a node in maintenance may have failed because of it.
  const isQuiet = ({ nodeId, cause }: AlertFinding): boolean => rests() || rests(nodeId) || (cause === FAILURE && nodeId === undefined && failed.length > 0 && failed.every((id) => rests(id)));
  const isEnabled = ({ rule }: AlertFinding): boolean => ruleIn(settings, rule).enabled;
  // A failure is not over while the cluster is degraded or unknown, even if that rule is switched off.
  return all.filter((finding) => isEnabled(finding) || failures.includes(finding)).map((finding) => (isQuiet(finding) || !isEnabled(finding) ? { ...finding, onlyHolds: true } : finding));
};

const showCluster = ({ name }: ExistingCluster): string => `./holdfast clusters show ${name}`;

/** The advice for a stuck operation. It replaces any other, since every remedy needs the operation's lock. */
export const howToResolve = (kind: string, operationId: string): Pick<AlertFinding, 'advice' | 'command'> => ({
  advice: `${kind} ${IS_STUCK}. Fix the cause, then run ./holdfast operations retry ${operationId}, or skip or abort where allowed.`,
  command: `./holdfast operations show ${operationId}`,
});

const failuresOf = ({ cluster, spec, readings, signals, now }: AlertSubject): AlertFinding[] => {
  // The warnings about healthy nodes (disk, lag, certificate) have rules of their own.
  const own = withoutSiteTroubles(cluster, ignoringLag(readings.nodes));
  const nodes = own.map((reading) => (reading.condition === 'healthy' ? { ...reading, evidence: '' } : reading));
  const health = healthOfCluster(spec, cluster, { ...readings, nodes: nodes.map(withoutPeerTroubles) }, now);
  if (health?.evidence === undefined) return [];
  const described = { cause: FAILURE, evidence: health.evidence, advice: health.advice ?? 'Check the state of the nodes.', command: showCluster(cluster) };
  if (health.state === 'unknown') return [{ ...described, rule: 'degraded', title: 'its state is unknown' }];
  const endpoint = holderOf(cluster) === undefined ? lostEndpoint(cluster, nodes) : undefined;
  const faults = [...(endpoint === undefined ? [] : [{ ...endpoint, node: { name: 'its endpoint' } }]), ...faultsOf(cluster, nodes)];
  if (faults.length === 0) return [{ ...described, rule: 'degraded', title: 'it is degraded' }];
  // A primary without leases does not answer, whether it lives or not. It counts as failed once it needs them no longer.
  const closedId = primaryWithoutLeases(cluster, nodes);
  // Every other remedy needs the lock that a stuck operation holds.
  const { busyWith } = cluster;
  const isStuck = busyWith !== undefined && signals.some((signal) => signal.type === 'stuck' && signal.operationId === busyWith.operationId);
  const remedy = isStuck && howToResolve(busyWith.kind, busyWith.operationId);
  return faults.map(({ nodeId, node, condition, since }) => {
    const isDown = condition === 'unreachable';
    const title = `${node.name} ${isDown ? 'is down' : 'is unhealthy'}`;
    return { ...described, ...remedy, nodeId, since, rule: isDown ? 'node-down' : 'degraded', title, onlyHolds: nodeId === closedId };
  });
};

/** Covers members of groups too, whose samples have no lag in seconds. */
const laggingOf = ({ cluster, readings }: AlertSubject): AlertFinding[] =>
  faultsOf(cluster, readings.nodes).filter(({ condition }) => condition === 'lagging').map(({ nodeId, node, evidence, since }) => ({
    ...{ cause: 'lag', rule: 'lag', nodeId, since, title: `${node.name} is lagging`, evidence, advice: adviceForLag(cluster), command: showCluster(cluster) },
    onlyHolds: readings.lostAt !== undefined,
  }));

const operationsOf = ({ cluster, signals, now }: AlertSubject, { open, settled }: ClusterAlerts, hasFailedNode: boolean): AlertFinding[] =>
  signals.flatMap((signal): AlertFinding[] => {
    if (!('operationId' in signal)) return [];
    const { operationId, at: since, text } = signal;
    const about = { since, command: `./holdfast operations show ${operationId}` };
    const isOpen = (cause: string): boolean => open.some((alert) => alert.cause === cause);
    const causeOf = (kind: string, isFailure: boolean): string => (isFailure && !isOpen(`operation:${kind}`) ? FAILURE : `operation:${kind}`);
    if (signal.type === 'stuck') {
      const kind = [cluster.busyWith, cluster.backupWork].find((running) => running?.operationId === operationId)?.kind;
      if (kind === undefined) return [];
      const described = { title: `${kind} is stuck`, evidence: `${kind} is stuck. ${text}`, ...howToResolve(kind, operationId) };
      return [{ ...described, since, cause: causeOf(kind, hasFailedNode), rule: 'operation-stuck' }];
    }
    if (settled.includes(operationId) || now.getTime() - Date.parse(since) > SIGNAL_MS_MAX) return [];
    if (signal.type === 'failover') {
      const advice = 'Check in the report whether writes were lost. The former primary rejoins as a replica automatically.';
      return [{ since, command: `./holdfast clusters failover-report ${cluster.name} --operation ${operationId}`, operationId, cause: FAILURE, rule: 'failover', title: 'a replica has taken over', evidence: `A replica took over at ${since} (operation ${operationId}).`, advice }];
    }
    const { kind, actor } = signal;
    if (isOfPastMigration(cluster, kind, since)) return [];
    const isRemedy = actor === WATCHER && (kind === FAILOVER || isOpen(FAILURE));
    // A cloud that refuses a replacement is news to those who know of the lost node.
    const isFailure = (hasFailedNode || isRemedy) && !(kind === ADDITION && isCloudProvider(cluster.provider));
    const advice = 'The operation was undone. Fix the cause and run it again, or acknowledge this alert.';
    return [{ ...about, operationId, cause: causeOf(kind, isFailure), rule: 'operation-failed', title: `${kind} has failed`, evidence: `${kind} has failed. ${text}`, advice }];
  });

/** Whether the migration for which an operation failed has since ended or was configured again, so that nothing is left to repeat. */
const isOfPastMigration = ({ migration }: ExistingCluster, kind: string, failedAt: string): boolean =>
  kind.endsWith('-migration') &&
  migration !== undefined &&
  ['configured', 'cancelled', 'finished'].includes(migration.phase) &&
  Date.parse(failedAt) < Date.parse(migration.since);

/** The actor of automatic failovers and repairs. */
export const WATCHER = 'system:watcher';

/** Archiving fails while its node is down. A failed replica hides no other problem, such as a full repository. */
const backupsOf = ({ cluster, signals }: AlertSubject, failed: readonly string[]): AlertFinding[] =>
  signals.filter(({ type }) => type === 'backups').map(({ at, text }) => ({
    ...{ cause: 'backups', rule: 'backups', since: at, title: 'its backups are failing', evidence: text, command: `./holdfast backups show ${cluster.name}` },
    advice: 'Recent writes may not be restorable. See "When something is wrong" in docs/how-to/back-up-and-restore.md.',
    onlyHolds: cluster.nodes.some(({ id, name, role }) => failed.includes(id) && (role === 'primary' || text.includes(name))),
  }));

const migrationOf = ({ cluster, isMigrationBroken }: AlertSubject, hasFailedNode: boolean): AlertFinding[] => {
  const { name, migration } = cluster;
  const evidence = migration && writerOf(cluster) && (isReplicating(migration) ? isMigrationBroken && 'Changes are not reaching the other side.' : migration.interruption);
  const advice = 'The side that accepts writes retains its log for the other, which can fill its disk. Fix replication, or cancel or finish the migration.';
  return evidence ? [{ cause: 'migration', rule: 'migration', title: 'its migration is not replicating', evidence, advice, command: `./holdfast migrations show ${name}`, onlyHolds: hasFailedNode }] : [];
};

const percent = (part = NaN, whole = NaN): number => (100 * part) / whole;

/** A value is NaN when it is unknown. */
const VALUES = {
  disk: { what: 'disk usage', of: (values) => percent(values.diskUsedBytes, values.diskTotalBytes), advice: 'A server with a full disk rejects writes. First check for logs retained for a failed replica, for archiving or for a migration; never delete log files by hand. Otherwise drop data, or resize the cluster.' },
  memory: { what: 'memory usage', of: (values) => percent(values.memoryUsedBytes, values.memoryTotalBytes), advice: 'Valkey and Redis refuse writes at maxmemory, and the kernel may kill any server. Delete keys or lower the memory parameters, or resize the cluster.' },
  cpu: { what: 'CPU usage', of: (values) => values.cpuPercent ?? NaN, advice: 'Look for expensive queries, move reads to replicas, or resize the cluster.' },
  connections: { what: 'connection usage', of: (values) => percent(values.connections, values.connectionsMax), advice: 'New clients will be refused. Look first for a long transaction whose locks block the others. Otherwise close idle connections, use a pool, or raise the limit with ./holdfast clusters configure.' },
  lag: { what: 'replication lag', of: (values) => values.lagSeconds ?? NaN, advice: 'The replica serves stale data, and a failover to it takes longer. Look for long queries or a slow disk on it, and for a burst of writes.' },
} as const satisfies Partial<Record<AlertRuleName, { what: string; of: (values: MetricValues) => number; advice: string }>>;

/** A failed node's values follow from its failure, and so do the lag and the load of the others. What makes those refuse clients does not, since a node can be away for days. */
const followsFromFailure = (rule: AlertRuleName, nodeId: string, failed: readonly string[]): boolean => (rule === 'lag' || rule === 'cpu' ? failed.length > 0 : rule !== 'disk' && failed.includes(nodeId));

/** The worst first. */
const valuesOf = ({ cluster, settings, samples }: AlertSubject, failed: readonly string[]): AlertFinding[] =>
  (Object.keys(VALUES) as (keyof typeof VALUES)[]).flatMap((rule) => {
    const { what, of, advice } = VALUES[rule];
    const { limit, unit } = ruleIn(settings, rule) as { limit: number; unit: string };
    return watchedNodes(cluster)
      .filter(({ role }) => rule !== 'lag' || (role.endsWith('replica') && cluster.standby === undefined))
      .map((node) => ({ node, value: Math.round(10 * of(samples.find(({ nodeId }) => nodeId === node.id)?.values ?? {})) / 10 }))
      .filter(({ value }) => !(value < limit * CLEARS_AT))
      .sort((one, other) => (other.value || 0) - (one.value || 0))
      .map(({ node, value }) => ({
        ...{ cause: rule, rule, nodeId: node.id, title: `${what} of ${node.name} is high`, evidence: `${node.name}: ${what} is ${value} ${unit}.`, measure: { value, limit, unit }, advice },
        command: `./holdfast nodes metrics ${node.name}`,
        onlyHolds: !(value >= limit) || followsFromFailure(rule, node.id, failed),
        isUnmeasured: Number.isNaN(value) && !followsFromFailure(rule, node.id, failed),
      }));
  });

const certificatesOf = ({ cluster, settings, now }: AlertSubject): AlertFinding[] => {
  const limit = Number(ruleIn(settings, 'certificate').limit);
  return cluster.nodes.flatMap(({ id, name, certificate }): AlertFinding[] => {
    const value = Math.floor((Date.parse(certificate?.expiresAt ?? '') - now.getTime()) / DAY_MS);
    const advice = 'Clients that verify certificates refuse an expired one. Renew them; if that fails, the operation shows the cause.';
    const described = { title: 'a certificate is expiring', evidence: `${name}: its certificate is valid until ${certificate?.expiresAt}.`, advice, command: `./holdfast clusters renew-certificates ${cluster.name}` };
    return value < limit ? [{ ...described, cause: 'certificate', rule: 'certificate', nodeId: id, measure: { value, limit, unit: 'days' } }] : [];
  });
};
