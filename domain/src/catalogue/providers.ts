import { GIB } from '../grammar/quantities.js';

/** What the core may ask about a provider. Nothing is optional, so a new provider must answer each. */
export interface ProviderTraits {
  /** The servers run beside Holdfast: they see its files, and report its computer's processors and memory. */
  readonly sharesComputer: boolean;
  /** The machines have loopback addresses: no other computer reaches them, no address moves, and they have no firewall of their own. */
  readonly isOnLoopback: boolean;
  /** Only the workers of one computer reach the machines. */
  readonly isOnWorkerHost: boolean;
  /** Listing the machines needs a daemon that most installations lack. */
  readonly needsDaemon: boolean;
  /** What restarts a crashed server. Holdfast's own supervisor also tells of the crash, without the network. */
  readonly supervisor: 'holdfast' | 'systemd';
  /** A machine is ready, with its software, in seconds rather than minutes. */
  readonly createsAtOnce: boolean;
  /** The machines exist before a node needs one, and have their own sizes and addresses. See `HOST_PLAN`. */
  readonly hasHosts: boolean;
  /** The machines are ordered with a cloud account, and cost money. */
  readonly isCloud: boolean;
  /** A cloud that has neither zones nor placement rules, and only tells which machines share a host. */
  readonly cannotSpread: boolean;
  /** A machine that is stopped and started gets another public address. */
  readonly changesAddresses: boolean;
}

export interface CatalogueProvider extends ProviderTraits {
  readonly id: string;
  readonly title: string;
  /** The first is the default. For a cloud these are examples: its accounts list all. */
  readonly regions: readonly string[];
  /** What no suite covers on this provider, whatever the engine. Plans warn of it. */
  readonly untested?: string;
  /** It was never run against the real service. */
  readonly isPreview?: true;
}

const PROCESSES = { sharesComputer: true, isOnLoopback: true, supervisor: 'holdfast', createsAtOnce: true } as const;
const OWN_SYSTEMS = { sharesComputer: false, isOnLoopback: false, supervisor: 'systemd', createsAtOnce: false } as const;
const REMOTE = { ...OWN_SYSTEMS, isOnWorkerHost: false, needsDaemon: false } as const;
const NO_CLOUD = { isCloud: false, cannotSpread: false, changesAddresses: false } as const;
const CLOUD = {
  ...REMOTE,
  hasHosts: false,
  isCloud: true,
  isPreview: true,
  untested: 'This provider is a preview: it was tested with a simulated cloud, and no real account has been used. See ./holdfast selftest --help.',
} as const;
const UNTESTED_HOSTS =
  "Clusters were tested only on Debian 12 on x86-64, not on Debian 13. Ubuntu and the vendors' package sources were tested only with stand-ins, " +
  'and arm64 not at all.';

export const PROVIDERS: readonly CatalogueProvider[] = [
  { id: 'local', title: 'This machine', regions: ['local'], ...PROCESSES, ...NO_CLOUD, isOnWorkerHost: true, needsDaemon: false, hasHosts: false },
  { id: 'docker', title: 'Docker', regions: ['local'], ...OWN_SYSTEMS, ...NO_CLOUD, isOnWorkerHost: true, needsDaemon: true, hasHosts: false },
  { id: 'ssh', title: 'Your servers over SSH', regions: ['own'], untested: UNTESTED_HOSTS, ...REMOTE, ...NO_CLOUD, hasHosts: true },
  { id: 'hetzner', title: 'Hetzner Cloud', regions: ['fsn1', 'nbg1', 'hel1'], ...CLOUD, cannotSpread: false, changesAddresses: false },
  { id: 'digitalocean', title: 'DigitalOcean', regions: ['fra1', 'ams3', 'nyc3'], ...CLOUD, cannotSpread: true, changesAddresses: false },
  { id: 'aws', title: 'Amazon Web Services', regions: ['eu-central-1', 'us-east-1'], ...CLOUD, cannotSpread: false, changesAddresses: true },
];

export const DEFAULT_PROVIDER = 'local';

export const findProvider = (id: string): CatalogueProvider | undefined => PROVIDERS.find((provider) => provider.id === id);

/** A request may name an unknown provider, which is planned like plain remote machines and then refused. */
export const traitsOfProvider = (id: string): ProviderTraits => findProvider(id) ?? { ...REMOTE, ...NO_CLOUD, hasHosts: false };

/** A machine size. On a cloud it is the least that a machine must have. */
export interface CataloguePlan {
  readonly id: string;
  readonly cpuCount: number;
  readonly memoryBytes: number;
  readonly diskBytes: number;
}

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

export const defaultPlanOf = (provider: string): string => (traitsOfProvider(provider).hasHosts ? HOST_PLAN : DEFAULT_PLAN);

export const isCloudProvider = (provider: string): boolean => traitsOfProvider(provider).isCloud;

/** Whether its machines have sizes of their own, for which their servers are tuned. */
export const hasOwnSizes = (provider: string): boolean => defaultPlanOf(provider) === HOST_PLAN || isCloudProvider(provider);

/** For a plan's sentence about new machines. */
export const sizeInWords = (plan: string): string => (plan === HOST_PLAN ? 'with the size of the host' : `of size ${plan}`);

export const findPlan = (id: string): CataloguePlan | undefined => PLANS.find((plan) => plan.id === id);
