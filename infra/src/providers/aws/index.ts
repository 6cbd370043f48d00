import { INSTALLATION_LABEL, type Cloud, type CloudLabels, type CloudResource } from '@holdfast/domain';
import type { CloudAccess } from '../cloud/cloud-access.js';
import { pointAddress, releaseAddress, reserveAddress } from './addresses.js';
import { AwsApi, HOME_REGION } from './aws-api.js';
import { tolerate, tolerateForbiddenRegion } from './errors.js';
import { hasFirewall, removeFirewall, setFirewall, sourcesMax } from './firewall.js';
import { Instances } from './instances.js';
import { removeNetwork } from './network.js';
import { offerOf, regionsOf } from './offers.js';
import { Sites } from './sites.js';
import { resourceOf, tagged, where } from './tags.js';
import { growRootVolume } from './volumes.js';

/** Dry runs of what needs no existing resource. */
const verify = async (api: AwsApi): Promise<void> => {
  await regionsOf(api);
  const labels = { [INSTALLATION_LABEL]: '0'.repeat(16) };
  const dryRuns = [
    api.call(HOME_REGION, 'DescribeInstances', { DryRun: true }),
    api.call(HOME_REGION, 'CreateVpc', { DryRun: true, CidrBlock: '10.0.0.0/16', ...tagged('holdfast', labels, 'vpc') }),
    api.call(HOME_REGION, 'AllocateAddress', { DryRun: true, Domain: 'vpc', ...tagged('holdfast', labels, 'elastic-ip') }),
  ];
  await Promise.all(dryRuns.map((run) => run.catch(tolerate(/^DryRunOperation$/)).catch(tolerateForbiddenRegion)));
};

const resourcesIn = async (api: AwsApi, instances: Instances, region: string, labels: CloudLabels): Promise<CloudResource[]> => {
  const ours = where({}, labels);
  const [{ Addresses = [] }, servers, groups, vpcs] = await Promise.all([
    api.call(region, 'DescribeAddresses', ours),
    instances.find(region, labels),
    api.list(region, 'DescribeSecurityGroups', ours, (page) => page.SecurityGroups),
    api.list(region, 'DescribeVpcs', ours, (page) => page.Vpcs),
  ]);
  return [
    ...Addresses.map(({ AllocationId, Tags }) => resourceOf('address', region, AllocationId, Tags)),
    ...servers,
    ...groups.map(({ GroupId, Tags }) => resourceOf('firewall', region, GroupId, Tags)),
    ...vpcs.map(({ VpcId, Tags }) => resourceOf('network', region, VpcId, Tags)),
  ];
};

/** The SDK is loaded at the first request. */
export const openAws = (access: CloudAccess): Cloud => {
  const api = new AwsApi(access);
  const instances = new Instances(api);
  const sites = new Sites(api);
  return {
    // The usual lag. Where the driver knows that something exists, it waits longer.
    lagMs: 60_000,
    isCreateIdempotent: true,
    hasAnchorAddress: false,
    verify: () => verify(api),
    regions: () => regionsOf(api),
    offer: (region) => offerOf(api, region),
    ensureSite: (order) => sites.ensure(order),
    setFirewall: (firewall, order) => setFirewall(api, firewall, order),
    sourcesMax,
    createServer: (order) => instances.create(order),
    awaitServer: (server) => instances.awaitRunning(server),
    getServer: (server, options) => instances.get(server, options?.isUrgent),
    findServers: (region, labels) => instances.find(region, labels),
    setLabel: (server, key, value) => instances.setLabel(server, key, value),
    power: (server, state) => (state === 'on' ? instances.start(server) : instances.stop(server)),
    restorePublicAddress: (server) => instances.restorePublicAddress(server),
    changeSize: (server, size) => instances.changeType(server, size),
    growDisk: (server, diskBytes) => growRootVolume(api, instances, server, diskBytes),
    reserveAddress: (site) => reserveAddress(api, site),
    pointAddress: (address, server) => pointAddress(api, instances, address, server),
    findResources: async (region, labels) => {
      if (region !== undefined) return resourcesIn(api, instances, region, labels);
      const found = await Promise.all((await regionsOf(api)).map(({ id }) => resourcesIn(api, instances, id, labels).catch(tolerateForbiddenRegion)));
      return found.flatMap((resources) => resources ?? []);
    },
    hasFirewall: (firewall) => hasFirewall(api, firewall),
    remove: async (resource) => {
      if (resource.kind === 'address') await releaseAddress(api, resource);
      if (resource.kind === 'server') await instances.terminate(resource);
      if (resource.kind === 'firewall') await removeFirewall(api, resource);
      if (resource.kind === 'network') await removeNetwork(api, resource);
    },
  };
};
