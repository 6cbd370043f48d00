import { randomBytes } from 'node:crypto';
import type { Cloud, EventStore, MachineRequest } from '@holdfast/domain';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { PostgresEventStore } from '@holdfast/infra/event-store-postgres';
import { CloudInventory, CloudProvider, type CloudProviderOptions } from '@holdfast/infra/providers/cloud';
import { PostgresSecrets } from '@holdfast/infra/secrets';
import { FloatingAddresses } from '../../infra/src/providers/cloud/floating-addresses.js';
import { HoldingsLedger } from '../../infra/src/providers/cloud/holdings-ledger.js';
import { ServerOrders } from '../../infra/src/providers/cloud/server-orders.js';
import { startEventStoreServer } from '../support/event-store-server.js';
import type { OpenDriver } from './driver-bench.js';
import { startTestCloud } from './server/index.js';
import type { CloudName, TestCloudOptions } from './server/types.js';

export const PORT = 5432;
export const newClusterId = () => `cl-${randomBytes(8).toString('hex')}`;

/** A test cloud, a real event store, and any number of workers. */
export const startScene = async (name: CloudName, open: OpenDriver, options: TestCloudOptions) => {
  const [cloud, server] = await Promise.all([startTestCloud(name, options), startEventStoreServer()]);
  const store = PostgresEventStore.connect(server.url);
  await store.migrate();
  const secrets = new PostgresSecrets(store.pool, randomBytes(32));
  const driver = open({ credentials: async () => cloud.front.credentials.first, endpoint: cloud.endpoint, time: cloud.time });
  const providers: CloudProvider[] = [];
  const warnings: string[] = [];
  const { region, size } = cloud.front.example;
  const wish = { accountId: 'account', region, size, publicPorts: [PORT] };

  const worker = (changes: { driver?: Cloud; store?: EventStore } & Partial<CloudProviderOptions> = {}) => {
    const accounts = { list: async () => [{ id: 'account', name: 'main', project: 'default', provider: name }], open: async () => changes.driver ?? driver };
    const warn = (error: unknown, message: string) => void warnings.push(`${message} ${String(error)}`);
    const debianRelease = Number(cloud.env['HOLDFAST_CLOUD_DEBIAN'] ?? 13);
    const parts = { provider: name, accounts, store, secrets, warn, debianRelease, time: cloud.time, recipes: PACKAGE_RECIPES, ...changes };
    const provider = new CloudProvider(parts);
    providers.push(provider);
    const ledger = new HoldingsLedger(parts.store);
    const orders = new ServerOrders({ ...parts, ledger });
    /** The part of `create` that needs no machine. */
    const order = async (wanted: MachineRequest) => orders.fulfil(await orders.place(wanted, wanted.cloud!));
    return { provider, order, ledger, addresses: new FloatingAddresses({ ...parts, ledger }) };
  };
  const request = (clusterId: string, ordinal = 1): MachineRequest => ({
    ...{ machineId: `${clusterId}-n${ordinal}`, clusterId, operationId: 'deploy', name: `shop-${ordinal}`, cloud: wish },
    ...{ ports: [PORT], cpuCount: 2, memoryBytes: 2 ** 32, diskBytes: 20 * 2 ** 30 },
  });
  // DigitalOcean keeps the first network of a region for good.
  const held = async (kind?: string) =>
    (await cloud.front.held()).filter((one) => (kind === undefined ? name !== 'digitalocean' || one.kind !== 'network' : one.kind === kind));
  const stop = async () => {
    await Promise.all(providers.map((provider) => provider.close()));
    await store.close();
    await server.stop();
    await cloud.stop();
  };
  return { cloud, store, secrets, driver, warnings, wish, worker, request, held, stop, inventory: new CloudInventory(store, secrets) };
};

export type ProviderScene = Awaited<ReturnType<typeof startScene>>;

/** The same object, with `around` in place of each call of a method. */
export const intercepted = <T extends object>(target: T, around: (method: string, call: (...args: unknown[]) => unknown, args: unknown[]) => unknown): T =>
  new Proxy(target, {
    get: (_, key) => {
      const member = target[key as keyof T];
      return typeof member === 'function' ? (...args: unknown[]) => around(String(key), (...given) => member.apply(target, given), args) : member;
    },
  });
