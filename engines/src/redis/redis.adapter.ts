import type {
  Configured, CopyProgress, EngineCredentials, EngineNode, LogPosition, NodeSettings,
  Rejoined, Reopened, ReopenOptions, ReplicatedEngine, RowComparison, ServerAddress, ServerIdentity, StandbyDriver,
} from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { WrongNodeState } from '../kit/node-errors.js';
import { DEFAULT_USER_PARAMETER, setDefaultUser } from './application-user.js';
import { RedisBackups } from './backups.js';
import { dialectOf } from './dialect.js';
import { haveSameLibraries } from './functions.js';
import { health, parseInfo, probe } from './info.js';
import { FLAVOURS, LAYOUT, type RedisFlavour } from './layout.js';
import { RedisMigrator } from './migration/migrator.js';
import { catchUpFrom, endCatchUp } from './catch-up.js';
import { findRival, hasMore } from './most-advanced.js';
import { checkRestorePayloads } from './restore-checks.js';
import { fence, prepareSwitchover, promote, setSyncPolicy, startAsPrimary, unfence, waitForPosition } from './primary.js';
import { cloneFrom, condemnData, findDivergence, followUpstream, rejoinAsReplica, requireRoomForCopy, waitUntilCaughtUp, type Copy } from './replica.js';
import { Server } from './server.js';
import { withSession, type Session } from './session.js';
import { certify, setParameters } from './settings.js';
import { follow, redisStandby, rejoinAsStandby } from './standby.js';
import { reopenPrimary } from './unclean-stop.js';
import { ensureOwnUsers, PASSWORDS, releaseReplica, reserveReplica } from './users.js';

/** Users and parameters are not replicated: each node has its own. No parameter that users may set needs a restart. */
export const configure = async (node: EngineNode, { parameters = {}, resetPasswords = [] }: NodeSettings, credentials: EngineCredentials): Promise<Configured> => {
  const { [DEFAULT_USER_PARAMETER]: defaultUser, ...ofServer } = parameters;
  await setParameters(node, ofServer, credentials);
  await checkRestorePayloads(node, credentials);
  if (defaultUser !== undefined) await setDefaultUser(node, defaultUser, credentials);
  return { restartNeeded: [], changedPasswords: await ensureOwnUsers(node, resetPasswords, credentials) };
};

type OnProgress = (progress: CopyProgress) => void;

/**
 * Valkey, KeyDB, and Redis 7 and newer with asynchronous replication, on any machine. It uses files on the machine and the servers'
 * own protocol as the superuser, and keeps no state of its own. See the functions it calls for what each does and throws.
 */
export class RedisEngine implements ReplicatedEngine {
  readonly passwords = PASSWORDS;
  readonly backups: RedisBackups;
  readonly migrator: RedisMigrator;
  readonly standby: StandbyDriver;
  readonly reserveReplica = reserveReplica;
  readonly releaseReplica = releaseReplica;
  readonly setSyncPolicy = setSyncPolicy;
  readonly health = health;
  readonly probe = probe;
  readonly configure = configure;
  readonly prepareSwitchover = prepareSwitchover;
  readonly waitForPosition = waitForPosition;
  readonly hasMore = hasMore;
  readonly catchUpFrom: ReplicatedEngine['catchUpFrom'] = (...given) => catchUpFrom(this.server, ...given);
  readonly endCatchUp = endCatchUp;
  readonly findRival = findRival;
  readonly findDivergence = findDivergence;
  readonly requireRoomForCopy = requireRoomForCopy;
  readonly condemnData = condemnData;
  readonly promote = promote;
  private readonly server: Server;

  constructor(flavour: RedisFlavour) {
    this.server = new Server(FLAVOURS[flavour]);
    this.backups = new RedisBackups(this.server, FLAVOURS[flavour], false);
    this.migrator = new RedisMigrator(this.server);
    this.standby = redisStandby(this.server);
  }

  async install(node: EngineNode): Promise<void> {
    await this.server.install(node);
  }

  certify(node: EngineNode, identity: ServerIdentity, credentials?: EngineCredentials): Promise<boolean> {
    return certify(this.server, node, identity, credentials);
  }

  startAsPrimary(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    return startAsPrimary(this.server, node, credentials);
  }

  cloneFrom(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal, onProgress?: OnProgress): Promise<void> {
    return cloneFrom({ server: this.server, node, upstream, credentials, signal, onProgress });
  }

  async followUpstream(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): Promise<void> {
    if (node.standby === undefined) return followUpstream(this.server, node, upstream, credentials);
    const outcome = await follow({ server: this.server, node, upstream, credentials, signal: new AbortController().signal });
    if (outcome === 'diverged') throw new WrongNodeState(node.name, `it may have writes that ${upstream.name} lacks, and must rejoin. Repair its cluster.`);
  }

  waitUntilCaughtUp(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<void> {
    return waitUntilCaughtUp({ server: this.server, node, upstream, credentials, signal });
  }

  fence(node: EngineNode, credentials: EngineCredentials, timeoutMs: number, members?: readonly ServerAddress[]): Promise<LogPosition> {
    return fence(this.server, node, credentials, timeoutMs, members);
  }

  unfence(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    return unfence(this.server, node, credentials);
  }

  stop(node: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void> {
    return this.server.stopCleanly(node, credentials, timeoutMs);
  }

  halt(node: EngineNode): Promise<void> {
    return this.server.stopInAnyCase(node);
  }

  start(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    return this.server.start(node, credentials);
  }

  reopenPrimary(node: EngineNode, replicas: readonly EngineNode[], credentials: EngineCredentials, options: ReopenOptions): Promise<Reopened> {
    return reopenPrimary(this.server, node, replicas, credentials, options);
  }

  compareRows(node: EngineNode, primary: EngineNode, credentials: EngineCredentials, signal: AbortSignal): Promise<RowComparison> {
    return compareRows({ server: this.server, node, upstream: primary, credentials, signal });
  }

  async hasCompleteData({ machine }: EngineNode): Promise<boolean> {
    return (await machine.fileExists(LAYOUT.data)) && !(await machine.fileExists(LAYOUT.unfinished));
  }

  rejoinAsReplica(node: EngineNode, upstream: EngineNode, credentials: EngineCredentials, signal: AbortSignal, onProgress?: OnProgress): Promise<Rejoined> {
    const rejoin = node.standby === undefined ? rejoinAsReplica : rejoinAsStandby;
    return rejoin({ server: this.server, node, upstream, credentials, signal, onProgress });
  }
}

const ROUNDS = 3;
const SKIPPED = 'skipped';
const SCAN = readScript(import.meta.url, 'scripts/scan-keys.lua');
const HASH_KEY = readScript(import.meta.url, 'scripts/hash-key.lua');

interface Pair {
  readonly copy: Copy;
  readonly primary: Session;
  readonly replica: Session;
}

/**
 * Compares the functions, and the value and expiry of every key that either server has, up to the first difference in each database.
 * Keys are not named: they may be secrets.
 */
export const compareRows = (copy: Copy, mode?: 'sharded'): Promise<RowComparison> =>
  withSession(copy.upstream, copy.credentials.superuser, (primary) =>
    withSession(copy.node, copy.credentials.superuser, async (replica) => {
      // Otherwise the replica of a shard redirects every read.
      if (mode === 'sharded') await replica.ask('READONLY');
      const found = { different: [] as string[], skipped: [] as string[] };
      if (dialectOf(copy.node).hasFunctions && (await librariesDiffer({ copy, primary, replica }))) found.different.push('functions');
      const keyspaces = await Promise.all([primary, replica].map((session) => session.text('INFO', 'keyspace')));
      for (const database of parseInfo(keyspaces.join('\n')).keys()) {
        await Promise.all([primary, replica].map((session) => session.ask('SELECT', database.replace('db', ''))));
        const skipped = await compareDatabase({ copy, primary, replica });
        if (skipped === 'different') found.different.push(database);
        else if (skipped > 0) found.skipped.push(`${skipped} keys of ${database} (being changed, about to expire, or too large)`);
      }
      return found;
    }),
  );

/** A library that is being loaded reaches the replica a moment later. */
const librariesDiffer = async ({ copy, primary, replica }: Pair): Promise<boolean> => {
  for (let round = 0; round < ROUNDS; round += 1) {
    if (await haveSameLibraries(primary, replica)) return false;
    await waitUntilCaughtUp(copy);
  }
  return true;
};

/** Returns how many keys could not be compared, unless one differs. */
const compareDatabase = async (pair: Pair): Promise<number | 'different'> => {
  const { copy, primary, replica } = pair;
  let skipped = 0;
  for (const scanned of [primary, replica]) {
    const isSettled = async (key: Buffer): Promise<boolean> => {
      if (scanned === replica) return (await primary.ask('EXISTS', key)) === 1;
      const [original, copied] = await Promise.all([hashOf(copy, primary, key), hashOf(copy, replica, key)]);
      return original === copied && original !== SKIPPED;
    };
    let cursor = '0';
    do {
      copy.signal.throwIfAborted();
      const [next, names] = (await scanned.ask(dialectOf(copy.node).readingEval, SCAN, '0', cursor)) as [string, string[]];
      const keys = names.map((name) => Buffer.from(name, 'hex'));
      const settled = await Promise.all(keys.map(isSettled));
      for (const key of keys.filter((_, index) => settled[index] !== true)) {
        const verdict = await compareKey(pair, key);
        if (verdict === 'different') return verdict;
        if (verdict === SKIPPED) skipped += 1;
      }
      cursor = next;
    } while (cursor !== '0');
  }
  return skipped;
};

/** A difference counts only if WATCH shows that the key did not change on the primary while the replica caught up and was read. */
const compareKey = async ({ copy, primary, replica }: Pair, key: Buffer): Promise<'same' | 'different' | typeof SKIPPED> => {
  for (let round = 0; round < ROUNDS; round += 1) {
    await primary.ask('WATCH', key);
    const original = await hashOf(copy, primary, key);
    if (original !== SKIPPED) await waitUntilCaughtUp(copy);
    const copied = await hashOf(copy, replica, key);
    await primary.ask('MULTI');
    const wasTouched = (await primary.ask('EXEC')) === null;
    if (original === SKIPPED || copied === SKIPPED) return SKIPPED;
    if (original === copied) return 'same';
    if (wasTouched) return SKIPPED;
  }
  return 'different';
};

const hashOf = ({ node }: Copy, session: Session, key: Buffer): Promise<unknown> =>
  session.ask(dialectOf(node).readingEval, HASH_KEY, '1', key, String(dialectOf(node).hasExactExpiry), SKIPPED);
