import { expect, it } from '@jest/globals';
import { DAY_MS } from '@holdfast/domain';
import type { Settings } from '../configuration.js';
import { withLongerRetention } from './retention.js';

const days = (count: number): string => String(count * DAY_MS);

it.each<[string, Settings, Settings, string | undefined]>([
  ['Kafka’s default', {}, {}, days(17)],
  ['the cluster’s parameter', {}, { 'log.retention.ms': days(3) }, days(13)],
  ['a retention that ends within a day', { 'retention.ms': days(11.5) }, {}, days(21.5)],
  ['a longer retention', { 'retention.ms': days(13) }, {}, days(13)],
  ['no limit', { 'retention.ms': '-1' }, {}, '-1'],
  ['compaction alone', {}, { 'log.cleanup.policy': 'compact' }, undefined],
  ['compaction and deletion', { 'cleanup.policy': 'compact,delete' }, {}, days(17)],
])('keeps a message of 11 days, from a backup of 10, in a topic with %s', (_, settings, parameters, expected) => {
  const [topic, target] = [
    { name: 'orders', partitions: 1, copies: 1, settings },
    { topic: 'orders', index: 0, oldest: 0 },
  ];
  const { topics, notice } = withLongerRetention([topic], [target], { parameters, nowMs: 11 * DAY_MS, backupMs: DAY_MS });
  expect([topics[0]?.settings['retention.ms'], notice !== undefined]).toEqual([expected, expected !== settings['retention.ms']]);
});
