/** Decides which of two servers has more data: for the successor of a lost primary, and for a primary that returns after an unclean stop. */
import type { Command, EngineCredentials, EngineNode } from '@holdfast/domain';
import { downloadAtMost, NodeOutput } from '../kit/node-output.js';
import { dialectOf } from './dialect.js';
import { readState, type ReplicationState } from './info.js';
import { LAYOUT, SINGLE_LOG, termOf } from './layout.js';
import { withSession } from './session.js';

export const hasMore = async (replica: EngineNode, other: EngineNode, credentials: EngineCredentials): Promise<boolean> => (await compare(replica, other, credentials)).lead > 0;

/** Returns the name of a replica that only an estimate puts behind the most advanced one. */
export const findRival = async (replicas: readonly EngineNode[], credentials: EngineCredentials): Promise<string | undefined> => {
  const most = await mostAdvanced(replicas, credentials);
  if (most === undefined) return undefined;
  for (const other of replicas) if (other !== most && !(await compare(other, most, credentials)).isCertain) return other.name;
  return undefined;
};

export const mostAdvanced = async ([first, ...others]: readonly EngineNode[], credentials: EngineCredentials): Promise<EngineNode | undefined> => {
  if (first === undefined) return undefined;
  let most = first;
  for (const other of others) if (await hasMore(other, most, credentials)) most = other;
  return most;
};

interface Comparison {
  /** Positive if the first replica has more, negative if the second has. Only the sign has a meaning. */
  readonly lead: number;
  readonly isCertain: boolean;
}

const certain = (lead: number): Comparison => ({ lead, isCertain: true });
const estimated = (lead: number): Comparison => ({ lead, isCertain: false });

/** Compares the data of two replicas by the first rule that applies (engines/src/redis/README.md). */
const compare = async (replica: EngineNode, other: EngineNode, credentials: EngineCredentials): Promise<Comparison> => {
  const [own, theirs] = await Promise.all([withSession(replica, credentials.superuser, readState), withSession(other, credentials.superuser, readState)]);
  // Offsets are comparable only within one replication history, which a restart loses.
  if (own.replid === theirs.replid) return certain(own.offset - theirs.offset);
  // A history that continues another one is that of a newer primary, and its offsets go on from the other's.
  if (own.replid2 === theirs.replid && own.offset >= theirs.offset) return certain(own.offset - theirs.offset);
  if (theirs.replid2 === own.replid && theirs.offset >= own.offset) return certain(own.offset - theirs.offset);

  const [ownEnd, theirEnd] = [await readReplicaEnd(replica, own), await readReplicaEnd(other, theirs)];
  const lead = leadOf(ownEnd.text, theirEnd.text);
  if (lead !== undefined) return certain(lead);

  // A failover has given up what only the replicas of the older primary have.
  const hasSameUpstream = own.upstream?.host === theirs.upstream?.host && own.upstream?.port === theirs.upstream?.port;
  const terms = hasSameUpstream ? 0 : (await termOf(replica)) - (await termOf(other));
  if (terms !== 0) return certain(terms);

  if (own.hasLinked && !theirs.hasLinked) return estimated(outlasted(theirs, theirEnd, own) ? -1 : 1);
  if (theirs.hasLinked && !own.hasLinked) return estimated(outlasted(own, ownEnd, theirs) ? 1 : -1);
  // The last resort: the clocks of machines differ, and a rewrite of the log changes its time.
  return estimated(ownEnd.writtenAt - theirEnd.writtenAt);
};

/** Allows for a write that a busy disk delayed, and for the time between the questions to two servers. */
const TOGETHER_SECONDS = 10;

/**
 * Reports whether a restarted replica still received writes well after a running one had lost its connection. If not, the running one is likely to have more:
 * a restart misses writes, and a power failure takes the end of the log. Each age is measured on one machine, so their clocks may differ.
 */
const outlasted = (restarted: ReplicationState, { writtenAt }: LogEnd, running: ReplicationState): boolean => restarted.time - writtenAt < running.linkDownSeconds - TOGETHER_SECONDS;

/** How much of a log is compared. Logs that are further apart, which is rare, do not align. */
const COMPARED_BYTES = 16 * 1024 ** 2;
const READ_TIMEOUT_MS = 120_000;

/** The end of a node's append-only file. A primary and its replicas write the same bytes there. */
export interface LogEnd {
  readonly text: string;
  /** Time of the last write, in seconds since 1970. The fraction matters: replicas often stop within the same second. */
  readonly writtenAt: number;
}

/** Writes are in files of this name, the newest in the last one: https://valkey.io/topics/persistence/ */
const PRINT_END = `cd "$1" && { [ -e ${SINGLE_LOG} ] || cd appendonlydir; } || exit 1
if [ -e ${SINGLE_LOG} ]; then echo ${SINGLE_LOG}; else ls -v -- *.incr.aof; fi | while read -r file; do tail -c "$2" "$file"; done | tail -c "$2"`;
const SCRIPT = `${PRINT_END} > "$3"
LC_ALL=C stat -c %.6Y -- *.aof *.rdb 2> /dev/null | LC_ALL=C sort -n | tail -n 1`;

/** The end marker and checksum of the snapshot with which a single file begins. Writes follow it, the first of which is a SELECT. */
const SNAPSHOT_END = /\xff[^]{6}(?!\r\n)[^]{2}(?=\*2\r\n\$6\r\nSELECT\r\n|$)/;

/** Returns the writes at the end of a single file. The snapshot before them differs between nodes. */
export const afterSnapshot = (text: string): string => {
  const end = SNAPSHOT_END.exec(text);
  return end === null ? text : text.slice(end.index + end[0].length);
};

/** @param folder the current or a former data directory */
export const readLogEnd = async (node: EngineNode, folder: string = LAYOUT.data): Promise<LogEnd> => {
  const { machine } = node;
  const copy = `${machine.dataDirectory.replace(/\/+$/, '')}/${LAYOUT.logEnd}`;
  const { stdout } = await machine.run({ argv: ['sh', '-c', SCRIPT, 'sh', folder, String(COMPARED_BYTES), copy], timeoutMs: READ_TIMEOUT_MS });
  const text = (await downloadAtMost(node, LAYOUT.logEnd, COMPARED_BYTES)).toString('latin1');
  await machine.removePath(LAYOUT.logEnd);
  return { text: dialectOf(node).hasLogFolder ? text : afterSnapshot(text), writtenAt: Number(stdout) };
};

/** As `readLogEnd`, for a node of another cluster: writes nothing there. */
export const peekLogEnd = async (node: EngineNode): Promise<string> => {
  const output = new NodeOutput(node.name, 'the end of its log', 2 * COMPARED_BYTES);
  const onOutput: Command['onOutput'] = ({ stream, text }) => stream === 'stdout' && output.add(text);
  await node.machine.run({ argv: ['sh', '-c', `${PRINT_END} | base64`, 'sh', LAYOUT.data, String(COMPARED_BYTES)], timeoutMs: READ_TIMEOUT_MS, onOutput });
  const text = Buffer.from(output.bytes().toString(), 'base64').toString('latin1');
  return dialectOf(node).hasLogFolder ? text : afterSnapshot(text);
};

/** Returns the end of a replica's log. A server that truncates a partial command at its start changes the file's time, so the starter notes the former one. */
export const readReplicaEnd = async (node: EngineNode, { hasLinked }: ReplicationState): Promise<LogEnd> => {
  const end = await readLogEnd(node);
  return hasLinked || !(await node.machine.fileExists(LAYOUT.lastWrite)) ? end : { ...end, writtenAt: await timeOf(node, LAYOUT.lastWrite) };
};

/** Returns a file's modification time, in seconds since 1970. */
export const timeOf = async ({ machine }: EngineNode, file: string): Promise<number> =>
  Number((await machine.run({ argv: ['env', 'LC_ALL=C', 'stat', '-c', '%.6Y', file], timeoutMs: READ_TIMEOUT_MS })).stdout);

/** Each file begins with a SELECT, so these commands are at different positions on different nodes. */
const SELECT = /\*2\r\n\$6\r\nSELECT\r\n\$\d+\r\n\d+\r\n/g;
/** Less than this may be equal by chance: the same small write, made twice. */
const OVERLAP_BYTES_MIN = 256;
/** Only logs of endless repetitions take longer. */
const SEARCH_MS_MAX = 2_000;

/**
 * Returns how many bytes of log the replica has that the primary lacks; negative if the primary has more. Undefined if the two ends
 * do not overlap, or align in more than one way because clients repeat the same writes.
 */
export const leadOf = (replica: string, primary: string): number | undefined => {
  const [theirs, own] = [replica.replace(SELECT, ''), primary.replace(SELECT, '')];
  if (theirs.length < OVERLAP_BYTES_MIN || own.length < OVERLAP_BYTES_MIN) return undefined;
  const leads = new Set([...restsAfter(own, theirs), ...restsAfter(theirs, own).map((rest) => -rest)]);
  return leads.size === 1 ? [...leads][0] : undefined;
};

/** For each alignment of `end` within `text`, returns the length of the remaining text. Stops after two, which prove ambiguity. */
const restsAfter = (end: string, text: string): number[] => {
  const sought = end.slice(-OVERLAP_BYTES_MIN);
  const rests: number[] = [];
  const deadline = performance.now() + SEARCH_MS_MAX;
  for (let at = text.indexOf(sought); at >= 0 && rests.length < 2; at = text.indexOf(sought, at + 1)) {
    if (performance.now() > deadline) return [0, 1];
    const until = at + sought.length;
    const overlap = Math.min(until, end.length);
    if (text.slice(until - overlap, until) === end.slice(-overlap)) rests.push(text.length - until);
  }
  return rests;
};
