import { expect, it } from '@jest/globals';
import { withClusterName } from './named-fixes.js';

it('names the cluster in the commands of fixes, and changes no other word', () => {
  const fixes = ['./holdfast clusters configure CLUSTER --set timeout=30', 'ALTER TABLE `shop`.`CLUSTER` ENGINE = InnoDB;', undefined];
  const checks = fixes.map((fix) => ({ id: 'settings', level: 'amber' as const, found: 'They differ.', ...(fix !== undefined && { fix }) }));
  expect(withClusterName({ method: 'live', checks }, 'cache').checks.map(({ fix }) => fix)).toEqual([
    './holdfast clusters configure cache --set timeout=30',
    ...fixes.slice(1),
  ]);
});
