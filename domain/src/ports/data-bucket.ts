import type { EngineCredentials, EngineNode } from './engine.js';

/** The part of a bucket that one node alone keeps its data in. */
export interface NodeBucket {
  /** `https://host/bucket/prefix/`, or with the bucket in the host's name. */
  readonly url: string;
  readonly region: string;
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
}

/** Gives an installed node its bucket before the first start, or a new key later. @param credentials absent before the first start */
export type BucketUse = (node: EngineNode, bucket: NodeBucket, credentials?: EngineCredentials) => Promise<void>;
