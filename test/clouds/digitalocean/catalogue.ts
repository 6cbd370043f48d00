// What the test cloud sells. The prices are examples.
const OPEN = ['fra1', 'ams3', 'nyc3'];

const size = (slug: string, vcpus: number, gib: number, disk: number, monthly: number, regions = OPEN) => ({
  ...{ slug, vcpus, memory: gib * 1024, disk, transfer: 2, regions, available: true, description: 'Basic' },
  ...{ price_monthly: monthly, price_hourly: Number((monthly / 672).toFixed(5)) },
});

export const SIZES = [
  size('s-1vcpu-512mb-10gb', 1, 0.5, 10, 4),
  size('s-1vcpu-1gb', 1, 1, 25, 6),
  size('s-1vcpu-2gb', 1, 2, 50, 12),
  size('s-2vcpu-4gb', 2, 4, 80, 24),
  size('s-4vcpu-8gb', 4, 8, 160, 48),
  size('s-8vcpu-16gb', 8, 16, 320, 96),
  size('m-2vcpu-16gb', 2, 16, 50, 84, ['nyc3']),
  { ...size('c-32', 32, 64, 400, 672), available: false },
  { ...size('gpu-h100x1-80gb', 20, 240, 720, 2500), gpu_info: { count: 1, model: 'nvidia_h100' } },
];

export const REGIONS = Object.entries({ fra1: 'Frankfurt 1', ams3: 'Amsterdam 3', nyc3: 'New York 3', sfo1: 'San Francisco 1' }).map(([slug, name]) => ({
  slug,
  name,
  features: ['metadata'],
  available: OPEN.includes(slug),
  sizes: SIZES.filter(({ regions }) => regions.includes(slug)).map((each) => each.slug),
}));

export const IMAGES = [12, 13].map((release) => ({ id: 1000 + release, slug: `debian-${release}-x64`, distribution: 'Debian', public: true, regions: OPEN }));

export const regionOf = (slug: string | undefined) => REGIONS.find((region) => region.slug === slug);
