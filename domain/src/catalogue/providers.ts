export interface CatalogueProvider {
  readonly id: string;
  readonly title: string;
  readonly regions: readonly string[];
  /** Price of each plan in millionths of a US dollar per hour; a plan that is not listed costs nothing. */
  readonly pricePerHourMicroUsd: Readonly<Record<string, number>>;
  readonly notDeployable?: string;
  /** What no suite covers on this provider, whatever the engine. Plans warn of it. */
  readonly untested?: string;
  /** The machines share one computer's network and have no firewall of their own. */
  readonly withoutFirewall?: true;
  /** The machines exist before a node needs one, and have their own sizes. See `HOST_PLAN`. */
  readonly hasHosts?: true;
  /** The machines are ordered with a cloud account, and cost money. */
  readonly isCloud?: true;
}

const NOT_BUILT = 'Its adapter is not built yet.';
const UNTESTED_HOSTS =
  "Clusters were tested only on Debian 12 on x86-64, not on Debian 13. Ubuntu and the vendors' package sources were tested only with stand-ins, " +
  'and arm64 not at all.';

export const PROVIDERS: readonly CatalogueProvider[] = [
  { id: 'local', title: 'This machine', regions: ['local'], pricePerHourMicroUsd: {}, withoutFirewall: true },
  { id: 'docker', title: 'Docker', regions: ['local'], pricePerHourMicroUsd: {} },
  { id: 'ssh', title: 'Your servers over SSH', regions: ['own'], pricePerHourMicroUsd: {}, untested: UNTESTED_HOSTS, hasHosts: true },
  { id: 'hetzner', title: 'Hetzner Cloud', regions: ['fsn1', 'nbg1', 'hel1'], pricePerHourMicroUsd: {}, isCloud: true, notDeployable: NOT_BUILT },
  { id: 'digitalocean', title: 'DigitalOcean', regions: ['fra1', 'ams3', 'nyc3'], pricePerHourMicroUsd: {}, isCloud: true, notDeployable: NOT_BUILT },
  { id: 'aws', title: 'Amazon Web Services', regions: ['eu-central-1', 'us-east-1'], pricePerHourMicroUsd: {}, isCloud: true, notDeployable: NOT_BUILT },
];

export const findProvider = (id: string): CatalogueProvider | undefined => PROVIDERS.find((provider) => provider.id === id);

/** A machine size. Prices are in millionths of a US dollar, so that they add up without rounding. */
export interface CataloguePlan {
  readonly id: string;
  readonly cpuCount: number;
  readonly memoryBytes: number;
  readonly diskBytes: number;
}

const GIB = 1024 ** 3;

/** Hours in a month for prices, as the product's documents reckon ("based on 730 hours"). */
export const HOURS_PER_MONTH = 730;

export const PLANS: readonly CataloguePlan[] = [
  { id: 'SMALL-1C-1G', cpuCount: 1, memoryBytes: 1 * GIB, diskBytes: 10 * GIB },
  { id: 'SMALL-1C-2G', cpuCount: 1, memoryBytes: 2 * GIB, diskBytes: 20 * GIB },
  { id: 'MEDIUM-2C-4G', cpuCount: 2, memoryBytes: 4 * GIB, diskBytes: 40 * GIB },
  { id: 'LARGE-4C-8G', cpuCount: 4, memoryBytes: 8 * GIB, diskBytes: 80 * GIB },
  { id: 'XLARGE-8C-16G', cpuCount: 8, memoryBytes: 16 * GIB, diskBytes: 160 * GIB },
];

export const DEFAULT_PLAN = 'SMALL-1C-1G';

/** In place of a size: the server is tuned for the host that its node gets. It is not among PLANS. */
export const HOST_PLAN = 'HOST';

export const defaultPlanOf = (provider: string): string => (findProvider(provider)?.hasHosts === true ? HOST_PLAN : DEFAULT_PLAN);

/** For a plan's sentence about new machines. */
export const sizeInWords = (plan: string): string => (plan === HOST_PLAN ? 'with the size of the host' : `of size ${plan}`);

export const findPlan = (id: string): CataloguePlan | undefined => PLANS.find((plan) => plan.id === id);
