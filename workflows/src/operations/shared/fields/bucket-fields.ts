import { needsBucket, sharesBucketKey, type DeployClusterInput, type Warning } from '@holdfast/domain';
import { findEngine } from '@holdfast/engines/specs';
import type { Expansion } from '../../../lib/operation.js';

export const BUCKET_KEY_FIELDS = {
  bucketKeyId: { type: 'text', description: 'Engines with their data in a bucket: the id of the access key that the nodes use from now on.' },
  bucketSecret: { type: 'secret', description: 'The secret of that access key. It is never shown again.' },
} as const;

export const BUCKET_FIELDS = {
  bucket: { type: 'text', description: 'Engines with their data in a bucket: s3://bucket/prefix. Default for a restore: that of the source.' },
  bucketEndpoint: { type: 'text', description: 'The address of the bucket’s service, as https://host. Default: Amazon’s.' },
  bucketRegion: { type: 'text', description: 'The bucket’s region. Default: us-east-1.' },
  ...BUCKET_KEY_FIELDS,
} as const;

const whyNoSecret = (text: string): string | undefined => {
  if (text === '') return 'is empty';
  if (/[\r\n]/.test(text)) return 'has several lines, like a file of credentials';
  return /^(?:export )?\w*secret_?access_?key\s*[=:]/i.test(text) ? 'begins with the name of a setting' : undefined;
};

/** Plans do not see secrets, so the id stands for the whole key there. */
export const requireWholeKey = (input: object): Expansion => {
  const { bucketKeyId, bucketSecret } = input as Readonly<Record<string, unknown>>;
  const why = typeof bucketSecret === 'string' ? whyNoSecret(bucketSecret.trim()) : undefined;
  if (why !== undefined) {
    return { faults: [{ field: 'bucketSecret', code: 'invalid-bucket', detail: `The bucket’s secret ${why}. Give only the secret access key.` }] };
  }
  if ((bucketKeyId === undefined) === (bucketSecret === undefined)) return {};
  const field = bucketKeyId === undefined ? 'bucketKeyId' : 'bucketSecret';
  return { faults: [{ field, code: 'bucket-key-incomplete', detail: 'Give both the id and the secret of the bucket’s access key.' }] };
};

export const bucketWarningsOf = ({ engine, bucket = 'the bucket of the source', bucketEndpoint, bucketKeyId, source }: DeployClusterInput): Warning[] => {
  if (!needsBucket(findEngine(engine))) return [];
  const sharesKey = sharesBucketKey(findEngine(engine), { bucketKeyId, ...(source && { source }) });
  return [
    `Each node keeps its data in a new folder of ${bucket}, which is emptied when the node is destroyed.`,
    'The bucket is no backup: its objects cannot be restored without the nodes’ disks.',
    ...(sharesKey
      ? [{ danger: 'The new nodes get the source’s key, which can read and delete the source’s data. To avoid that, give --bucket and another key.' }]
      : []),
    ...(/^http:/i.test(bucketEndpoint ?? '') ? [{ danger: 'The bucket’s endpoint has no TLS, so all rows travel to it unencrypted.' }] : []),
  ];
};
