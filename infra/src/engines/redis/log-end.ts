import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { ReplicaNotReady } from '../../engine-support/node-errors.js';
import { waitFor } from '../../engine-support/waiting.js';
import { shardHealth } from './cluster-view.js';
import { readState } from './info.js';
import { LAYOUT } from './layout.js';
import { withSession } from './session.js';

const TAKEOVER_TIMEOUT_MS = 10_000;

/**
 * A takeover needs no votes, so it works even if most primaries are lost. The servers resolve slot ownership by epoch, so a former
 * primary that returns becomes a replica.
 */
export const replaceLostPrimary = async (lost: EngineNode | undefined, replicas: readonly EngineNode[], credentials: EngineCredentials): Promise<string> => {
  const seen = await Promise.all(replicas.map(async (node) => ({ node, health: await shardHealth(node, credentials) })));
  const answering = seen.flatMap(({ node, health }) => (health.reachable ? [{ node, health }] : []));
  const successor = answering.find(({ health }) => health.role === 'primary');
  if (successor !== undefined) return successor.node.name;
  // Checked after the replicas: a paused primary still reports that role until it learns of the takeover.
  const former = lost && (await shardHealth(lost, credentials));
  if (lost !== undefined && former?.reachable === true && former.role === 'primary') return lost.name;
  let [most] = answering;
  for (const other of answering.slice(1)) if (most !== undefined && (await hasMore(other.node, most.node, credentials))) most = other;
  if (most === undefined) throw new ReplicaNotReady(replicas.map(({ name }) => name).join(', '), 'no replica of the shard answers.');
  const { node, health } = most;
  if (health.streaming) throw new ReplicaNotReady(node.name, 'it still gets changes from the primary of its shard, which may serve clients.');
  await withSession(node, credentials.superuser, (session) => session.ask('CLUSTER', 'FAILOVER', 'TAKEOVER'));
  await waitFor(
    async () => {
      const health = await shardHealth(node, credentials);
      return health.reachable && health.role === 'primary' ? true : undefined;
    },
    { timeoutMs: TAKEOVER_TIMEOUT_MS, onTimeout: () => new ReplicaNotReady(node.name, 'it does not take its shard over.') },
  );
  return node.name;
};

/** Offsets are comparable only within one replication history, which a restart loses. Otherwise compares the ends of the logs, or their write times. */
export const hasMore = async (replica: EngineNode, other: EngineNode, credentials: EngineCredentials): Promise<boolean> => {
  const [own, theirs] = await Promise.all([replica, other].map((node) => withSession(node, credentials.superuser, readState)));
  if (own !== undefined && own.replid === theirs?.replid) return own.offset > theirs.offset;
  const [ownEnd, theirEnd] = [await readLogEnd(replica), await readLogEnd(other)];
  return (leadOf(ownEnd.text, theirEnd.text) ?? ownEnd.writtenAt - theirEnd.writtenAt) > 0;
};

/** How much of a log is compared. If replicas are further apart, which is rare, the time of the last write decides. */
const COMPARED_BYTES = 16 * 1024 ** 2;
const READ_TIMEOUT_MS = 120_000;

/** The end of a node's append-only file. A primary and its replicas write the same bytes there. */
export interface LogEnd {
  readonly text: string;
  /** Time of the last write, in seconds since 1970. The fraction matters: replicas often stop within the same second. */
  readonly writtenAt: number;
}

/** Writes are in files of this name, the newest in the last one: https://valkey.io/topics/persistence/ */
const SCRIPT = `cd "$1/appendonlydir" || exit 1
ls -v -- *.incr.aof > "$2"
while read -r file; do tail -c "$3" "$file"; done < "$2" | tail -c "$3" > "$2.end"
mv "$2.end" "$2"
LC_ALL=C stat -c %.6Y -- *.aof *.rdb 2> /dev/null | LC_ALL=C sort -n | tail -n 1`;

/** @param folder the current or a former data directory */
export const readLogEnd = async ({ machine }: EngineNode, folder: string = LAYOUT.data): Promise<LogEnd> => {
  const copy = `${machine.dataDirectory.replace(/\/+$/, '')}/${LAYOUT.logEnd}`;
  const { stdout } = await machine.run({ argv: ['sh', '-c', SCRIPT, 'sh', folder, copy, String(COMPARED_BYTES)], timeoutMs: READ_TIMEOUT_MS });
  const pieces: Uint8Array[] = [];
  for await (const piece of machine.download(LAYOUT.logEnd)) pieces.push(piece);
  await machine.removePath(LAYOUT.logEnd);
  return { text: Buffer.concat(pieces).toString('latin1'), writtenAt: Number(stdout) };
};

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
