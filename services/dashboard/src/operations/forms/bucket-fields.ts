import { describeEngine } from '../../clusters/engines.js';
import type { FieldDesign, Situation } from './form.js';

const when = ({ cluster }: Situation): boolean => describeEngine(cluster.engine)?.peers?.needsBucket === true;

export const BUCKET_KEY: Readonly<Record<string, FieldDesign>> = {
  bucketKeyId: { label: 'Access key id for the bucket', fallback: 'the present key', when },
  bucketSecret: { label: 'Secret access key', when },
};

const PLACE: Readonly<Record<string, FieldDesign>> = {
  bucket: { label: 'Bucket for the data', hint: 'Such as s3://bucket/prefix.', fallback: 'that of the source', when },
  bucketEndpoint: { label: 'S3 endpoint', when },
  bucketRegion: { label: 'Region of the bucket', when },
};

export const BUCKET: Readonly<Record<string, FieldDesign>> = { ...PLACE, ...BUCKET_KEY };

/** A copy should have a key of its own, so its form asks at once. */
export const BUCKET_OF_COPY: Readonly<Record<string, FieldDesign>> = {
  ...Object.fromEntries(Object.entries(BUCKET).map(([name, design]) => [name, { ...design, isMain: true as const }])),
  bucketKeyId: { label: 'Access key id for the bucket', hint: 'Without its own key, the copy can read and delete the source’s data.', isMain: true, when },
};
