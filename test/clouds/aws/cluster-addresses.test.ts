// Instances that are stopped and started behind Holdfast's back.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { replicasOf, servingPrimaryOf, type ClusterNode } from '@holdfast/domain';
import { openAws } from '@holdfast/infra/providers/aws';
import { holdsSoon } from '../../support/holds-soon.js';
import { queryOnce } from '../../support/pooled-clients.js';
import { CloudScene, PATIENCE_MS } from '../cluster.scene.js';
import { DriverBench } from '../driver-bench.js';

jest.setTimeout(900_000);
const scene = new CloudScene('aws');

beforeAll(async () => {
  await scene.start();
  await scene.succeeded(await scene.stack.api.accepted('POST', '/clusters', scene.deployment({ nodes: 2, replication: 'sync' })));
  await queryOnce(await scene.url(), 'create table orders as select 1 as id');
});
afterAll(() => scene.stop());

const stopAndStart = async (nodes: readonly ClusterNode[], meanwhile?: () => Promise<unknown>): Promise<void> => {
  const { driver, region } = new DriverBench(scene.cloud, openAws);
  const isFormer = (address: string | undefined): boolean => nodes.some((node) => node.address === address);
  const servers = (await scene.held('server')).filter(({ machine }) => isFormer(machine?.publicAddress));
  const power = (state: 'on' | 'off') => Promise.all(servers.map(({ kind, id }) => driver.power({ kind, id, region }, state)));
  await power('off');
  await meanwhile?.();
  await power('on');
  await scene.settled('the new addresses are recorded', (cluster) => !cluster.nodes.some(({ address }) => isFormer(address)));
};

const expectWritable = (): Promise<void> =>
  holdsSoon(async () => expect(await queryOnce(await scene.url(), 'update orders set id = 1 returning id')).toEqual([{ id: 1 }]), PATIENCE_MS);

it('finds a primary and its replica again', async () => {
  await stopAndStart((await scene.whole()).nodes);
  await scene.whole();
  await expectWritable();
});

it('rejoins a primary that was replaced while it was off', async () => {
  const primary = servingPrimaryOf(await scene.whole());
  await stopAndStart([primary], () => scene.settled('it has failed over', (cluster) => servingPrimaryOf(cluster).id !== primary.id));
  await scene.settled('it has rejoined', (cluster) => replicasOf(cluster)[0]?.status === 'active');
  await scene.whole();
  await expectWritable();
  const calls = scene.cloud.calls.length;
  await scene.operate('POST', '/repair', { addressesOnly: true });
  expect(scene.cloud.calls.slice(calls).filter(({ name }) => name === 'DescribeInstances')).toEqual([]);
});
