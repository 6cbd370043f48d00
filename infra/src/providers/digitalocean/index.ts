import { randomUUID } from 'node:crypto';
import { CloudRefused, type Cloud } from '@holdfast/domain';
import type { CloudAccess } from '../cloud/cloud-access.js';
import { DigitalOceanApi, LAG_MS } from './api.js';
import { Droplets } from './droplets.js';
import { listRegions, readOffer } from './offers.js';
import { pointAddress, reserveAddress } from './reserved-ips.js';
import { Resources } from './resources.js';
import { ensureSite, setFirewall, SOURCES_MAX } from './site.js';

/** No call lists a token's scopes. Without a read scope, fields such as a Droplet's tags would silently be empty. */
const verify = async (api: DigitalOceanApi): Promise<void> => {
  const { account } = await api.call<{ account: { status: string } }>({ method: 'GET', path: '/v2/account' });
  if (account.status === 'locked') throw new CloudRefused('cloud-credentials-refused', 'DigitalOcean has locked this account. Its control panel says why.');
  const lists = ['regions', 'sizes', 'droplets', 'tags', 'firewalls', 'vpcs', 'reserved_ips', 'account/keys'];
  for (const list of lists) await api.call({ method: 'GET', path: `/v2/${list}`, query: { per_page: 1 } });
  // There is no such tag. A read-only token is refused all the same.
  await api.delete(`/v2/tags/holdfast-probe-${randomUUID()}`);
};

export const openDigitalOcean = (access: CloudAccess): Cloud => {
  const api = new DigitalOceanApi(access);
  const droplets = new Droplets(api);
  const resources = new Resources(api, droplets);
  return {
    lagMs: LAG_MS,
    isCreateIdempotent: false,
    hasAnchorAddress: true,
    verify: () => verify(api),
    regions: () => listRegions(api),
    offer: (region) => readOffer(api, region),
    ensureSite: (order) => ensureSite(api, order),
    setFirewall: (firewall, order) => setFirewall(api, firewall, order),
    sourcesMax: () => SOURCES_MAX,
    createServer: (order) => droplets.create(order),
    awaitServer: (server) => droplets.awaitRunning(server),
    getServer: (server, options) => droplets.get(server, options?.isUrgent),
    findServers: (_region, labels) => droplets.find(labels),
    setLabel: (server, key, value) => droplets.setLabel(server, key, value),
    power: (server, state) => droplets.power(server, state),
    changeSize: (server, size) => droplets.resize(server, size),
    neighbours: (server) => droplets.neighbours(server),
    reserveAddress: (site, server) => reserveAddress(api, site, server),
    pointAddress: (address, server) => pointAddress(api, address, server),
    findResources: (region, labels) => resources.find(region ?? 'global', labels),
    hasFirewall: async ({ id }) => (await api.get(`/v2/firewalls/${id}`, 'firewall')) !== undefined,
    remove: (resource) => resources.remove(resource),
  };
};
