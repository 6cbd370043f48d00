import type { CatalogueEngine, EngineSpec } from '../catalogue/engine-traits.js';
import { scopeOfRestore } from '../host/supply-scope.js';
import { bucketChoiceOf, bucketFaults, type BucketChoice } from './data-bucket.js';

const ON_BUCKET = { traits: { peers: { needsBucket: true } } } as CatalogueEngine;
const WHOLE = { bucket: 's3://tables/prod', bucketEndpoint: 'https://s3.example.com:9000', bucketRegion: 'eu-1', bucketKeyId: 'KEY' };

it.each<[BucketChoice, boolean, string[]]>([
  [WHOLE, false, []],
  [{}, false, ['bucket bucket-required']],
  [{}, true, []],
  [{ bucketKeyId: 'NEW' }, true, []],
  // The source's key must not be sent to another service.
  [{ bucketEndpoint: 'https://other.example.com' }, true, ['bucket bucket-required']],
  [{ bucket: 's3://other' }, true, ['bucketKeyId bucket-required']],
  [{ ...WHOLE, bucket: 's3://tables/../x', bucketEndpoint: 'https://user:secret@host' }, false, ['bucket invalid-bucket', 'bucketEndpoint invalid-bucket']],
])('checks %j where a bucket is known: %s', (asked, hasBucket, expected) => {
  expect(bucketFaults(ON_BUCKET, asked, hasBucket).map(({ field, code }) => `${field} ${code}`)).toEqual(expected);
});

it('refuses a bucket for other engines', () => {
  expect(bucketFaults(undefined, {}, false)).toEqual([]);
  expect(bucketFaults({} as CatalogueEngine, { bucket: 's3://tables' }, false)).toMatchObject([{ code: 'bucket-not-in-engine' }]);
});

it('asks hosts for no disk space for data that is restored into a bucket', () => {
  expect(scopeOfRestore(ON_BUCKET as EngineSpec, { parts: [{ dataBytes: 1024 ** 4 }] } as never)).toEqual({});
});

it('records no secret', () => {
  const asked = { ...WHOLE, bucketSecret: 'secret' };
  expect(bucketChoiceOf(asked)).toEqual(WHOLE);
});
