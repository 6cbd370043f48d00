import {
  ALERT_TYPES, BACKUP, dnsFailureText, FAILOVER, isRehearsal, KEEPER, stateOfAlert, VERIFICATION, WATCHER,
  type AlertEvent, type AlertSettingsEvent, type AlertSignal, type ClusterEvent,
  type OperationEvent, type BackupEvent, type DnsEvent, type RecordedFact,
} from '@holdfast/domain';
import type { PoolClient } from 'pg';
import type { Projection } from './projection.js';

/** The alerts, each project's rules, and the latest facts that may deserve an alert. */
export const alertsProjection: Projection = {
  name: 'alerts',
  async apply(client, schema, facts) {
    await saveAlerts(client, schema, facts.filter(({ type }) => ALERT_TYPES.includes(type)));
    await replace(client, `${schema}.alert_signals`, facts.flatMap(signalChanges));
    await replace(client, `${schema}.alert_rules`, facts.flatMap(ruleChanges));
  },
};

/** Of each cluster; older ones remain in the facts. A number and not an age, so that a rebuild gives the same rows. */
const RESOLVED_ALERTS_KEPT = 100;

/** An alert keeps the position of the fact that raised it, by which lists are ordered. */
const saveAlerts = async (client: PoolClient, schema: string, facts: readonly RecordedFact[]): Promise<void> => {
  const rows = new Map<string, Record<string, unknown>>();
  for (const { data, version, position } of facts) {
    const { alert } = data as AlertEvent['data'];
    const { id, project, cluster } = alert;
    rows.set(id, { id, project, cluster_id: cluster.id, state: stateOfAlert(alert), position: rows.get(id)?.['position'] ?? position, version, alert });
  }
  if (rows.size === 0) return;
  await client.query(
    `insert into ${schema}.alerts select * from jsonb_populate_recordset(null::${schema}.alerts, $1::jsonb)
     on conflict (id) do update set state = excluded.state, version = excluded.version, alert = excluded.alert`,
    [JSON.stringify([...rows.values()])],
  );
  await client.query(
    `delete from ${schema}.alerts where id in (
       select older.id from unnest($1::text[]) as cluster (id),
         lateral (select id from ${schema}.alerts where cluster_id = cluster.id and state = 'resolved' order by version desc offset ${RESOLVED_ALERTS_KEPT}) as older)`,
    [[...new Set([...rows.values()].map((row) => row['cluster_id']))]],
  );
};

/** The new row with this id; without one, the row is deleted. */
type Change = readonly [id: string, row?: object];

const replace = async (client: PoolClient, table: string, changes: readonly Change[]): Promise<void> => {
  const last = new Map(changes.map(([id, row]) => [id, row]));
  if (last.size === 0) return;
  await client.query(`delete from ${table} where id = any($1)`, [[...last.keys()]]);
  const rows = [...last].flatMap(([id, row]) => (row === undefined ? [] : [{ id, ...row }]));
  if (rows.length > 0) await client.query(`insert into ${table} select * from jsonb_populate_recordset(null::${table}, $1::jsonb)`, [JSON.stringify(rows)]);
};

/** The keeper reports the failure of its own backups and proofs as a problem with backups. */
const REPORTED_BY_KEEPER = [BACKUP, VERIFICATION];

const signalChanges = (fact: RecordedFact): Change[] => {
  const { at, meta: { actor } } = fact;
  const { type, data } = fact as unknown as ClusterEvent | OperationEvent | BackupEvent | DnsEvent;
  const { clusterId, operationId } = fact.data as { clusterId: string; operationId: string };
  const set = (key: string, signal: AlertSignal): Change => [`${clusterId} ${key}`, { cluster_id: clusterId, at, signal }];
  const clear = (key: string): Change => [`${clusterId} ${key}`];
  const notStuck = clear(operationId);
  switch (type) {
    case 'BackupProblemFound':
      return [set('backups', { type: 'backups', at, text: firstLine(data.problem) })];
    case 'BackupProblemSolved':
      return [clear('backups')];
    case 'BackupVersionsChecked':
      return [data.warning === undefined ? clear(type) : set(type, { type: 'backup-versions', at, text: firstLine(data.warning) })];
    // By name, since another cluster may take the name over.
    case 'DnsHookFailed':
      return [[fact.stream, { cluster_id: clusterId, at, signal: { type: 'dns', at, text: dnsFailureText(data) } satisfies AlertSignal }]];
    case 'DnsNamePointed':
    case 'DnsNameRemoved':
      return [[fact.stream]];
    case 'RepositoryConfigured':
    case 'BackupScheduleChanged': {
      const { location, schedule } = data.repository;
      const key = `schedule ${location.kind}`;
      return [schedule === undefined && type === 'RepositoryConfigured' ? clear(key) : set(key, { type: 'schedule', at, text: '' })];
    }
    // The kind's next success clears it.
    case 'ScheduledOperationPostponed':
    case 'ScheduledOperationRefused':
      return [set(data.kind, { type: 'not-started', at, kind: data.kind, text: firstLine(data.cause) })];
    case 'OperationStuck':
      return [set(operationId, { type: 'stuck', at, operationId, text: `Step ${data.step}: ${firstLine(data.problem.message)}` })];
    case 'OperationFailed': {
      if (actor === KEEPER && REPORTED_BY_KEEPER.includes(data.kind)) return [notStuck];
      // Finding a failure is a rehearsal's purpose. Its copy is gone, so no later success could end the alert.
      if (isRehearsal(data.kind)) return [notStuck];
      return [notStuck, set(data.kind, { type: 'failed', at, operationId, kind: data.kind, actor, text: `Step ${data.step}: ${firstLine(data.problem.message)}` })];
    }
    case 'OperationSucceeded': {
      const isFailover = data.kind === FAILOVER && actor === WATCHER;
      return [notStuck, clear(data.kind), ...(isFailover ? [set('failover', { type: 'failover', at, operationId, kind: data.kind, actor, text: '' })] : [])];
    }
    case 'OperationCancelled':
    case 'OperationUndone':
    case 'OperationResumed':
    case 'OperatorAnswered':
    case 'StepStarted':
    case 'StepCompleted':
    case 'StepSkipped':
    case 'StepUndone':
    case 'UndoStarted':
      return [notStuck];
    default:
      return [];
  }
};

/** The other lines quote the logs of servers, which must not leave Holdfast in a message. */
const firstLine = (text: string): string => text.replace(/\n[^]*/, '');

const ruleChanges = (fact: RecordedFact): Change[] => {
  const { type, data } = fact as unknown as AlertSettingsEvent;
  return type === 'AlertRuleChanged' ? [[`${data.project} ${data.rule}`, data]] : [];
};
