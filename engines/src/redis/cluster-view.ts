import type { EngineCredentials, EngineNode, NodeProbe, ServerAddress, ShardNodeHealth } from '@holdfast/domain';
import { KeptProbe } from '../kit/kept-probe.js';
import { type Address, peerOf, requireMember } from '../kit/members.js';
import { asUnreachable } from '../kit/node-errors.js';
import { parseInfo, positionOf, PROBE, PROBE_LIMITS, readState } from './info.js';
import { type Session, withSession, withSessionAt } from './session.js';

/** Fixed by the protocol: https://valkey.io/topics/cluster-spec/ */
export const SLOT_COUNT = 16_384;

/** A node of the cluster as one of its nodes sees it. */
export interface ClusterMember {
  readonly id: string;
  readonly host: string;
  readonly port: number;
  /** Where clients are redirected, if not to `host`. */
  readonly hostname?: string;
  readonly role: 'primary' | 'replica';
  /** The node is still joining (CLUSTER MEET). */
  readonly handshake: boolean;
  /** The majority of the primaries counts it as failed. */
  readonly failed: boolean;
  /** It has failed, or this node cannot reach it, which needs no majority. */
  readonly isSilent?: true;
  readonly primaryId?: string;
  readonly slots: readonly number[];
}

export interface OpenSlot {
  readonly slot: number;
  readonly peerId: string;
}

export interface ClusterView {
  readonly me: ClusterMember;
  readonly members: readonly ClusterMember[];
  /** Slots that move from this node to a peer, and from a peer to this node. */
  readonly migrating: readonly OpenSlot[];
  readonly importing: readonly OpenSlot[];
}

/** What CLUSTER NODES says: https://valkey.io/commands/cluster-nodes/ */
export const parseClusterNodes = (text: string): ClusterView => {
  const lines = text.split('\n').filter((line) => line.trim() !== '').map((line) => line.trim().split(' '));
  const members = lines.map(parseMember);
  const at = lines.findIndex((words) => (words[2] ?? '').split(',').includes('myself'));
  const [me, own] = [members[at], lines[at]];
  if (me === undefined || own === undefined) throw new Error('The output of CLUSTER NODES has no node flagged "myself".');
  const open = (pattern: RegExp): OpenSlot[] => own.slice(8).flatMap((word) => {
    const match = pattern.exec(word);
    return match ? [{ slot: Number(match[1]), peerId: match[2] ?? '' }] : [];
  });
  return { me, members, migrating: open(/^\[(\d+)->-(\w+)\]$/), importing: open(/^\[(\d+)-<-(\w+)\]$/) };
};

export const viewOf = async (session: Session): Promise<ClusterView> => parseClusterNodes(await session.text('CLUSTER', 'NODES'));

/** `id ip:port@bus[,hostname] flags primary ping pong epoch link slot…` */
const parseMember = (words: readonly string[]): ClusterMember => {
  const [id = '', place = '', flagList = '', primaryId = '-'] = words;
  const [, host = '', port = '0'] = /^(.*):(\d+)(?:@|$)/.exec(place.split(',')[0] ?? '') ?? [];
  const hostname = place.split(',')[1];
  const flags = flagList.split(',');
  return {
    id,
    host,
    port: Number(port),
    ...(hostname && { hostname }),
    role: flags.includes('slave') ? 'replica' : 'primary',
    handshake: flags.includes('handshake'),
    failed: flags.includes('fail'),
    ...(['fail', 'fail?', 'noaddr'].some((flag) => flags.includes(flag)) && { isSilent: true }),
    ...(primaryId === '-' ? {} : { primaryId }),
    slots: words.slice(8).filter((word) => !word.startsWith('[')).flatMap(expandRange),
  };
};

const expandRange = (word: string): number[] => {
  if (!/^\d+(?:-\d+)?$/.test(word)) return [];
  const [first = 0, last = first] = word.split('-').map(Number);
  if (last >= SLOT_COUNT) throw new Error(`${word.slice(0, 40)} is not a range of slots: the last slot is ${SLOT_COUNT - 1}.`);
  return Array.from({ length: last - first + 1 }, (_, at) => first + at);
};

/** The slots of ranges such as `0-5 9-12`. */
export const slotsIn = (ranges: string): number[] => ranges.split(' ').filter((word) => word !== '').flatMap(expandRange);

/** Undefined when each slot is in the backup of exactly one shard. */
export const whyNotAllSlots = (shards: readonly (readonly number[])[]): string | undefined => {
  const all = shards.flat();
  const { size } = new Set(all);
  if (size === SLOT_COUNT && all.length === size) return undefined;
  return `The snapshots of the shards lack ${SLOT_COUNT - size} slots and hold ${all.length - size} twice: a shard is missing, or slots moved during the backup.`;
};

/** The fewest ranges that hold the slots. */
export const rangesOf = (slots: readonly number[]): (readonly [number, number])[] => {
  const ranges: [number, number][] = [];
  for (const slot of [...slots].sort((one, other) => one - other)) {
    const last = ranges.at(-1);
    if (last && last[1] + 1 === slot) last[1] = slot;
    else ranges.push([slot, slot]);
  }
  return ranges;
};

export const addressIn = ({ host, port }: Pick<ClusterMember, 'host' | 'port'>): string => `${host}:${port}`;
export const addressTextOf = (node: EngineNode): string => addressIn(peerOf(node));

/** The node's state, and the cluster as this node sees it. A node that does not answer is a result, not an error. */
export const shardHealth = async (node: EngineNode, credentials: EngineCredentials): Promise<ShardNodeHealth> =>
  withSession(node, credentials.superuser, lookAt, PROBE).catch(asUnreachable);

export const probe = (node: ServerAddress, superuser: EngineCredentials['superuser']): NodeProbe<ShardNodeHealth> =>
  new KeptProbe((work) => withSession(node, superuser, work, PROBE_LIMITS), lookAt, { server: node });

const lookAt = async (session: Session): Promise<ShardNodeHealth> => {
  const [state, view, info] = [await readState(session), await viewOf(session), parseInfo(await session.text('CLUSTER', 'INFO'))];
  const serving = servingIn(view);
  const failedAddresses = view.members.filter(({ failed }) => failed).map(addressIn);
  return {
    reachable: true,
    role: view.me.role === 'replica' ? 'replica' : view.me.slots.length === 0 ? 'empty' : 'primary',
    // `cluster_state` stays ok when a shard is lost (cluster-require-full-coverage no), so the slots are counted too.
    clusterOk: info.get('cluster_state') === 'ok' && info.get('cluster_slots_ok') === String(SLOT_COUNT),
    slotCount: serving?.slots.length ?? 0,
    slotsInMotion: view.migrating.length + view.importing.length,
    ...(view.me.role === 'replica' && serving ? { primaryName: addressIn(serving) } : {}),
    streaming: state.role === 'replica' && state.linkUp,
    ...(view.me.role === 'replica' && !(state.role === 'replica' && state.hasLinked) && { isUnlinked: true }),
    replayLagBytes: state.role === 'replica' ? Math.max(0, state.receivedOffset - state.offset) : 0,
    position: positionOf(state),
    knownAddresses: view.members.filter(({ handshake, host }) => !handshake && host !== '').map(addressIn).sort(),
    ...(failedAddresses.length > 0 && { failedAddresses }),
    serverVersion: state.serverVersion,
  };
};

/** The node whose slots are served by this one's shard. */
const servingIn = (view: ClusterView): ClusterMember | undefined => (view.me.role === 'replica' ? view.members.find(({ id }) => id === view.me.primaryId) : view.me);

/** The primary of a shard, with an open connection. */
export interface ShardMember {
  readonly name: string;
  /** For other nodes. */
  readonly address: Address;
  readonly session: Session;
  readonly id: string;
}

/** Opens a connection to the primary of each node's shard for the time of `work`. */
export const withMembers = async (nodes: readonly EngineNode[], credentials: EngineCredentials, work: (members: readonly ShardMember[]) => Promise<void>, open: readonly ShardMember[] = []): Promise<void> => {
  const node = nodes[open.length];
  if (node === undefined) return work(open);
  await withServing(node, credentials, (member) => withMembers(nodes, credentials, work, [...open, member]));
};

/** Connects to the node or, if a replica has taken its shard over, to that replica. */
const withServing = (node: EngineNode, credentials: EngineCredentials, work: (member: ShardMember) => Promise<void>): Promise<void> =>
  withSession(node, credentials.superuser, async (session) => {
    const { me, members } = await viewOf(session);
    const successor = me.role === 'replica' ? members.find(({ id }) => id === me.primaryId) : undefined;
    if (successor === undefined) return work({ name: node.name, address: peerOf(node), session, id: me.id });
    const name = `${addressIn(successor)} (which took over from ${node.name})`;
    const onSuccessor = (own: Session): Promise<void> => work({ name, address: successor, session: own, id: successor.id });
    return withSessionAt(name, requireMember(node, successor), credentials.superuser, onSuccessor, { authority: node.authority });
  });
