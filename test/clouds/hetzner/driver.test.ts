import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { openHetzner } from '../../../infra/src/providers/hetzner/index.js';
import { DriverBench, times } from '../driver-bench.js';
import { describeCloudDriver } from '../driver.contract.js';
import { startTestCloud } from '../server/index.js';
import type { TestCloud } from '../server/types.js';
import { READ_ONLY, type HetznerFront } from './front.js';
import type { Project } from './project.js';

describeCloudDriver('hetzner', openHetzner);

describe('at Hetzner', () => {
  let cloud: TestCloud;
  let bench: DriverBench;
  let project: Project;
  const count = (name: string): number => cloud.calls.filter((call) => call.name === name).length;

  beforeEach(async () => {
    cloud = await startTestCloud('hetzner', { machines: 'records', speed: 50 });
    bench = new DriverBench(cloud, openHetzner);
    project = (cloud.front as HetznerFront).project;
  });
  afterEach(() => cloud.stop());

  it('a read-only token is refused', async () => {
    bench.credentials = READ_ONLY;
    await expect(bench.driver.verify()).rejects.toMatchObject({ code: 'cloud-credentials-refused', message: expect.stringMatching(/read-only.*Read & Write/) });
  });

  it("an offer has the region's net prices, and no Arm or withdrawn types", async () => {
    const { sizes, ...rest } = await bench.driver.offer('fsn1');
    expect(sizes.slice(0, 2)).toMatchObject([
      { id: 'cx23', isAvailable: false },
      { id: 'cpx22', isAvailable: true, cpuCount: 2, memoryBytes: 4 * 2 ** 30, diskBytes: 80e9, price: { perHourMicros: 16_000, perMonthMicros: 10e6 } },
    ]);
    expect(rest).toMatchObject({ publicAddressPrice: { perMonthMicros: 500_000 }, floatingAddressPrice: { perHourMicros: 4110, perMonthMicros: 3e6 } });
    expect((await bench.driver.offer('ash')).sizes[0]).toMatchObject({ id: 'cpx22', price: { perMonthMicros: 12.5e6 } });
    await expect(bench.driver.offer('fra1')).rejects.toThrow(/fra1.*fsn1, nbg1, hel1, ash/);
  });

  it('a large cluster fills further placement groups, and its actions are polled together', async () => {
    const site = await bench.site();
    const refs = await times(25, (index) => bench.driver.createServer(bench.serverOrder(site, index)));
    expect(project.all.placement_group.map(({ servers }) => servers.length)).toEqual([10, 10, 5]);
    await bench.until('the actions', async () => project.actions.every(({ status }) => status === 'success'));
    await Promise.all(refs.map((ref) => bench.driver.awaitServer(ref)));
    expect([count('GET /v1/actions'), count('GET /v1/servers/{id}')]).toEqual([3, 25]);
  });

  it('a location without a free host has no capacity, and a full network is a quota', async () => {
    const site = await bench.site();
    cloud.faults.withoutCapacity = ['fsn1'];
    await expect(bench.server(site)).rejects.toMatchObject({ code: 'cloud-no-capacity', message: expect.stringContaining('cpx22 in fsn1') });
    cloud.clearFaults();
    project.all.network[0]!.servers = Array.from({ length: 100 }, (_, index) => index + 1);
    await expect(bench.server(site)).rejects.toMatchObject({ code: 'cloud-quota-reached', message: expect.stringContaining('another Hetzner project') });
  });

  it('a repeated order waits for a lagging list, and a name with other labels is not adopted', async () => {
    const site = await bench.site();
    const order = bench.serverOrder(site);
    cloud.faults.lagMs = 8000;
    expect(await bench.driver.createServer(order)).toEqual(await bench.driver.createServer(order));
    await expect(bench.driver.createServer({ ...order, labels: { ...order.labels, 'holdfast-operation': 'other' } })).rejects.toThrow('with other labels');
    project.all.firewall[0]!.labels = {};
    await expect(bench.driver.ensureSite({ ...site, tcpPorts: [1] })).rejects.toThrow('with other labels');
    expect(project.all.firewall[0]!.rules.map(({ port }) => port)).toEqual(['22', '5432', '4747']);
  });

  it("an earlier cluster's key is replaced, and a known key is reused", async () => {
    await bench.site();
    const { publicKey } = await bench.site();
    await bench.server(await bench.site('second', { publicKey }));
    expect(project.all.ssh_key).toMatchObject([{ public_key: publicKey }]);
  });

  it('an address moves between locations, and is unassigned first where that is demanded', async () => {
    const site = await bench.site();
    const [first, second] = [await bench.server(site), await bench.server(await bench.site('shop', { ...site, region: 'nbg1' }), 1)];
    const address = await bench.driver.reserveAddress(site, first);
    project.refusesAssignedAddress = true;
    for (const holder of [first, first, second]) await bench.driver.pointAddress(address, holder);
    expect([project.all.floating_ip[0]!.server, count('POST /v1/floating_ips/{id}/actions/unassign')]).toEqual([Number(second.id), 1]);
    expect(project.all.network).toHaveLength(1);
  });

  it('the network stays for a cluster without servers yet, and for a server without a firewall', async () => {
    const site = await bench.site();
    const network = { kind: 'network', id: site.site.ids['network']!, region: 'fsn1' } as const;
    await bench.driver.remove(network);
    const server = await bench.server(site);
    project.all.firewall = [];
    await bench.driver.remove(network);
    expect((await bench.driver.getServer(server))?.privateInterface).toEqual({ mac: expect.any(String), range: '10.210.0.0/16', gateway: '10.210.0.1' });
  });

  it('three processes share what others have left of the rate limit', async () => {
    const site = await bench.site();
    const server = await bench.server(site);
    project.fullAt = cloud.time.now() + (3600 - 40) * 1000;
    const reads = times(3, async () => {
      const { driver } = new DriverBench(cloud, openHetzner);
      await times(60, () => driver.hasFirewall(site.site.firewall));
    });
    await Promise.all([reads, bench.driver.power(server, 'off')]);
    expect(cloud.calls.filter(({ isOverLimit }) => isOverLimit)).toEqual([]);
    expect(3600 - (project.fullAt - cloud.time.now()) / 1000).toBeGreaterThan(150);
  });
});
