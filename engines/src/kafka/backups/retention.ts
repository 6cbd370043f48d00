// Messages keep their times, so Kafka would delete those of an old backup minutes after its restore.
import { DAY_MS, HOUR_MS } from '@holdfast/domain';
import type { Settings } from '../configuration.js';
import type { Definitions } from '../definitions.js';
import { byTopic, counted } from '../view.js';
import type { Target } from './load.js';

const KAFKA_DEFAULTS: Settings = { 'log.cleanup.policy': 'delete', 'log.retention.ms': String(7 * DAY_MS) };
const NAMES_MAX = 10;

interface Circumstances {
  /** Of the restored cluster. */
  readonly parameters: Settings;
  readonly nowMs: number;
  readonly backupMs: number;
}

/** Adds the backup's age to the retention of topics that would lose a message within a day. */
export const withLongerRetention = (
  topics: Definitions['topics'],
  targets: readonly Pick<Target, 'topic' | 'index' | 'oldest'>[],
  { parameters, nowMs, backupMs }: Circumstances,
): { topics: Definitions['topics']; notice?: string } => {
  const hours = Math.max(1, Math.ceil((nowMs - backupMs) / HOUR_MS));
  const [loaded, defaults] = [new Map(byTopic(targets).map(({ name, partitions }) => [name, partitions])), { ...KAFKA_DEFAULTS, ...parameters }];
  const raised: string[] = [];
  const changed = topics.map((topic) => {
    const inForce = (name: string): string => String(topic.settings[name] ?? defaults[`log.${name}`]);
    const keptMs = Number(inForce('retention.ms'));
    const isAtRisk = keptMs >= 0 && inForce('cleanup.policy').includes('delete');
    if (!isAtRisk || !loaded.get(topic.name)?.some(({ oldest }) => oldest + keptMs < nowMs + DAY_MS)) return topic;
    raised.push(topic.name);
    return { ...topic, settings: { ...topic.settings, 'retention.ms': String(keptMs + hours * HOUR_MS) } };
  });
  if (raised.length === 0) return { topics };
  const names = `${raised.slice(0, NAMES_MAX).join(', ')}${raised.length > NAMES_MAX ? ` and ${raised.length - NAMES_MAX} more` : ''}`;
  const notice = `So that restored messages do not expire at once, retention.ms was raised by ${counted(hours, 'hour')} for ${names}.`;
  return { topics: changed, notice: `${notice} Lower it again with kafka-configs.` };
};
