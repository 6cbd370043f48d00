// Deploys a cluster, reads its history, and deletes it again.
//   HOLDFAST_API_URL=http://127.0.0.1:7400 HOLDFAST_TOKEN_FILE=./token node cluster-life.ts
import { readFileSync } from 'node:fs';
import { HoldfastClient, HoldfastError } from '@holdfast/client';

const { HOLDFAST_API_URL: url = 'http://127.0.0.1:7400', HOLDFAST_TOKEN_FILE: tokenFile = 'token' } = process.env;
const holdfast = new HoldfastClient({ url, token: readFileSync(tokenFile, 'utf8') });
const name = 'example';
const path = { cluster: name };

const deployment = await holdfast.POST('/v1/clusters', { body: { name, engine: 'postgresql', nodes: 1 } });
await holdfast.waitFor(deployment, { timeoutMs: 10 * 60_000 });
const cluster = await holdfast.GET('/v1/clusters/{cluster}', { params: { path } });
console.log(`${cluster.name} is ${cluster.status} with ${cluster.nodes.length} node.`);

// `limit` is the size of a page. The loop reads all pages.
const stream = `cluster-${cluster.id}`;
for await (const fact of holdfast.list('/v1/facts/{stream}', { params: { path: { stream }, query: { limit: 3 } } })) {
  console.log(`History: ${fact.type}`);
}

// Starting after the position of the request, the stream misses nothing that the deletion does.
const deletion = await holdfast.DELETE('/v1/clusters/{cluster}', { params: { path }, body: { confirm: name, skipLastBackup: true } });
const ended = new AbortController();
const follow = async (): Promise<void> => {
  for await (const event of holdfast.events({ query: { stream, after: deletion.position }, signal: ended.signal })) {
    console.log(`Event: ${event.name}`);
    if (event.name === 'ClusterDeleted') break;
  }
};
try {
  await Promise.all([follow(), holdfast.waitFor(deletion)]);
} finally {
  ended.abort();
}

// A refusal has a code that stays the same in later versions.
try {
  await holdfast.POST('/v1/clusters/{cluster}/nodes', { params: { path }, body: {} });
} catch (error) {
  if (!(error instanceof HoldfastError) || error.code !== 'cluster-deleted') throw error;
  console.log(`Refused: ${error.code}`);
}
