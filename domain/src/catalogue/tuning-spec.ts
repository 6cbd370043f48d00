import { MIB } from '../grammar/quantities.js';
import { counted } from '../grammar/wording.js';
import type { Topology } from './topology-name.js';

/** What a machine has for a database, as measured on it. */
export interface MachineSize {
  readonly memoryBytes: number;
  readonly cpuCount: number;
  readonly diskBytes: number;
}

/** What a node's server is tuned for: its machine, and two figures for the settings that must be equal on all nodes. */
export interface TunedFor extends MachineSize {
  /** Of the cluster's smallest machine. */
  readonly leastMemoryBytes: number;
  /** Of the cluster's largest machine. */
  readonly mostCpuCount: number;
}

/** What a server's settings follow from. */
export interface ServerSize {
  /** The plan's memory, or the part of the machine's that is for the server. */
  readonly memoryBytes: number;
  /** Absent if the node has a plan's size. */
  readonly tunedFor?: TunedFor | undefined;
}

/** Values by the engine's names, in a form that its configuration file accepts. */
export type TunedSettings = Readonly<Record<string, string>>;

type Values = Readonly<Record<string, string | null>>;

/** How an engine's settings follow from the size of a node. */
export interface TuningSpec {
  /**
   * Returns the same names for every size. A released formula must not change: nodes would get other values at their next restart.
   * Parameters that users set take precedence.
   */
  settingsFor(size: ServerSize, topology: Topology): TunedSettings;
  /** Values that follow from the parameters that users have set, and replace those of the node's size. */
  followingFrom?(parameters: Values): TunedSettings;
  /** Returns what a server may delete when its values change like this. */
  dataAtRisk?(before: Values, after: Values): string | undefined;
  /** Whether a server must restart before all of them are in force. */
  readonly needsRestart: boolean;
  /** Returns why a machine with this much memory cannot run with these values. Absent if only the server can tell. */
  whyTooLarge?(values: Values, memoryBytes: number): string | undefined;
}

/** The part of a machine's memory that a server is tuned for. The rest is for the system, the proxy, the pool and backup programs. */
export const memoryForServer = (memoryBytes: number): number => Math.floor(memoryBytes - Math.min(memoryBytes / 4, 256 * MIB + memoryBytes / 50));

/** `12 bytes`, `4 KiB`, `768 MiB`, `1.5 GiB`. */
export const bytesInWords = (bytes: number): string => {
  if (bytes < 1024) return counted(Math.round(bytes), 'byte');
  if (bytes < MIB) return `${Math.round(bytes / 1024)} KiB`;
  return bytes < 1024 * MIB ? `${Math.round(bytes / MIB)} MiB` : `${Math.round(bytes / 1024 / MIB / 0.1) / 10} GiB`;
};

/** Returns why a setting that takes this much memory does not fit a machine. @param share how much it may take of the server's part */
export const whyMemoryIsShort = (name: string, bytes: number, memoryBytes: number, share = 0.9): string | undefined => {
  const most = Math.floor((memoryForServer(memoryBytes) * share) / MIB) * MIB;
  return bytes > most
    ? `${name} is ${bytesInWords(bytes)}, and a machine with ${bytesInWords(memoryBytes)} of memory has room for ${most / MIB} MiB.`
    : undefined;
};
