import type { CloudRegion, RegionOffer } from '../cloud/offer.js';

/** Keys and values have 1 to 63 lower-case letters, digits and inner hyphens, which every cloud accepts. Keys begin with `holdfast-`. */
export type CloudLabels = Readonly<Record<string, string>>;

/** The label that every resource has. Its value is 16 hexadecimal digits. */
export const INSTALLATION_LABEL = 'holdfast-installation';
/** The label of all resources but a shared network. */
export const CLUSTER_LABEL = 'holdfast-cluster';

/** In the order in which they can be deleted. */
export const CLOUD_RESOURCE_KINDS = ['address', 'server', 'firewall', 'placement-group', 'key', 'tag', 'network'] as const;

export interface CloudRef {
  readonly kind: (typeof CLOUD_RESOURCE_KINDS)[number];
  readonly id: string;
  /** Where to ask for it. */
  readonly region: string;
}

export interface CloudResource extends CloudRef {
  readonly name: string;
  /** Where a cloud has no labels for a kind, the driver derives those of installation and cluster from its name, or from the server that has it. */
  readonly labels: CloudLabels;
}

export interface CloudServer extends CloudResource {
  readonly state: 'changing' | 'running' | 'off';
  readonly createdAt: string;
  readonly size?: string;
  readonly publicAddress?: string;
  readonly privateAddress?: string;
  /** Of the private interface, where that may come without an address. */
  readonly privateInterface?: { readonly mac: string; readonly range: string; readonly gateway: string };
  /** A second private address, to which the cloud translates the floating address. The cloud does not add it to the interface. */
  readonly secondAddress?: string;
}

export interface CloudAddress extends CloudRef {
  readonly address: string;
}

/** Names a cluster's resources: `holdfast-<installation>-<cluster>`, with the values of these two labels. At most 63 characters. */
export interface SiteName {
  readonly region: string;
  readonly name: string;
  readonly labels: CloudLabels;
}

/** The cluster's machines reach all of each other's ports in the private network, and may connect anywhere. */
export interface FirewallRules {
  /** Open to everybody. */
  readonly tcpPorts: readonly number[];
  readonly udpPorts: readonly number[];
  /** Open only to these IPv4 ranges, each with its prefix length. There is at least one, and at most `Cloud.sourcesMax`. */
  readonly guarded?: { readonly tcpPorts: readonly number[]; readonly sources: readonly string[] };
}

export interface SiteOrder extends SiteName, FirewallRules {
  /** The login key, in the format of authorized_keys. */
  readonly publicKey: string;
  readonly debianRelease: number;
}

/** What a cluster's machines in one region share. It is recorded, so it holds no secret. */
export interface CloudSite {
  /** Finding it shows that the credentials still open the account that has the cluster. */
  readonly firewall: CloudRef;
  /** Empty where the cloud has none. */
  readonly zones: readonly string[];
  /** Whatever else the driver needs for an order: network, image, key. */
  readonly ids: Readonly<Record<string, string>>;
}

export interface ServerOrder {
  readonly region: string;
  readonly zone?: string;
  readonly site: CloudSite;
  /** A host name that is unique to this order, and the same when the order is repeated. */
  readonly name: string;
  readonly labels: CloudLabels;
  readonly size: string;
  /** Only counts where the disk is ordered separately. */
  readonly diskBytes: number;
  /** Contains a secret. */
  readonly userData: string;
}

/**
 * One account at one cloud. Methods throw CloudRefused or CloudUnavailable, wait for their turn within the rate limit, and wait out locks.
 * All but `createServer` and `reserveAddress` can be repeated at any time, also by several processes at once. Urgent ones never wait behind the others.
 */
export interface Cloud {
  /** How long a new server or address may be missing from answers. */
  readonly lagMs: number;
  /** A repeated `createServer` returns the first one's server. */
  readonly isCreateIdempotent: boolean;
  /** The floating address is translated to the second address that the cloud puts on the public interface. */
  readonly hasAnchorAddress: boolean;

  /** Checks the credentials and, as far as that creates nothing, their permissions. */
  verify(): Promise<void>;
  regions(): Promise<readonly CloudRegion[]>;
  offer(region: string): Promise<RegionOffer>;

  /**
   * Finds or creates the network, which clusters share where firewalls filter it, and
   * the cluster's firewall, placement group and key. Sets the firewall's ports.
   */
  ensureSite(order: SiteOrder): Promise<CloudSite>;
  /** Replaces the rules of a firewall that exists, and returns once they apply. Creates nothing. */
  setFirewall(firewall: CloudRef, order: SiteName & FirewallRules): Promise<void>;
  /** How many sources fit into a firewall with these ports. */
  sourcesMax(ports: FirewallRules): number;
  /** Returns as soon as the id is known. After CloudUnavailable the server may exist. */
  createServer(order: ServerOrder): Promise<CloudRef>;
  /** Waits until a new or started server runs and has its addresses. Throws CloudRefused if the cloud has failed to create it. */
  awaitServer(server: CloudRef): Promise<CloudServer>;
  /** Asks by id. Undefined if it is not found, or terminated. */
  getServer(server: CloudRef, options?: { readonly isUrgent?: boolean }): Promise<CloudServer | undefined>;
  /** Those with all these labels. May include other regions. */
  findServers(region: string, labels: CloudLabels): Promise<readonly CloudServer[]>;
  /** Sets a label, or removes it. Others stay. */
  setLabel(server: CloudRef, key: string, value: string | undefined): Promise<void>;
  /** Returns once the state was read back. Off is urgent, and cuts the power without a shutdown. */
  power(server: CloudRef, state: 'on' | 'off'): Promise<void>;
  /** Asks for a public address for a running server that has none. May take its floating address off for some seconds. Only where a start can lose it. */
  restorePublicAddress?(server: CloudRef): Promise<void>;
  /** Of a server that is off, which may run afterwards. A disk that comes with the size grows, and cannot shrink. Lack of capacity may show at the start. */
  changeSize(server: CloudRef, size: string): Promise<void>;
  /** While the server runs. Does nothing if the disk is that large. Only where disks are ordered separately. */
  growDisk?(server: CloudRef, diskBytes: number): Promise<void>;
  /** The ids of the servers on the same physical host. Only where servers cannot be kept apart. */
  neighbours?(server: CloudRef): Promise<readonly string[]>;

  /** Finds or creates the cluster's floating address. Where addresses have no labels, it is created on this server, and found there again. */
  reserveAddress(site: SiteName, server: CloudRef): Promise<CloudAddress>;
  /** Urgent. Returns once the server was read back as its holder. */
  pointAddress(address: CloudAddress, server: CloudRef): Promise<void>;

  /** Resources of every kind with all these labels, which include the installation's. May include other regions. Without one: in all regions. */
  findResources(region: string | undefined, labels: CloudLabels): Promise<readonly CloudResource[]>;
  /** Asks by id. */
  hasFirewall(firewall: CloudRef): Promise<boolean>;
  /** Deletes it with its parts, such as disks, and waits until it is gone. Does nothing if it is not found, or is a network that has members or must stay. */
  remove(resource: CloudRef): Promise<void>;
}

/** By field, such as `token`. */
export type CloudCredentials = Readonly<Record<string, string>>;

export interface CloudAccountEntry {
  readonly id: string;
  readonly name: string;
  readonly project: string;
  readonly provider: string;
}

export interface CloudAccounts {
  /** Those that are registered now, of all projects. */
  list(): Promise<readonly CloudAccountEntry[]>;
  /** Makes no call to the cloud. Returns the same driver each time, which follows a rotation of the credentials. */
  open(accountId: string): Promise<Cloud>;
}

export type CloudRefusalCode = 'cloud-no-capacity' | 'cloud-quota-reached' | 'cloud-credentials-refused' | 'cloud-request-refused';

/** The cloud said no, and asking again will not help. The message has the cause and a remedy. */
export class CloudRefused extends Error {
  override readonly name = 'CloudRefused';
  constructor(
    readonly code: CloudRefusalCode,
    message: string,
  ) {
    super(message);
  }
}

/** The cloud cannot be asked now. This says nothing about its machines, or about whether a change was made. */
export class CloudUnavailable extends Error {
  override readonly name = 'CloudUnavailable';
}
