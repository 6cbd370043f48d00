// The catalogue's cache on a real database, with a cloud whose answers the test holds back.
import { randomUUID } from 'node:crypto';
import { CloudRefused, CloudUnavailable, type Cloud, type CloudRegion } from '@holdfast/domain';
import { CachedCloudCatalogue } from '@holdfast/infra/cloud-accounts';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { afterAll, beforeAll, beforeEach, expect, it, jest } from '@jest/globals';
import { eventually } from '../../support/api-client.js';
import { startEventStoreServer, type EventStoreServer } from '../../support/event-store-server.js';

jest.setTimeout(120_000);

let server: EventStoreServer, store: PostgresEventStore, account: string;
const cloud = { regions: jest.fn<Cloud['regions']>(), offer: jest.fn<Cloud['offer']>() };
const regions = (id: string): CloudRegion[] => [{ id, title: id, network: id }];
const newProcess = (): CachedCloudCatalogue => new CachedCloudCatalogue(store.pool, { open: async () => cloud as unknown as Cloud });

beforeAll(async () => {
  server = await startEventStoreServer();
  store = PostgresEventStore.connect(server.url);
  await eventually('the tables are there', 30_000, () => store.migrate().then(() => true));
});
beforeEach(() => {
  account = randomUUID();
  cloud.regions.mockReset().mockResolvedValue(regions('old'));
});
afterAll(() => store.close().then(() => server.stop()));

const outdated = async (): Promise<unknown> => {
  const old = await newProcess().regions(account);
  await newProcess().expire(account);
  cloud.regions.mockClear();
  return old;
};

it('fails without an older answer, and then asks once for a hundred callers', async () => {
  const catalogue = newProcess();
  cloud.regions.mockRejectedValueOnce(new CloudUnavailable('Down.'));
  await expect(catalogue.regions(account)).rejects.toThrow('Down.');
  await Promise.all(Array.from({ length: 100 }, () => catalogue.regions(account)));
  expect(cloud.regions).toHaveBeenCalledTimes(2);
});

it.each([new CloudUnavailable('Down.'), new CloudRefused('cloud-credentials-refused', 'No.')])(
  'keeps the older answer and its date after %s',
  async (error) => {
    const old = await outdated();
    cloud.regions.mockRejectedValue(error);
    expect([await newProcess().regions(account), await newProcess().regions(account)]).toEqual([old, old]);
    expect(cloud.regions).toHaveBeenCalledTimes(1);
  },
);

it('does not wait for a cloud that hangs, and stores its late answer', async () => {
  const old = await outdated();
  const waiting: ((late: CloudRegion[]) => void)[] = [];
  cloud.regions.mockImplementation(() => new Promise((resolve) => waiting.push(resolve)));
  expect(await Promise.all([1, 2, 3].map(() => newProcess().regions(account)))).toEqual([old, old, old]);
  expect(waiting).toHaveLength(1);
  waiting[0]!(regions('new'));
  await eventually('the answer is stored', 30_000, async () => (await newProcess().regions(account)).regions[0]?.id === 'new' || undefined);
});

it('gives a driver no region that the cloud has not named', async () => {
  await expect(newProcess().offer(account, 'nowhere')).rejects.toThrow(/no region nowhere.*: old\./);
  expect(cloud.offer).not.toHaveBeenCalled();
});
