// The allowlist, the pool, the maintenance window and the settings.
import { daysOf, decideNoWindow, decideWindow, drillsInWords, drillsOf, rebootsInWords, rebootsOf, scheduleOf, withAddressForPool } from '@holdfast/domain';
import type { MaintenanceWindow } from '@holdfast/domain';
import { HOUR_MS, writeDuration } from '@holdfast/domain/grammar';
import { disablePool } from '../endpoints/disable-pool.js';
import { enablePool, poolOf } from '../endpoints/enable-pool.js';
import { restrictAccess } from '../security/restrict-access.js';
import { defined, isSameSet, refusedAt, withCluster, withEvents, wrong, type Aspect, type Step } from './findings.js';
import { changeLabels, changeSetting } from './setting-step.js';
import { dropsDatabase } from './sql-objects.js';

export const protectionOn: Aspect = (wanted, state, { now }) =>
  wanted.terminationProtection === true && !dropsDatabase(wanted, state) ? changeSetting('terminationProtection', true, state.cluster, now) : [];

export const protectionOff: Aspect = ({ terminationProtection }, { cluster }, { now }) =>
  terminationProtection === false ? changeSetting('terminationProtection', false, cluster, now) : [];

/** It decides which schedules backups may have. */
export const supportLevel: Aspect = ({ supportLevel: level }, { cluster, backups }, { now }) => {
  const [from, to] = [daysOf(backups, cluster), daysOf(backups, { supportLevel: level ?? cluster.supportLevel })];
  const warnings =
    to < from ? [{ danger: `New scheduled backups are kept for ${to} days instead of ${from}. The level can be changed only once a month.` }] : [];
  return changeSetting('supportLevel', level, cluster, now, warnings);
};

/** The watcher then renews the certificates, which keeps the cluster busy. A standby also has the names of its source, so there names are only added. */
export const alternativeNames: Aspect = ({ alternativeNames: names, standbyOf }, { cluster }, { now }) => {
  const kept = (standbyOf ?? cluster.standby) === undefined ? [] : (cluster.alternativeNames ?? []);
  return changeSetting('alternativeNames', names && [...new Set([...kept, ...names])], cluster, now);
};

const OTHER_SETTINGS = ['autoFailover', 'maxLossBytes', 'failoversPerHour', 'replaceAfterMs', 'maxLagMs', 'diskLimitBytes'] as const;

export const settings: Aspect = (wanted, { cluster }, { now }) => [
  ...OTHER_SETTINGS.flatMap((name) => changeSetting(name, wanted[name], cluster, now)),
  ...changeLabels(wanted.labels, cluster),
];

/** 32-bit FNV-1a. It tells lists apart that people have written, and need not be cryptographic. */
const digestOf = (list: readonly string[]): string =>
  [...list.toSorted().join()]
    .reduce((hash, char) => Math.imul(hash ^ char.charCodeAt(0), 0x01000193) >>> 0, 0x811c9dc5)
    .toString(16)
    .padStart(8, '0');

export const allowlist: Aspect = ({ allowlist: allow }, { cluster }) => {
  if (allow === undefined || isSameSet(allow, cluster.allowlist ?? [])) return [];
  const whom = allow.length === 0 ? 'any address' : allow.length <= 3 ? `only ${allow.join(', ')}` : `only the ${allow.length} listed addresses and ranges`;
  const step: Step = {
    // Whoever agreed to replace one list has not agreed to replace somebody's later one.
    key: `allowlist:${digestOf(cluster.allowlist ?? [])}`,
    field: 'allowlist',
    summary: `Let ${whom} connect.`,
    ...(allow.length === 0 && { opensCluster: true }),
    call: { operation: restrictAccess, input: { allow } },
    after: (state) => withEvents(state, [{ type: 'AllowlistChanged', data: { clusterId: cluster.id, allowlist: allow } }]),
  };
  return [{ step }];
};

export const pool: Aspect = ({ pool: mode }, { cluster }) => {
  if (mode === undefined || mode === poolOf(cluster)) return [];
  const step: Step = {
    key: `pool:${mode}`,
    field: 'pool',
    summary: mode === 'off' ? 'Close the pooled address.' : `${cluster.pool ? 'Run' : 'Open'} the pooled address in ${mode} mode.`,
    call: mode === 'off' ? { operation: disablePool, input: {} } : { operation: enablePool, input: { mode } },
    after: (state) => {
      const { mode: _, ...kept } = { port: 0, ...cluster.pool };
      const next = withCluster(state, { pool: mode === 'off' ? undefined : { ...kept, ...(mode === 'session' && { mode }) } });
      return { ...next, cluster: withAddressForPool(next.cluster) };
    },
  };
  return [{ step }];
};

const WINDOW_ROUTE = '/v1/clusters/{cluster}/window';

export const window: Aspect = ({ window: wanted }, { cluster }) => {
  if (wanted === undefined) return [];
  let complete: MaintenanceWindow | undefined;
  if (wanted !== 'off') {
    const { length, ...rest } = wanted;
    const merged = { ...scheduleOf(cluster).window, ...defined({ ...rest, lengthMs: length }) };
    const { day, time, timeZone = 'UTC', lengthMs = 2 * HOUR_MS, autoUpdate = 'off' } = merged;
    if (day === undefined || time === undefined) return [wrong(`window.${day ? 'time' : 'day'}`, 'required', 'A new window needs a day and a time.')];
    complete = { day, time, timeZone, lengthMs, autoUpdate, ...rebootsOf(merged), ...drillsOf(merged) };
  }
  const decision = complete === undefined ? decideNoWindow(cluster) : decideWindow(cluster, complete);
  if (!decision.accepted) return [refusedAt('window', decision.refusal)];
  if (decision.events.length === 0) return [];
  const present = scheduleOf(cluster).window;
  const step: Step = {
    key: complete === undefined ? 'window:off' : 'window',
    field: 'window',
    summary: complete === undefined ? 'Remove the maintenance window.' : `Set the maintenance window to ${windowInWords(complete)}.`,
    changes: [{ name: 'window', from: present ? windowInWords(present) : 'none', to: complete ? windowInWords(complete) : 'none' }],
    call: { route: `${complete === undefined ? 'DELETE' : 'PUT'} ${WINDOW_ROUTE}`, body: { ...complete } },
    after: (state) => withEvents(state, decision.events),
  };
  return [{ step }];
};

const windowInWords = ({ day, time, timeZone, lengthMs, autoUpdate, ...rest }: MaintenanceWindow): string =>
  `${day} ${time} ${timeZone} for ${writeDuration(lengthMs)}, with automatic updates ${autoUpdate}` +
  (rebootsOf(rest).autoReboot === 'off' ? '' : ` and reboots ${rebootsInWords(rest)}`) +
  (drillsOf(rest).drills.length === 0 ? '' : `; drills: ${drillsInWords(rest)}`);
