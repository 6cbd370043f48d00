// The containers' memory and file systems do not follow their sizes: see contracts/file-system-growth.test.ts.
import { afterAll, beforeAll, expect, it, jest } from '@jest/globals';
import { openAws } from '@holdfast/infra/providers/aws';
import { run } from '../../support/backups.js';
import { holdsSoon } from '../../support/holds-soon.js';
import { queryOnce } from '../../support/pooled-clients.js';
import { readCluster } from '../../support/truth.js';
import { expectBilled, underWrites } from '../cluster-checks.js';
import { CloudScene, NAME } from '../cluster.scene.js';
import { DriverBench } from '../driver-bench.js';

jest.setTimeout(900_000);
const scene = new CloudScene('aws');
let url: string;

beforeAll(async () => {
  await scene.start();
  await scene.succeeded(await scene.stack.api.accepted('POST', '/clusters', scene.deployment({ nodes: 2, disk: '8TB' })));
  url = await scene.url();
});
afterAll(() => scene.stop());

const expectSizes = async (size: string, diskTib: number): Promise<void> => {
  const { driver, region } = new DriverBench(scene.cloud, openAws);
  const { nodes, cloud } = await readCluster(scene.stack, NAME);
  expect([cloud?.machine, ...nodes.map((node) => node.cloud)]).toMatchObject(Array(3).fill({ size, diskBytes: diskTib * 2 ** 40 }));
  for (const { kind, id } of await scene.held('server')) expect(await driver.getServer({ kind, id, region })).toMatchObject({ size, state: 'running' });
  await expectBilled(scene, 2);
  expect(await queryOnce(url, 'select pg_is_in_recovery() as replica')).toEqual([{ replica: false }]);
};

it('grows its disks without a restart, survives a sold-out size, changes its type, and shrinks by new nodes, all at one address', async () => {
  const { size, largerSize } = scene.cloud.front.example;
  const started = await queryOnce(url, 'select pg_postmaster_start_time()');
  await scene.operate('POST', '/resize', { disk: '9TB' });
  expect(scene.cloud.calls.filter(({ name }) => name === 'ModifyVolume')).toHaveLength(2);
  expect(await queryOnce(url, 'select pg_postmaster_start_time()')).toEqual(started);

  await underWrites(scene, async () => {
    scene.cloud.faults.withoutCapacity = [largerSize];
    await expect(scene.operate('POST', '/resize', { size: largerSize })).rejects.toThrow(/is failed.*cloud-no-capacity/);
    await expectSizes(size, 9);
    scene.cloud.clearFaults();
    await scene.operate('POST', '/resize', { size: largerSize });
    await expectSizes(largerSize, 9);
    const input = { disk: '8TB', newNodes: true };
    // A smaller disk is refused until the restarted nodes are measured.
    await holdsSoon(() => scene.send('POST', `/clusters/${NAME}/plans`, { operation: 'resize-cluster', input }).then(() => undefined), 60_000);
    await scene.operate('POST', '/resize', { size, ...input });
    await expectSizes(size, 8);
  });
  await scene.whole();
});

it('grows its disks by itself when one fills up, as far as the limit', async () => {
  await run(scene.stack, `clusters auto-grow ${NAME} 10TB`);
  expect(await run(scene.stack, `clusters show ${NAME}`)).toContain('up to 10240 GiB');
  // No container has a disk of that size, so df stands in for one that is 90 % full.
  const df = `#!/bin/sh\n[ "$2" = --output=size,avail ] || exec /usr/bin/df "$@"\necho ${8 * 2 ** 40} ${800 * 2 ** 30}`;
  const [node] = (await readCluster(scene.stack, NAME)).nodes;
  await scene.cloud.containers.inside(String(node?.address), 'sh', '-c', 'echo "$1" > "$0"; chmod 755 "$0"', '/usr/local/bin/df', df);
  await scene.settled('the disks have grown', ({ nodes }) => nodes.every(({ cloud }) => Number(cloud?.diskBytes) > 8 * 2 ** 40));
  await expectSizes(scene.cloud.front.example.size, 10);
});
