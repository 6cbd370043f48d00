import { createHash } from 'node:crypto';
import type { EngineNode, PeerAddress, Peers, ServerAddress } from '@holdfast/domain';
import { listenersAt } from './spec/ports.js';

/** The name of the software and of its service. */
export const SERVICE = 'kafka';

/** Paths relative to the machine's data directory, or to a sandbox's folder. */
export const LAYOUT = {
  data: 'data',
  settings: 'server.properties',
  /** With which the terminal's tools log in. */
  client: 'client.properties',
  logging: 'log4j2.properties',
  heap: 'heap-size',
  /** Exists while `data` is being formatted. */
  unfinished: 'format-unfinished',
  /** With which backups read and write messages. */
  classes: 'backup-classes',
  restored: 'restored-backup.json',
} as const;

export const pathOn = ({ machine }: Pick<EngineNode, 'machine'>, relative: string): string => `${machine.dataDirectory}/${relative}`;

export const controllerOf = <Node extends ServerAddress>(node: Node): Node => ({ ...node, port: listenersAt(node.port).CONTROLLER });

/** Begins with a letter, since Kafka's tools take a leading hyphen for an option. */
const uuidFrom = (seed: string): string => Buffer.concat([Buffer.of(0x1c), createHash('sha256').update(seed).digest()], 16).toString('base64url');

export const clusterIdOf = ({ identity }: Peers): string => uuidFrom(identity);

/** Founders must know each other's before any of them is formatted. */
export const directoryIdOf = ({ identity }: Peers, { number }: PeerAddress): string => uuidFrom(`${identity}/${number}`);

/** Oldest first. A member's number is its id in Kafka. */
export const everyMember = ({ members, unreachable }: Peers): PeerAddress[] => [...members, ...unreachable].sort((one, other) => one.number - other.number);

export const idsOf = (nodes: readonly PeerAddress[]): number[] => nodes.map(({ number }) => number);

export const without = (peers: Peers, gone: PeerAddress): Peers => ({
  ...peers,
  members: peers.members.filter(({ number }) => number !== gone.number),
  unreachable: peers.unreachable.filter(({ number }) => number !== gone.number),
});

export const votersFor = (nodes: number): number => [5, 3].find((voters) => voters <= nodes) ?? 1;

/** Of internal topics, and of new topics by default. Two replicas would both have to be up for every write. */
export const copiesFor = (nodes: number): number => (nodes >= 3 ? 3 : 1);

/** By id. */
export type Zones = ReadonlyMap<number, string | null | undefined>;

export const zonesOf = (peers: Peers): Zones => new Map(everyMember(peers).map(({ number, zone }) => [number, zone]));

/** How many of the others are in this broker's zone. Brokers without a zone count as one zone. */
export const neighboursOf = (id: number, others: readonly number[], zones?: Zones): number =>
  others.filter((other) => other !== id && zones?.get(other) === zones?.get(id)).length;
