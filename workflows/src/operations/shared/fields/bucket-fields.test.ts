import { deployInput } from '../../../../../domain/src/cluster/cluster.test-support.js';
import { bucketWarningsOf, requireWholeKey } from './bucket-fields.js';

const SECRET = 'dummy/0123+abc=';

it.each([SECRET, ` ${SECRET}\r\n`, 'with a space'])('accepts the bucket’s secret %j', (bucketSecret) => {
  expect(requireWholeKey({ bucketKeyId: 'id', bucketSecret })).toEqual({});
});

it.each([
  ['', 'is empty'],
  [' \n', 'is empty'],
  [`Access key ID,Secret access key\nid,${SECRET}`, 'several lines'],
  [`export AWS_SECRET_ACCESS_KEY=${SECRET}`, 'name of a setting'],
])('refuses the bucket’s secret %j without quoting it', (bucketSecret, why) => {
  const { faults } = requireWholeKey({ bucketKeyId: 'id', bucketSecret });
  expect(faults).toMatchObject([{ field: 'bucketSecret', detail: expect.stringContaining(why) as string }]);
  expect(JSON.stringify(faults)).not.toContain(SECRET);
});

it('warns a copy that gets its source’s key', () => {
  const copy = { ...deployInput(), engine: 'clickhouse-s3', source: { clusterId: 'c', backupId: 'b', backupAt: '' } };
  expect(bucketWarningsOf(copy)).toContainEqual({ danger: expect.stringContaining('the source’s key') });
  expect(JSON.stringify(bucketWarningsOf({ ...copy, bucketKeyId: 'own' }))).not.toContain('the source’s key');
});
