import { startWriter, type Writer } from '../../services/cli/src/demo/write-gap.js';
import { clientUrl } from './client-url.js';
import { askerOf } from './servers/index.js';
import type { TestStack } from './test-stack.js';

const writers: Writer[] = [];

/** A client that writes through the read-write address of a cluster, whatever its engine. */
export const writeThroughEndpoint = async (stack: TestStack, name: string): Promise<Writer> => {
  const { body } = await stack.api.get(`/clusters/${name}/credentials`);
  const writer = await startWriter({ url: clientUrl(body), connect: askerOf(String(body['engine'])).connect });
  writers.push(writer);
  return writer;
};

/** Stops the writers that a failed test has left. They would disturb later tests, and go on connecting after the cluster's network is removed. */
export const stopWriters = async (): Promise<void> => {
  await Promise.allSettled(writers.splice(0).map((writer) => writer.stop()));
};
