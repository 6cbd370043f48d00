// The bucket of an engine that keeps its data in one.
import type { CatalogueEngine } from '../catalogue/engine-traits.js';
import type { Fault } from '../kernel/decision.js';

/** The key's secret is not among these: it is stored under `inputReference`. */
export interface BucketChoice {
  /** `s3://bucket/prefix`. */
  readonly bucket?: string;
  readonly bucketEndpoint?: string;
  readonly bucketRegion?: string;
  readonly bucketKeyId?: string;
}

const FORMS: Readonly<Record<keyof BucketChoice, readonly [RegExp, string]>> = {
  bucket: [/^s3:\/\/[a-z0-9][a-z0-9.-]{2,62}(?:\/\w[\w.-]*)*\/?$/, 'Write the bucket as s3://bucket or s3://bucket/prefix.'],
  bucketEndpoint: [/^https?:\/\/(?:[\w.-]+|\[[\da-f:]+\])(?::\d{1,5})?\/?$/i, 'Write the bucket’s endpoint as https://host or https://host:port.'],
  bucketRegion: [/^[\w-]+$/, 'Write the bucket’s region like eu-central-1.'],
  bucketKeyId: [/^[!-~]+$/, 'An access key id has no spaces.'],
};

type Asked = { readonly [Field in keyof BucketChoice]?: string | undefined };

const givenIn = (asked: Asked): (keyof BucketChoice)[] => (Object.keys(FORMS) as (keyof BucketChoice)[]).filter((field) => asked[field] !== undefined);

export const bucketChoiceOf = (asked: Asked): BucketChoice => Object.fromEntries(givenIn(asked).map((field) => [field, asked[field]]));

export const needsBucket = (engine: CatalogueEngine | undefined): boolean => engine?.traits?.peers?.needsBucket === true;

/** Whether a new cluster would get the key of its source, which goes on using it. An undeletion takes the source's place. */
export const sharesBucketKey = (engine: CatalogueEngine | undefined, { bucketKeyId, source }: Asked & { readonly source?: { isUndeletion?: true } }): boolean =>
  needsBucket(engine) && bucketKeyId === undefined && source !== undefined && source.isUndeletion !== true;

/** @param hasBucket the cluster or its source has one, so the request may name none, or only another key */
export const bucketFaults = (engine: CatalogueEngine | undefined, asked: Asked, hasBucket: boolean): Fault[] => {
  const given = givenIn(asked);
  if (!needsBucket(engine))
    return given.map((field) => ({ field, code: 'bucket-not-in-engine', detail: `This engine keeps no data in a bucket. Leave out ${field}.` }));
  const needed = hasBucket && given.every((field) => field === 'bucketKeyId') ? [] : (['bucket', 'bucketKeyId'] as const);
  const detail = 'This engine keeps its data in a bucket. Give --bucket, --bucket-key-id and --bucket-secret-file.';
  return [
    ...needed
      .filter((field) => !given.includes(field))
      .slice(0, 1)
      .map((field) => ({ field, code: 'bucket-required', detail })),
    ...given.filter((field) => !FORMS[field][0].test(String(asked[field]))).map((field) => ({ field, code: 'invalid-bucket', detail: FORMS[field][1] })),
  ];
};
