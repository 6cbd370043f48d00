import { Client } from '@opensearch-project/opensearch';
import type { PeersClient, PeersSubject, PeersTarget } from '../peers-client.js';

const PAGE = 5_000;

const readAll = async (client: Client, index: string): Promise<number[]> => {
  await client.indices.refresh({ index });
  const ids: number[] = [];
  for (;;) {
    const page = { size: PAGE, sort: ['id'], _source: false, search_after: [ids.at(-1) ?? -1] };
    const { hits } = (await client.search({ index, allow_partial_search_results: false, body: page })).body.hits;
    ids.push(...hits.map(({ _id }) => Number(_id)));
    if (hits.length < PAGE) return ids;
  }
};

const connect = async ({ seeds, user, password, authority }: PeersTarget): Promise<PeersClient> => {
  const client = new Client({
    nodes: seeds.map(({ host, port }) => `${authority === undefined ? 'http' : 'https'}://${host}:${port}`),
    auth: { username: user, password },
    ...(authority !== undefined && { ssl: { ca: authority } }),
  });
  await client.info().catch(async (error: unknown) => {
    await client.close();
    throw error;
  });
  return {
    async create(index, copies) {
      const settings = { number_of_shards: 3, number_of_replicas: copies - 1 };
      await client.indices.create({ index, wait_for_active_shards: 'all', body: { settings, mappings: { properties: { id: { type: 'long' } } } } });
    },
    async drop(index) {
      await client.indices.delete({ index });
    },
    async write(index, id) {
      await client.index({ index, id: String(id), body: { id } });
    },
    read: (index) => readAll(client, index),
    close: () => client.close(),
  };
};

export const SUBJECT: PeersSubject = {
  engine: 'opensearch',
  version: '2',
  mode: 'multi-primary',
  connect,
  parameter: { name: 'search.max_buckets', value: '20000' },
  encrypts: true,
};
