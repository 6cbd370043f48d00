// What the front sells. The prices are made up.

const LONG_AGO = '2025-01-01T00:00:00Z';

export const LOCATIONS = (
  [
    ['fsn1', 'Falkenstein', 'DE', 'eu-central'],
    ['nbg1', 'Nuremberg', 'DE', 'eu-central'],
    ['hel1', 'Helsinki', 'FI', 'eu-central'],
    ['ash', 'Ashburn, VA', 'US', 'us-east'],
  ] as const
).map(([name, city, country, zone], index) => ({ id: index + 1, name, description: city, city, country, network_zone: zone, latitude: 50, longitude: 10 }));

const amount = (net: number): { net: string; gross: string } => ({ net: net.toFixed(10), gross: (net * 1.19).toFixed(16) });

const prices = (monthly: number): object[] =>
  LOCATIONS.map(({ name }) => {
    const here = name === 'ash' ? monthly * 1.25 : monthly;
    return { location: name, price_hourly: amount(here / 625), price_monthly: amount(here) };
  });

/** cx22 is withdrawn, cx23 is sold out, cax11 is not x86, and none of them is in America. */
export const SERVER_TYPES = (
  [
    ['cx22', 2, 4, 40, 4],
    ['cx23', 2, 4, 40, 5],
    ['cax11', 2, 4, 40, 6],
    ['cpx22', 2, 4, 80, 10],
    ['cpx32', 4, 8, 160, 20],
    ['cpx42', 8, 16, 320, 40],
    ['ccx33', 8, 32, 240, 80],
    ['ccx53', 32, 128, 600, 320],
  ] as const
).map(([name, cores, memory, disk, monthly], index) => ({
  id: 100 + index,
  name,
  description: name.toUpperCase(),
  cores,
  memory,
  disk,
  deprecated: name === 'cx22',
  storage_type: 'local',
  cpu_type: name.startsWith('ccx') ? 'dedicated' : 'shared',
  architecture: name === 'cax11' ? 'arm' : 'x86',
  prices: prices(monthly).map((price) => ({ ...price, included_traffic: 2 ** 40, price_per_tb_traffic: amount(1) })),
  locations: LOCATIONS.filter(({ country }) => country !== 'US' || index > 2).map((location) => ({
    id: location.id,
    name: location.name,
    recommended: false,
    available: name !== 'cx23',
    deprecation: name === 'cx22' ? { announced: LONG_AGO, unavailable_after: LONG_AGO } : null,
  })),
}));

export const IMAGES = [12, 13].flatMap((release) =>
  ['arm', 'x86'].map((architecture, index) => ({
    id: release * 10 + index,
    name: `debian-${release}`,
    description: `Debian ${release}`,
    architecture,
    type: 'system',
    status: 'available',
    os_flavor: 'debian',
    os_version: String(release),
    image_size: null,
    disk_size: 5,
    created: LONG_AGO,
    created_from: null,
    bound_to: null,
    deprecated: null,
    deleted: null,
    protection: { delete: false },
    labels: {},
  })),
);

const byMonth = (monthly: number): object[] => LOCATIONS.map(({ name }) => ({ location: name, price_monthly: amount(monthly) }));

export const PRICING = {
  currency: 'EUR',
  vat_rate: '19.00',
  primary_ips: [
    { type: 'ipv6', prices: prices(0) },
    { type: 'ipv4', prices: prices(0.5) },
  ],
  floating_ips: [
    { type: 'ipv6', prices: byMonth(1) },
    { type: 'ipv4', prices: byMonth(3) },
  ],
  floating_ip: { price_monthly: amount(3) },
  image: { price_per_gb_month: amount(0.01) },
  volume: { price_per_gb_month: amount(0.05) },
  server_backup: { percentage: '20.00' },
  server_types: SERVER_TYPES.map((type) => ({ id: type.id, name: type.name, prices: type.prices })),
  load_balancer_types: [],
};
