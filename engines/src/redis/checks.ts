// Looks for evictions, slow commands, big keys and a lack of connections.
import { FINDING_LIMITS, HOUR_MS, type Checker, type Observation } from '@holdfast/domain';
import { CHECK_MS, CHECKED_MAX, runChecks } from '../kit/checks.js';
import { parseInfo } from './info.js';
import { errorCode, withSession, type Session } from './session.js';

type Info = ReadonlyMap<string, string>;

interface Memory {
  evictions?: Evictions;
  sweep?: Sweep;
}

export const REDIS_CHECKER: Checker = {
  checkServer: (at, before) =>
    withSession(
      at.server,
      at.superuser,
      async (session) => {
        const memory: Memory = { ...(before as Memory | undefined) };
        const info = parseInfo(await session.text('INFO', 'default'));
        const nowMs = Number(info.get('server_time_usec')) / 1000;
        memory.evictions = countEvictions(info, nowMs, memory.evictions);
        const evictions = evictionsOf(info, nowMs, memory.evictions);
        const observed = await runChecks([
          [['slow-command'], (skip) => readSlowLog(session, nowMs, skip)],
          [['connections'], () => readConnections(session, info)],
          [
            ['big-key'],
            async (skip) => {
              // A replica has its primary's keys.
              memory.sweep = at.isReplica ? FIRST_SWEEP : await sweepOn(session, info, memory.sweep ?? FIRST_SWEEP);
              if (!at.isReplica && memory.sweep.round === 0) skip(`The first scan has measured ${memory.sweep.measured} keys so far.`);
              return memory.sweep.largest.map(bigKeyOf);
            },
          ],
        ]);
        return { ...observed, observations: [evictions, ...observed.observations], memory };
      },
      { commandTimeoutMs: CHECK_MS.server },
    ),
};

/** `keys` were evicted between `sinceMs` and `lastMs`, with no pause of an hour. `total` is the server's counter at `readMs`. */
type Evictions = Readonly<Record<'total' | 'readMs' | 'keys' | 'sinceMs' | 'lastMs', number>>;

const countEvictions = (info: Info, nowMs: number, before: Evictions | undefined): Evictions => {
  const [total, startMs] = [Number(info.get('evicted_keys')), nowMs - 1000 * Number(info.get('uptime_in_seconds'))];
  // Of a server that has run for long, the first reading does not tell when it evicted.
  const last = before ?? { total: nowMs - startMs < HOUR_MS ? 0 : total, readMs: startMs, keys: 0, sinceMs: 0, lastMs: 0 };
  const added = total < last.total || startMs > last.readMs ? total : total - last.total;
  const goesOn = nowMs - last.lastMs < HOUR_MS;
  return {
    total,
    readMs: nowMs,
    keys: added + (goesOn ? last.keys : 0),
    sinceMs: goesOn ? last.sinceMs : last.readMs,
    lastMs: added > 0 ? nowMs : last.lastMs,
  };
};

const evictionsOf = (info: Info, nowMs: number, { keys, sinceMs }: Evictions): Observation => ({
  ...{ type: 'evictions', keys, withinMs: nowMs - sinceMs, policy: info.get('maxmemory_policy') ?? '', limitBytes: Number(info.get('maxmemory')) },
  remedy: {
    advice:
      'That is normal for a cache. Otherwise data is being lost: delete or expire keys, or resize the cluster. ' +
      'Set maxmemory-policy=noeviction only once there is room, since a full server then refuses writes.',
  },
});

/** As the engine's command line reads it: any byte can be written. */
const quoted = (bytes: Buffer): string =>
  `"${bytes.toString('latin1').replaceAll(/[^ -~]|["\\]/g, (byte) => (/["\\]/.test(byte) ? `\\${byte}` : `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`))}"`;

const SLOW_ENTRIES_MAX = 128;
const SHOWN_ARGUMENTS_MAX = 4;
/** Those of Holdfast and of replicas, and all whose arguments can hold a password. */
const NOT_OF_APPLICATIONS = /^(?:ACL|AUTH|HELLO|CONFIG|MIGRATE|CLUSTER|CLIENT|INFO|P?SYNC|REPLCONF|REPLICAOF|FAILOVER|BG\w+|SLOWLOG|MEMORY)$/;
const INSTEAD: Readonly<Record<string, string>> = { KEYS: 'SCAN', SMEMBERS: 'SSCAN', HGETALL: 'HSCAN', DEL: 'UNLINK', FLUSHALL: 'FLUSHALL ASYNC' };

const settingOf = async (session: Session, name: string): Promise<number> => Number(((await session.ask('CONFIG', 'GET', name)) as string[])[1]);

const readSlowLog = async (session: Session, nowMs: number, skip: (reason: string) => void): Promise<Observation[]> => {
  const fromMs = (await settingOf(session, 'slowlog-log-slower-than')) / 1000;
  if (fromMs < 0 || (await settingOf(session, 'slowlog-max-len')) === 0) skip('The slow log is off: see slowlog-log-slower-than and slowlog-max-len.');
  else if (fromMs > FINDING_LIMITS.commandMs) skip(`By slowlog-log-slower-than, the slow log has only commands above ${fromMs} ms.`);
  const entries = (await session.bytes('SLOWLOG', 'GET', String(SLOW_ENTRIES_MAX))) as [id: number, seconds: number, microseconds: number, words: Buffer[]][];
  const byName = new Map<string, Extract<Observation, { type: 'slow-command' }>>();
  for (const [, seconds, microseconds, [first, ...rest]] of entries.sort((one, other) => one[2] - other[2])) {
    const name = String(first).toUpperCase();
    if (nowMs - seconds * 1000 > HOUR_MS || NOT_OF_APPLICATIONS.test(name)) continue;
    const text = [name, ...rest.slice(0, SHOWN_ARGUMENTS_MAX).map(quoted), ...(rest.length > SHOWN_ARGUMENTS_MAX ? ['…'] : [])].join(' ');
    const advice = INSTEAD[name] === undefined ? 'Let each call work on fewer elements, or split the key or the script.' : `Use ${INSTEAD[name]} instead.`;
    const count = (byName.get(name)?.count ?? 0) + 1;
    byName.set(name, { type: 'slow-command', name, count, longestMs: microseconds / 1000, text, remedy: { advice, statement: 'SLOWLOG GET 10' } });
  }
  return [...byName.values()];
};

/** CLIENT LIST would stall a server with many clients, so users and idle connections are not counted. */
const readConnections = async (session: Session, info: Info): Promise<Observation[]> => {
  const remedy = { advice: 'Make the clients’ pools smaller, or set the parameter timeout, which closes idle connections.' };
  return [{ type: 'connections', used: Number(info.get('connected_clients')), most: await settingOf(session, 'maxclients'), remedy }];
};

/** `name` is in base64, and only the key's beginning if `isCut`. */
interface LargeKey {
  readonly database: number;
  readonly name: string;
  readonly isCut: boolean;
  readonly type: string;
  readonly bytes: number;
  readonly round: number;
}

/** A scan of all keys that goes on from one check to the next. */
interface Sweep {
  readonly round: number;
  readonly database: number;
  readonly cursor: string;
  readonly measured: number;
  readonly largest: readonly LargeKey[];
}

const FIRST_SWEEP: Sweep = { round: 0, database: 0, cursor: '0', measured: 0, largest: [] };
const [SCANS_PER_CHECK, KEYS_PER_SCAN] = [20, 100];
const NAME_BYTES_MAX = 512;
const REMEMBERED_FROM_BYTES = FINDING_LIMITS.keyBytes / 10;

/** Measures the known large keys again, and about 2,000 more. MEMORY USAGE samples a few elements, and does not count as an access. */
const sweepOn = async (session: Session, info: Info, before: Sweep): Promise<Sweep> => {
  let { round, database, cursor, measured } = before;
  let selected = 0;
  // A cut name cannot be asked for, so it stays until a whole round has missed it.
  const largest = new Map(before.largest.filter((key) => key.isCut && key.round >= round - 1).map((key) => [`${key.database} ${key.name}`, key]));
  const select = async (wanted: number): Promise<void> => {
    if (wanted !== selected) await session.ask('SELECT', String((selected = wanted)));
  };
  const measure = async (key: Buffer): Promise<void> => {
    try {
      const bytes = Number(await session.ask('MEMORY', 'USAGE', key));
      if (bytes < REMEMBERED_FROM_BYTES) return;
      const [name, type] = [key.subarray(0, NAME_BYTES_MAX).toString('base64'), String(await session.ask('TYPE', key))];
      largest.set(`${selected} ${name}`, { database: selected, name, isCut: key.length > NAME_BYTES_MAX, type, bytes, round });
    } catch (error) {
      // The key has gone to another shard.
      if (!['MOVED', 'ASK'].includes(errorCode(error))) throw error;
    }
  };
  for (const key of before.largest.filter(({ isCut }) => !isCut)) {
    await select(key.database);
    await measure(Buffer.from(key.name, 'base64'));
  }
  const filled = [...info.keys()].filter((name) => /^db\d+$/.test(name)).map((name) => Number(name.slice(2)));
  for (let scans = 0; scans < SCANS_PER_CHECK && round === before.round; scans += 1) {
    await select(database);
    const [next, keys] = (await session.bytes('SCAN', cursor, 'COUNT', String(KEYS_PER_SCAN))) as [Buffer, Buffer[]];
    await Promise.all(keys.map(measure));
    [cursor, measured] = [String(next), measured + keys.length];
    if (cursor !== '0') continue;
    const following = filled.find((number) => number > selected);
    [database, round] = following === undefined ? [0, round + 1] : [following, round];
  }
  return { round, database, cursor, measured, largest: [...largest.values()].sort((one, other) => other.bytes - one.bytes).slice(0, CHECKED_MAX.sessions) };
};

const bigKeyOf = ({ database, name, isCut, type, bytes }: LargeKey): Observation => {
  const key = quoted(Buffer.from(name, 'base64'));
  const advice = 'Split it into smaller keys, or trim it. If it is not needed, delete it with UNLINK, which frees it in the background.';
  const remedy = { advice, statement: isCut ? undefined : `MEMORY USAGE ${key}` };
  return { type: 'key-size', database: String(database), key: isCut ? `${key}…` : key, keyType: type, bytes, remedy };
};
