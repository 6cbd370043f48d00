import { accept, refuse, type Decision } from '../kernel/decision.js';
import type { StateFold } from '../ports/event-store.js';

export interface RuleSetting {
  readonly enabled: boolean;
  /** How long the condition must last before the alert fires. */
  readonly forSeconds: number;
  /** Only of a rule that compares a value. */
  readonly limit?: number;
}

interface Rule extends Omit<RuleSetting, 'enabled'> {
  readonly summary: string;
  readonly severity: 'critical' | 'warning';
  readonly unit?: keyof typeof LIMIT_MAX;
}

const LIMIT_MAX = { '%': 100, s: 86_400, h: 72, days: 89 } as const;

/** The rules with their defaults. Of several rules that describe one cause, the first names the alert. */
export const ALERT_RULES = {
  'node-down': { summary: 'A node or the endpoint’s machine is unreachable.', severity: 'critical', forSeconds: 30 },
  failover: { summary: 'A replica has taken over automatically.', severity: 'critical', forSeconds: 0 },
  'data-unavailable': { summary: 'The servers report that they lack a quorum, or cannot serve some data.', severity: 'critical', forSeconds: 30 },
  'operation-stuck': { summary: 'An operation is stuck and needs an operator.', severity: 'critical', forSeconds: 60 },
  degraded: { summary: 'A node is reachable but unhealthy, its state is unknown, or some data lacks a copy.', severity: 'warning', forSeconds: 120 },
  'engine-warning': { summary: 'The servers report something that needs attention, such as an overdue repair.', severity: 'warning', forSeconds: 300 },
  'operation-failed': { summary: 'An operation has failed and was undone.', severity: 'warning', forSeconds: 0 },
  'operation-not-started': { summary: 'A scheduled operation was refused, or has missed its window.', severity: 'warning', forSeconds: 0 },
  backups: { summary: 'A backup is overdue or cannot be restored, or archiving fails.', severity: 'critical', forSeconds: 120 },
  'dns-name': { summary: 'The DNS hook is failing, so a cluster’s DNS name may be out of date.', severity: 'critical', forSeconds: 30 },
  'no-backups': { summary: 'A cluster has no backup schedule, and backups were not declined.', severity: 'warning', forSeconds: 120 },
  migration: { summary: 'The replication of a migration is broken.', severity: 'critical', forSeconds: 120 },
  'site-unfenced': { summary: 'A former source still accepts writes after a switch of sites.', severity: 'critical', forSeconds: 10 },
  'standby-behind': { summary: 'A forced switch to a standby would lose too many writes.', severity: 'critical', forSeconds: 30, limit: 60, unit: 's' },
  'upgrade-broken': { summary: 'The replication between the two versions of an upgrade is broken.', severity: 'critical', forSeconds: 120 },
  'upgrade-unfinished': { summary: 'A live upgrade was not finished.', severity: 'warning', forSeconds: 0, limit: 7, unit: 'days' },
  'slot-lost': { summary: 'A replication slot was invalidated, or lost with its primary.', severity: 'critical', forSeconds: 0 },
  'slot-abandoned': { summary: 'A replication slot retains too much log, or was unread for a day.', severity: 'warning', forSeconds: 60, limit: 50, unit: '%' },
  'slot-unprotected': { summary: 'A replication slot would not survive a failover.', severity: 'warning', forSeconds: 900 },
  'disk-limit': { summary: 'A disk is due to grow automatically, but has reached its limit or cannot grow.', severity: 'warning', forSeconds: 300 },
  'log-dropped': { summary: 'Log that the archive or a replica needed was dropped to protect a disk.', severity: 'critical', forSeconds: 0 },
  'disk-full': { summary: 'A node’s disk is full.', severity: 'critical', forSeconds: 0 },
  'disk-filling': { summary: 'A node’s disk will soon be full at its present growth.', severity: 'critical', forSeconds: 60, limit: 12, unit: 'h' },
  disk: { summary: 'A node’s disk is filling up.', severity: 'critical', forSeconds: 60, limit: 85, unit: '%' },
  wraparound: { summary: 'A server will refuse writes unless old rows are vacuumed.', severity: 'critical', forSeconds: 0, limit: 50, unit: '%' },
  'key-exhaustion': { summary: 'A sequence or an automatic key is running out of values.', severity: 'critical', forSeconds: 0, limit: 75, unit: '%' },
  memory: { summary: 'A node is low on memory.', severity: 'warning', forSeconds: 600, limit: 90, unit: '%' },
  cpu: { summary: 'A node’s CPU usage is high.', severity: 'warning', forSeconds: 900, limit: 90, unit: '%' },
  connections: { summary: 'A server is near its connection limit.', severity: 'warning', forSeconds: 120, limit: 90, unit: '%' },
  lag: { summary: 'A replica is behind its primary, or a member behind its group.', severity: 'warning', forSeconds: 60, limit: 60, unit: 's' },
  certificate: { summary: 'A certificate expires soon, and was not renewed.', severity: 'warning', forSeconds: 0, limit: 15, unit: 'days' },
  'otlp-export': { summary: 'Logs or metrics cannot be sent to the OpenTelemetry collector.', severity: 'warning', forSeconds: 0 },
  updates: { summary: 'An update, or the restart after one, is waiting.', severity: 'warning', forSeconds: 3600 },
  'end-of-life': { summary: 'The version of a cluster or an old backup is near or past its end of life.', severity: 'warning', forSeconds: 3600 },
} as const satisfies Record<string, Rule>;

export type AlertRuleName = keyof typeof ALERT_RULES;
export const ALERT_RULE_NAMES = Object.keys(ALERT_RULES) as [AlertRuleName, ...AlertRuleName[]];

/** Where a project's alerts are sent. The URL and the signing key are secrets, which `channelReference` names. */
export interface AlertChannel {
  readonly id: string;
  readonly name: string;
  readonly kind: 'mail' | 'webhook';
  /** The host of the webhook, or the recipients of the mail. */
  readonly target: string;
  /** `operations`: the end of each operation in the project. Only alerts when absent. */
  readonly reports?: readonly ('alerts' | 'operations')[];
}

export const channelReference = (channelId: string): string => `alert-channel/${channelId}`;

/** Changes of one project's rules and channels, in stream `alerting-{project}`. */
export type AlertSettingsEvent =
  /** Replaces earlier changes of the rule. What is absent has its default. */
  | { type: 'AlertRuleChanged'; data: { project: string; rule: AlertRuleName; setting: Partial<RuleSetting> } }
  | { type: 'AlertChannelAdded'; data: { project: string; channel: AlertChannel } }
  | { type: 'AlertChannelRemoved'; data: { project: string; channel: AlertChannel } }
  /** The channel has refused this message again and again, and has accepted another. */
  | { type: 'AlertMessageSkipped'; data: { project: string; channel: AlertChannel; subject: string; problem: string } };

export const ALERT_SETTINGS_STREAM_PREFIX = 'alerting-';
export const alertSettingsStream = (project: string): string => `${ALERT_SETTINGS_STREAM_PREFIX}${project}`;

export interface AlertSettings {
  readonly rules: Readonly<Partial<Record<AlertRuleName, Partial<RuleSetting>>>>;
  readonly channels: readonly AlertChannel[];
}

export const ALERT_SETTINGS_FOLD: StateFold<AlertSettings> = {
  name: 'alert-settings',
  shape: 1,
  initial: { rules: {}, channels: [] },
  evolve: (settings, fact) => {
    const { type, data } = fact as unknown as AlertSettingsEvent;
    switch (type) {
      case 'AlertRuleChanged':
        return { ...settings, rules: { ...settings.rules, [data.rule]: data.setting } };
      case 'AlertChannelAdded':
        return { ...settings, channels: [...settings.channels, data.channel] };
      case 'AlertChannelRemoved':
        return { ...settings, channels: settings.channels.filter(({ id }) => id !== data.channel.id) };
      default:
        return settings;
    }
  },
};

/** The rule as it applies in a project. */
export const ruleIn = ({ rules }: Pick<AlertSettings, 'rules'>, name: AlertRuleName): Rule & RuleSetting => ({ ...ALERT_RULES[name], enabled: true, ...rules[name] });

/** Changes what is given and keeps the rest; without `change`, restores the defaults. */
export const decideRule = (settings: AlertSettings, project: string, rule: AlertRuleName, change?: Partial<RuleSetting>): Decision<AlertSettingsEvent> => {
  const { unit } = ruleIn(settings, rule);
  if (change?.limit !== undefined) {
    if (unit === undefined) return refuse('invalid', 'rule-without-limit', `The rule ${rule} does not measure a value, so it has no limit.`);
    if (change.limit > LIMIT_MAX[unit]) return refuse('invalid', 'limit-too-high', `The limit of the rule ${rule} is at most ${LIMIT_MAX[unit]} ${unit}.`);
  }
  return accept({ type: 'AlertRuleChanged', data: { project, rule, setting: change === undefined ? {} : { ...settings.rules[rule], ...change } } });
};

const CHANNELS_MAX = 20;

export const decideChannel = ({ channels }: AlertSettings, project: string, channel: AlertChannel): Decision<AlertSettingsEvent> => {
  if (channels.some(({ name }) => name === channel.name)) return refuse('conflict', 'name-in-use', `Another channel is named ${channel.name}. Remove it first, or choose another name.`);
  if (channels.length >= CHANNELS_MAX) return refuse('conflict', 'too-many-channels', `A project has at most ${CHANNELS_MAX} channels. Remove one first.`);
  return accept({ type: 'AlertChannelAdded', data: { project, channel } });
};
