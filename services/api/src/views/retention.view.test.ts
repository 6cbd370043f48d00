import { expect, it } from '@jest/globals';
import { NO_BACKUPS } from '@holdfast/domain';
import { cluster, LOCAL } from '../../../../domain/src/backup/backups.test-support.js';
import { RETENTION_FIELDS, viewRetention } from './retention.view.js';

it('does not promise days where the preset keeps a number of backups', () => {
  expect(viewRetention({ cluster, backups: { ...NO_BACKUPS, repositories: [LOCAL] } }).words).toMatch(/^only the newest/);
});

it.each([
  ['days', 400, 'Every backup and the log can be kept for 1 to 366 days. To keep older backups, set weekly, monthly or yearly.'],
  ['days', 0, expect.stringContaining('1 to 366 days')],
  ['weekly', 261, 'Weekly backups can be kept for 0 to 260 weeks.'],
] as const)('explains the limit of %s to who asks for %d', (field, count, message) => {
  expect(RETENTION_FIELDS[field].safeParse(count).error?.issues).toMatchObject([{ message }]);
});
