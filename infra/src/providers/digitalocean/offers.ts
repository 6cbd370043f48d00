import { CloudRefused, type CloudRegion, type CloudSize, type Price, type RegionOffer } from '@holdfast/domain';
import type { DigitalOceanApi } from './api.js';

interface Region {
  readonly slug: string;
  readonly name: string;
  readonly available: boolean;
}

interface Size {
  readonly slug: string;
  readonly vcpus: number;
  /** MiB. */
  readonly memory: number;
  /** GiB. */
  readonly disk: number;
  readonly price_hourly: number;
  readonly price_monthly: number;
  readonly regions: readonly string[];
  readonly available: boolean;
  readonly gpu_info?: unknown;
}

const INCLUDED: Price = { perHourMicros: 0, perMonthMicros: 0 };

/** VPCs and reserved IPs stay within one region. */
export const listRegions = async (api: DigitalOceanApi): Promise<CloudRegion[]> =>
  (await api.list<Region>('/v2/regions', 'regions', 'slug'))
    .filter(({ available }) => available)
    .map(({ slug, name }) => ({ id: slug, title: name, network: slug }));

const sizeOf = (size: Size): CloudSize => ({
  id: size.slug,
  cpuCount: size.vcpus,
  memoryBytes: size.memory * 2 ** 20,
  diskBytes: size.disk * 2 ** 30,
  price: { perHourMicros: Math.round(size.price_hourly * 1e6), perMonthMicros: Math.round(size.price_monthly * 1e6) },
  isAvailable: size.available,
});

export const readOffer = async (api: DigitalOceanApi, region: string): Promise<RegionOffer> => {
  // Droplets with a GPU are missing from the ordinary list, so a lost one would not be found.
  const sizes = (await api.list<Size>('/v2/sizes', 'sizes', 'slug')).filter((size) => size.regions.includes(region) && !size.gpu_info).map(sizeOf);
  if (sizes.length === 0) {
    const others = (await listRegions(api)).map(({ id }) => id).filter((id) => id !== region);
    throw new CloudRefused('cloud-request-refused', `DigitalOcean offers no Droplets in region ${region}. Choose one of: ${others.join(', ')}.`);
  }
  // A reserved IP is free while it is assigned.
  return { region, currency: 'USD', sizes, publicAddressPrice: INCLUDED, floatingAddressPrice: INCLUDED, diskPricePerGib: INCLUDED };
};
