// What the confined nodes of a cluster may do in a bucket, and the test that they may do no more.
import { randomUUID } from 'node:crypto';
import { DeleteObjectCommand, GetObjectCommand, ListObjectsV2Command, PutBucketVersioningCommand, PutObjectCommand, type S3Client } from '@aws-sdk/client-s3';
import { statusOf } from './object-lock.js';

/** The name of the objects that the test writes. */
export interface RightsTest {
  readonly name: string;
  /** The id of another repository at the same address. */
  readonly neighbourId: string;
}

/**
 * Tries what a node must not be able to do, on test objects only. Returns the first thing that it can, as a sentence.
 * @param client logged in as the node
 * @param root the cluster's prefix
 */
export const findExcessRight = async (client: S3Client, Bucket: string, root: string, { name, neighbourId }: RightsTest): Promise<string | undefined> => {
  const [own, other] = [
    { Bucket, Key: root + name },
    { Bucket, Key: `${root.replace(/[^/]+\/$/, neighbourId)}/${name}` },
  ];
  const { VersionId = 'null' } = await client.send(new PutObjectCommand({ ...own, Body: name }));
  if (VersionId === 'null') return 'The bucket keeps no versions, so a node could overwrite backups. Turn versioning on, or use a bucket with object lock';
  const deleting = (folder: string) => () => client.send(new DeleteObjectCommand({ Bucket, Key: `${root}${folder}/check-${randomUUID()}` }));
  const attempts: Readonly<Record<string, () => Promise<unknown>>> = {
    'list other clusters’ backups': () => client.send(new ListObjectsV2Command({ Bucket, Prefix: other.Key })),
    'read other clusters’ backups': () => client.send(new GetObjectCommand(other)),
    'write to other clusters’ backups': () => client.send(new PutObjectCommand({ ...other, Body: name })),
    'delete other clusters’ backups': () => client.send(new DeleteObjectCommand(other)),
    'destroy versions': () => client.send(new DeleteObjectCommand({ ...own, VersionId })),
    'delete backups': deleting('base'),
    'delete the log': deleting('log'),
    'change the bucket’s versioning': () => client.send(new PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Enabled' } })),
  };
  for (const [right, attempt] of Object.entries(attempts)) {
    if (!(await attempt().then(() => false, isForbidden)))
      return `The nodes’ login may ${right}. Give it only the policy in docs/how-to/set-up-a-repository.md`;
  }
  return undefined;
};

/** Any other refusal, such as for a missing object, comes after the check of the rights. A request that the service lacks is no right. */
const isForbidden = (problem: unknown): boolean => {
  const status = statusOf(problem) ?? 503;
  if (status >= 500 && status !== 501) throw problem;
  return status === 403 || status === 501;
};
