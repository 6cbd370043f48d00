import { NO_BACKUPS, type ClusterBackups } from './backups.state.js';
import { LOCAL, S3 } from './backups.test-support.js';
import { retentionInWords } from './retention.js';

it.each<[string, 1 | 2, Partial<ClusterBackups>]>([
  ['7 days', 1, {}],
  ['7 days', 1, { repositories: [{ ...LOCAL, keepsDays: true }] }],
  ['7 days', 1, { repositories: [S3, { ...LOCAL, isRetired: true }, { ...LOCAL, isSecond: true }] }],
  ['3 days', 1, { repositories: [LOCAL], policy: { days: 3, daily: 0, weekly: 0, monthly: 0, yearly: 0 } }],
  ['only the newest backup in its local repository', 1, { repositories: [LOCAL] }],
  ['14 days, but only the newest 2 backups in its local repository', 2, { repositories: [LOCAL, S3] }],
])('a cluster keeps %s', (words, supportLevel, state) => expect(retentionInWords({ ...NO_BACKUPS, ...state }, { supportLevel })).toBe(words));
