// What the driver must get right at AWS alone.
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, jest } from '@jest/globals';
import { CloudUnavailable, type Cloud, type CloudRef } from '@holdfast/domain';
import { openAws } from '@holdfast/infra/providers/aws';
import { DriverBench, times, type TestSite } from '../driver-bench.js';
import { startTestCloud } from '../server/index.js';
import type { TestCloud } from '../server/types.js';
import type { AwsFaults } from './region.js';

jest.setTimeout(300_000);
let cloud: TestCloud, faults: AwsFaults, bench: DriverBench, driver: Cloud;

beforeAll(async () => {
  cloud = await startTestCloud('aws', { machines: 'records', speed: 100 });
  faults = cloud.faults;
});
afterAll(() => cloud.stop());
beforeEach(() => {
  bench = new DriverBench(cloud, openAws);
  driver = bench.driver;
});
afterEach(async () => {
  jest.restoreAllMocks();
  cloud.clearFaults();
  await new DriverBench(cloud, openAws, bench.installation).removeAll();
  expect([await bench.held(), cloud.violations.splice(0)]).toEqual([[], []]);
});

const sent = (action: string, since = 0): number => cloud.calls.slice(since).filter(({ name }) => name === action).length;

/** A process that dies when it has first sent this action. */
const killedAfter = (action: string): Cloud => {
  const since = cloud.calls.length;
  return openAws({
    endpoint: cloud.endpoint,
    time: cloud.time,
    credentials: async () => (sent(action, since) > 0 ? Promise.reject(new Error('killed')) : bench.credentials),
  });
};

/** Runs `work` between the sending of the next such request and its effect. */
const before = (action: string, work: () => Promise<unknown>): void => {
  const handle = cloud.front.handle.bind(cloud.front);
  const spy = jest.spyOn(cloud.front, 'handle').mockImplementation(async (request) => {
    if (cloud.front.describe(request).name === action) {
      spy.mockRestore();
      await work();
    }
    return handle(request);
  });
};

const emptyNetwork = async (): Promise<CloudRef> => {
  await driver.remove((await bench.site('former')).site.firewall);
  return (await driver.findResources(bench.region, bench.labels))[0]!;
};

/** The front reports a launch in a subnet without a way to the internet. */
const expectWhole = async (site: TestSite): Promise<void> => {
  await times(site.site.zones.length, (index) => bench.server(site, index));
  expect([(await bench.held('network')).length, cloud.violations]).toEqual([1, []]);
};

it.each(['CreateVpc', 'CreateSubnet', 'CreateInternetGateway', 'CreateRouteTable', 'AssociateRouteTable'])(
  'removes or completes a network whose builder was killed after %s',
  async (action) => {
    await expect(killedAfter(action).ensureSite(bench.siteOrder('shop'))).rejects.toThrow('killed');
    await bench.removeAll();
    expect(await bench.held()).toEqual([]);
    await expect(killedAfter(action).ensureSite(bench.siteOrder('shop'))).rejects.toThrow('killed');
    await expectWhole(await bench.site());
  },
);

it.each(['CreateVpc', 'CreateSubnet', 'CreateInternetGateway', 'CreateRouteTable'])('keeps one network when another process overtakes %s', async (action) => {
  let theirs: TestSite | undefined;
  before(action, async () => (theirs = await new DriverBench(cloud, openAws, bench.installation).site('other')));
  const ours = await bench.site();
  expect(ours.site.ids).toEqual(theirs?.site.ids);
  await expectWhole(ours);
});

it('creates no part of the network twice while lists lag', async () => {
  const since = cloud.calls.length;
  faults.networkLagMs = 30_000;
  await expectWhole(await bench.site());
  expect([sent('CreateVpc', since), sent('CreateInternetGateway', since)]).toEqual([1, 1]);
});

it.each(['CreateTags', 'DeleteSubnet', 'DetachInternetGateway', 'DeleteVpc'])(
  "gives a whole network to a cluster that joins before the remover's %s",
  async (action) => {
    const network = await emptyNetwork();
    let joining: Promise<TestSite> | undefined;
    before(action, async () => {
      const since = cloud.calls.length;
      let isDone = false;
      joining = bench.site().finally(() => (isDone = true));
      await bench.until('the cluster to have its site, or to wait', async () => isDone || sent('DescribeVpcs', since) > 4);
    });
    // Its clock is a day ahead, so that its lease lasts however slow this computer is.
    const time = { ...cloud.time, now: () => cloud.time.now() + 86_400_000 };
    await openAws({ endpoint: cloud.endpoint, time, credentials: async () => bench.credentials }).remove(network);
    await expectWhole(await joining!);
  },
);

it.each(['DeleteSubnet', 'DetachInternetGateway'])('rebuilds a network whose remover was killed after %s', async (action) => {
  const network = await emptyNetwork();
  await expect(killedAfter(action).remove(network)).rejects.toThrow('killed');
  await expectWhole(await bench.site());
});

it("launches Debian's own newest image with IMDSv2 and an encrypted disk, and cuts the power without a shutdown", async () => {
  const handle = jest.spyOn(cloud.front, 'handle');
  await driver.power(await bench.server(await bench.site()), 'off');
  const requests = handle.mock.calls.map(([{ body }]) => Object.fromEntries(new URLSearchParams(body)));
  const disk = { 'BlockDeviceMapping.1.DeviceName': '/dev/xvda', 'BlockDeviceMapping.1.Ebs.Encrypted': 'true', 'BlockDeviceMapping.1.Ebs.VolumeSize': '20' };
  expect(requests.find(({ Action }) => Action === 'RunInstances')).toMatchObject({
    ImageId: 'ami-0000013b',
    'MetadataOptions.HttpTokens': 'required',
    ...disk,
  });
  expect(requests.find(({ Action }) => Action === 'StopInstances')).toMatchObject({ Force: 'true', SkipOsShutdown: 'true' });
});

it("fences and moves the address during a zone's outage, and starts a holder with both public addresses", async () => {
  const site = await bench.site();
  const server = await bench.server(site);
  const address = await driver.reserveAddress(site, server);
  faults.hasZoneOutage = true;
  await expect(driver.findServers(bench.region, site.labels)).rejects.toThrow(CloudUnavailable);
  await driver.pointAddress(address, server);
  await driver.power(server, 'off');
  expect(await driver.getServer(server)).toMatchObject({ state: 'off', publicAddress: undefined });
  await driver.power(server, 'on');
  const { machine } = (await bench.held('address'))[0]!;
  expect(await driver.getServer(server)).toMatchObject({ publicAddress: machine!.publicAddress, createdAt: server.createdAt });
});

it('releases an address whose holder is terminated meanwhile', async () => {
  const site = await bench.site();
  const server = await bench.server(site);
  const address = await driver.reserveAddress(site, server);
  await driver.pointAddress(address, server);
  before('DisassociateAddress', () => cloud.front.deleteServer(server.id));
  await driver.remove(address);
  expect(await bench.held('address')).toEqual([]);
});

it('refuses a full zone but not the next, and removes a server that cannot be read yet', async () => {
  const site = await bench.site();
  Object.assign(faults, { withoutCapacity: [site.site.zones[0]], lagMs: 100_000 });
  await expect(bench.server(site)).rejects.toMatchObject({ code: 'cloud-no-capacity' });
  await driver.remove(await driver.createServer(bench.serverOrder(site, 1)));
  expect(await bench.held('server')).toEqual([]);
});

it('says what is wrong with an order', async () => {
  const order = bench.serverOrder(await bench.site());
  await expect(driver.createServer({ ...order, userData: 'ä'.repeat(8193) })).rejects.toThrow('has 16386 bytes');
  await expect(driver.createServer({ ...order, zone: 'moon-1a' })).rejects.toThrow('Choose one of: eu-central-1a');
  await expect(driver.offer('moon-1')).rejects.toThrow('has no region moon-1');
  await expect(bench.site('old', { debianRelease: 9 })).rejects.toThrow('no image of Debian 9');
});

it.each(['eu-central-1', 'us-east-1'])('reads the prices of %s in four calls, and calls them unknown without the permission', async (region) => {
  const since = cloud.calls.length;
  const offer = await driver.offer(region);
  expect(sent('GetProducts', since)).toBe(4);
  const price = { perHourMicros: 184_000, perMonthMicros: 134_320_000 };
  expect(offer.sizes).toContainEqual({ id: 'r7a.large', cpuCount: 2, memoryBytes: 2 ** 34, isAvailable: true, price });
  expect(offer).toMatchObject({ diskPricePerGib: { perMonthMicros: 95_200 }, floatingAddressPrice: { perHourMicros: 5000 } });
  faults.deniedActions = ['pricing:GetProducts'];
  expect(await driver.offer(region)).toEqual({ region, currency: 'USD', sizes: offer.sizes.map((size) => ({ ...size, price: undefined })) });
});

it('names a missing permission, and passes over a region that the organization forbids', async () => {
  await bench.site();
  faults.forbiddenRegion = 'us-east-1';
  await driver.verify();
  expect(await driver.findResources(undefined, bench.labels)).toHaveLength(2);
  cloud.clearFaults();
  faults.deniedActions = ['ec2:CreateVpc', 'ec2:DescribeAddresses'];
  await expect(driver.verify()).rejects.toThrow(/CreateVpc.*IAM policy/);
  await expect(driver.findResources(undefined, bench.labels)).rejects.toThrow('DescribeAddresses');
});

it('takes neither credentials nor settings from the environment', async () => {
  const { accessKeyId, secretAccessKey } = bench.credentials;
  jest.replaceProperty(process, 'env', {
    ...process.env,
    AWS_ACCESS_KEY_ID: accessKeyId,
    AWS_SECRET_ACCESS_KEY: secretAccessKey,
    AWS_USE_FIPS_ENDPOINT: 'true',
  });
  await driver.verify();
  bench.credentials = {};
  await expect(driver.verify()).rejects.toMatchObject({ code: 'cloud-credentials-refused' });
});

it('quotes no credential that AWS sends back', async () => {
  bench.credentials = cloud.front.credentials.second;
  const body = `<Response><Errors><Error><Code>AuthFailure</Code><Message>Bad ${bench.credentials['sessionToken']}</Message></Error></Errors></Response>`;
  jest.spyOn(cloud.front, 'handle').mockResolvedValue({ status: 401, body });
  await expect(driver.verify()).rejects.toThrow('Bad [credential]');
});

it.each([200, 404, 502])("calls nothing missing when a proxy's page comes with status %i", async (status) => {
  jest.spyOn(cloud.front, 'handle').mockResolvedValue({ status, body: '<html><body>Not here</body></html>' });
  await expect(driver.getServer({ kind: 'server', id: 'i-0', region: bench.region })).rejects.toThrow(CloudUnavailable);
  await expect(driver.findServers(bench.region, bench.labels)).rejects.toThrow(CloudUnavailable);
  await expect(driver.remove({ kind: 'address', id: 'eipalloc-0', region: bench.region })).rejects.toThrow(CloudUnavailable);
});
