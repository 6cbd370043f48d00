import { CloudRefused, HOURS_PER_MONTH, type CloudRegion, type CloudSize, type Price, type RegionOffer } from '@holdfast/domain';
import type { AddressPrices, LocalPrice } from './api-types.js';
import type { HetznerApi } from './hetzner-api.js';

export const readRegions = async (api: HetznerApi): Promise<CloudRegion[]> =>
  (await api.list('location')).map(({ name, city, country, network_zone }) => ({ id: name, title: `${city}, ${country}`, network: network_zone }));

export const readRegion = async (api: HetznerApi, id: string): Promise<CloudRegion> => {
  const regions = await readRegions(api);
  const region = regions.find((one) => one.id === id);
  if (region !== undefined) return region;
  throw new CloudRefused('cloud-request-refused', `Hetzner has no region ${id}. Choose one of: ${regions.map((one) => one.id).join(', ')}.`);
};

const micros = ({ net }: { net: string }): number => Math.round(Number(net) * 1e6);

const priceIn = (region: string, prices: readonly LocalPrice[] = []): Price | undefined => {
  const price = prices.find(({ location }) => location === region);
  if (price === undefined) return undefined;
  const monthly = micros(price.price_monthly);
  const perHourMicros = price.price_hourly ? micros(price.price_hourly) : Math.ceil(monthly / HOURS_PER_MONTH);
  return { perHourMicros, perMonthMicros: Math.min(monthly, perHourMicros * HOURS_PER_MONTH) };
};

export const readOffer = async (api: HetznerApi, region: string): Promise<RegionOffer> => {
  const [types, { pricing }] = await Promise.all([
    api.list('server_type'),
    api.rest.call<{ pricing: { currency: string; primary_ips: AddressPrices; floating_ips: AddressPrices } }>({ method: 'GET', path: '/v1/pricing' }),
    readRegion(api, region),
  ]);
  const sizes = types.flatMap(({ name, cores, memory, disk, architecture, prices, locations }): CloudSize[] => {
    const here = locations.find((location) => location.name === region);
    if (here === undefined || architecture !== 'x86') return [];
    if (here.deprecation && Date.parse(here.deprecation.unavailable_after) <= api.time.now()) return [];
    // Both are given in "GB". For the disk, the smaller reading is the safe one.
    return [{ id: name, cpuCount: cores, memoryBytes: memory * 2 ** 30, diskBytes: disk * 1e9, price: priceIn(region, prices), isAvailable: here.available }];
  });
  const ipv4 = (prices: AddressPrices): Price | undefined => priceIn(region, prices.find(({ type }) => type === 'ipv4')?.prices);
  return {
    region,
    currency: pricing.currency,
    sizes,
    publicAddressPrice: ipv4(pricing.primary_ips),
    floatingAddressPrice: ipv4(pricing.floating_ips),
    diskPricePerGib: { perHourMicros: 0, perMonthMicros: 0 },
  };
};
