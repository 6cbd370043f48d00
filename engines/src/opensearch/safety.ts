// What a stop or a removal would cost.
import { bytesInWords, type PeerAddress, type PeerNode, type Peers } from '@holdfast/domain';
import { isOnLoopback } from '../kit/connection-checks.js';
import { unlessSilent } from '../kit/node-errors.js';
import type { Api } from './api.js';
import { allOf, counted, holdersIn, viewOn, withCluster, type ClusterView, type Member, type Shard } from './cluster-view.js';
import { isRunning } from './server.js';

const NAMES_MAX = 5;
/** The server's low watermark: it moves no shard to a disk with less free. */
const FREE_SHARE_MIN = 0.15;

const whyUnchecked = ({ clusterName }: Peers): string =>
  `${clusterName} has no cluster manager, so its shards cannot be checked. First start a majority of its nodes.`;

const indexesOf = (shards: readonly Shard[]): string => {
  const names = [...new Set(shards.map(({ index }) => index))].sort();
  return `${names.slice(0, NAMES_MAX).join(', ')}${names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : ''}`;
};

export const keepsQuorumWithout = (name: string, { voters, nodes }: ClusterView): boolean =>
  2 * voters.filter((voter) => voter !== name && nodes.includes(voter)).length > voters.length;

const downAmong = (members: readonly Member[], { nodes }: ClusterView): string[] => members.map(({ name }) => name).filter((name) => !nodes.includes(name));

const quorumCost = (name: string, down: readonly string[]): string =>
  `Without ${name}, too few nodes are up for a quorum. First start or replace ${down.join(', ')}.`;

export const costOfStop = (name: string, members: readonly Member[], view: ClusterView): string | undefined => {
  if (!view.nodes.includes(name)) return undefined;
  const down = downAmong(members, view);
  // With all members up, `prepareStop` hands over a vote that is needed.
  if (down.length > 0 && !keepsQuorumWithout(name, view)) return quorumCost(name, down);
  const last = view.shards.filter(({ copies, activeOn }) => copies > 1 && activeOn.join() === name);
  return last.length === 0
    ? undefined
    : `${name} has the last copy of ${counted(last.length, 'shard')} of ${indexesOf(last)}. Wait until the cluster is green.`;
};

export const costOfRemoval = (name: string, members: readonly Member[], view: ClusterView): string | undefined => {
  const others = members.filter((member) => member.name !== name);
  const [down, holders, isUp] = [downAmong(others, view), holdersIn(view, others), view.nodes.includes(name)];
  if (holders.length === 0) return `No other node can take the shards of ${name}. First add a node.`;
  if (isUp && 2 * down.length >= others.length) return quorumCost(name, down);
  const red = isUp ? [] : view.shards.filter(({ activeOn, arrivingOn }) => activeOn.length + arrivingOn.length === 0);
  if (red.length > 0) return `${name} is down, and may have the last copy of shards of ${indexesOf(red)}. Start it, or first delete these indexes.`;
  // The cluster only returns to the size that it had.
  if (members.some((member) => member.name === name && member.isJoining === true)) return undefined;
  const crowded = view.shards.filter(({ copiesMin }) => copiesMin > holders.length);
  if (crowded.length === 0) return undefined;
  return (
    `Without ${name}, ${counted(holders.length, 'node')} can hold shards, which is too few for the replicas of ${indexesOf(crowded)}. ` +
    `${isUp ? 'First add a node' : 'Replace the node'}, or lower number_of_replicas to ${holders.length - 1}.`
  );
};

/** A row of `_cat/allocation`. */
type Disk = Readonly<Record<string, string | null>>;

const disksOn = (api: Api): Promise<Disk[]> => api('GET', '/_cat/allocation?format=json&bytes=b');
const roomOn = (disk: Disk): number => Number(disk['disk.avail']) - FREE_SHARE_MIN * Number(disk['disk.total']);

const whyNoRoom = (disks: readonly Disk[], name: string, holders: readonly string[]): string | undefined => {
  const needed = Number(disks.find((disk) => disk['node'] === name)?.['disk.indices'] ?? 0);
  const room = disks.filter((disk) => holders.includes(disk['node'] ?? '')).reduce((sum, disk) => sum + Math.max(0, roomOn(disk)), 0);
  if (needed <= room) return undefined;
  return `${name} has ${bytesInWords(needed)} of shards, and the other nodes have room for ${bytesInWords(room)}. First add a node, or delete indexes.`;
};

/** A node above the low watermark does not get its own replicas back after a restart. */
export const costOfFullDisk = (name: string, members: readonly Member[], view: ClusterView, disks: readonly Disk[]): string | undefined => {
  const isFull = disks.some((disk) => disk['node'] === name && roomOn(disk) < 0);
  if (!isFull || !view.shards.some(({ copies, activeOn }) => copies > 1 && activeOn.includes(name))) return undefined;
  const why = whyNoRoom(disks, name, holdersIn(view, members));
  return why && `${name} is over 85 % full, so a restart would cost its replicas. ${why} To resize to a larger disk, add --allow-downtime.`;
};

export const whyUnsafeToAdd = async (peers: Peers): Promise<string | undefined> =>
  (await withCluster(peers, viewOn).catch(unlessSilent)) === undefined ? whyUnchecked(peers) : undefined;

export const whyUnsafeToStop = async (node: PeerNode, peers: Peers): Promise<string | undefined> => {
  if (allOf(peers).length === 1) return undefined;
  const seen = await withCluster(peers, async (api) => ({ view: await viewOn(api), disks: isOnLoopback(node) ? [] : await disksOn(api) })).catch(unlessSilent);
  if (seen !== undefined) return costOfStop(node.name, allOf(peers), seen.view) ?? costOfFullDisk(node.name, allOf(peers), seen.view, seen.disks);
  return (await isRunning(node)) ? whyUnchecked(peers) : undefined;
};

export const whyUnsafeToRemove = (node: PeerAddress, peers: Peers): Promise<string | undefined> =>
  withCluster(peers, async (api) => {
    const view = await viewOn(api);
    const holders = holdersIn(view, allOf(peers)).filter((name) => name !== node.name);
    return costOfRemoval(node.name, allOf(peers), view) ?? (isOnLoopback(node) ? undefined : whyNoRoom(await disksOn(api), node.name, holders));
  }).catch((error: unknown) => unlessSilent(error) ?? whyUnchecked(peers));
