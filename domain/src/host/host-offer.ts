import { hasLabels, type HostLabels, type HostPlace } from './host-place.js';
import { hostIdOf } from './host.state.js';

/** What a cluster asks of the hosts of all its nodes, also of later ones. */
export interface PlacementRules {
  /** A host must have all of them. */
  readonly hostLabels?: HostLabels;
  /** The least number of zones that the nodes are in. */
  readonly zones?: number;
}

/** What one request asks. Its rules replace those of the cluster. */
export interface PlacementRequest extends PlacementRules {
  /** The hosts of the new nodes in their order, then that of the endpoint's machine. */
  readonly hosts?: readonly string[];
}

/** A host that is free and can be used now. */
export interface FreeHost extends HostPlace {
  readonly id: string;
  readonly memoryBytes: number;
  readonly cpuCount: number;
  readonly diskFreeBytes: number;
  /** It is a borrowed server of the cluster that asks. */
  readonly isKept?: true;
  /** Why a node on it could not load the data. It can still be an endpoint. */
  readonly whyUnfit?: string;
  /** For a plan that puts a node on it. */
  readonly warning?: string;
  /** For an empty cluster: all exact versions that it can get, if they are known. */
  readonly releases?: readonly string[];
}

/** The hosts among which a plan chooses. */
export interface HostOffer {
  readonly free: readonly FreeHost[];
  readonly inUse: readonly { readonly id: string; readonly machineId: string; readonly zone?: string }[];
  /** The hosts of the scope's `borrows` that have answered, as they will be once their nodes are erased. */
  readonly borrowed?: readonly FreeHost[];
  /** The data that each new node gets. Absent if it gets none, or if no node that has it answers. */
  readonly data?: DataSize;
}

export interface DataSize {
  readonly bytes: number;
  /** The server also holds all of it in memory. */
  readonly isInMemory: boolean;
}

/** The files of a server that a new node gets a copy of. */
export interface DataFiles {
  /** Relative to the machine's data directory. */
  readonly directory: string;
  /** Patterns of `du --exclude`: logs, which are not copied. */
  readonly except: readonly string[];
  readonly isInMemory: boolean;
}

/** What a provider needs to know of the cluster that it is asked for hosts for. */
export interface SupplyScope {
  /** The cluster's moving address, which must be in a network of each host. */
  readonly address?: string | undefined;
  readonly isNewCluster?: boolean;
  /** The cluster's id, if hosts may be kept for it. */
  readonly borrowerId?: string;
  /** The machines whose hosts the new nodes take over, one after the other. */
  readonly borrows?: readonly string[];
  /** The machines that have the data which the new node will copy. */
  readonly copies?: { readonly machineIds: readonly string[]; readonly files: DataFiles };
  /** The size of the backup that the new nodes are filled from. */
  readonly restores?: DataSize;
  readonly loads?: DataOrigin;
}

/** Whose data the new nodes must be able to load, where that depends on their exact version. */
export interface DataOrigin {
  readonly oldestReaderOf: (exactVersion: string) => string;
  readonly software: string;
  /** The major version. */
  readonly version: string;
  /** The exact versions of a backup's parts, or the machines whose servers are copied. An empty cluster's nodes copy only each other. */
  readonly from: { readonly versions: readonly string[] } | { readonly machineIds: readonly string[] } | { readonly isEmpty: true };
}

/** The host that a plan names for a machine. */
export interface PlannedHost {
  readonly machineId: string;
  /** The node's name, or `endpoint`. */
  readonly name: string;
  readonly hostId: string;
  /** A node of the cluster has it until the operation removes that node, so it is not reserved. */
  readonly isBorrowed?: true;
  readonly zone?: string;
}

/** Which host a machine is created on. */
export interface HostWish {
  /** This host and no other. */
  readonly hostId?: string | undefined;
  /** Without `hostId`: a host with these labels, the largest unless `isSmallest`. */
  readonly labels?: HostLabels | undefined;
  readonly isSmallest?: boolean;
}

const SSH_PORT = 22;

/** A host is named by its id, or by its address if SSH has the usual port. */
export const isNamed = ({ id }: { readonly id: string }, name: string): boolean => id === name.toLowerCase() || id === hostIdOf(name, SSH_PORT);

/** How many of the free machines a deployment may use. */
export const freeMachinesFor = (
  { hosts: names = [], hostLabels = {} }: PlacementRequest,
  { free, hosts }: { readonly free: number; readonly hosts?: HostOffer },
): number => (hosts === undefined ? free : hosts.free.filter((host) => hasLabels(host, hostLabels) || names.some((name) => isNamed(host, name))).length);
