import type { EngineCredentials, EngineNode } from '@holdfast/domain';
import { CERTIFICATE_FILES } from '../kit/connection-checks.js';
import { ReplicaNotReady, WrongNodeState } from '../kit/node-errors.js';
import { allEnded, waitFor } from '@holdfast/infra/waiting';
import { awaitSlots, synchronizesSlots } from './change-capture/awaited-replicas.js';
import { primaryConninfoOf, renderUpstreamConfig, type UpstreamSettings } from './configuration.js';
import { ensureOverlay } from './extensions/overlay.js';
import { withKeptSession } from './kept-session.js';
import { LAYOUT, pathOn, slotNameOf } from './layout.js';
import { completeLocale, localeOptions } from './locale.js';
import { compareLsn } from './log-position.js';
import { alignPassfile } from './passfile.js';
import { isInRecovery, TOOL_TIMEOUT_MS, type Server } from './server.js';
import { raiseToUpstream } from './settings-limits.js';
import { prepareForUsers, reloadConfiguration, waitUntilInForce } from './settings.js';
import { isConnectionProblem, oneRow, type Session } from './sql.js';
import { reserveIn } from './streaming.js';
import { scramVerifier } from './users.js';

const INITDB_TIMEOUT_MS = 5 * 60_000;

/** Makes a node the first of a cluster: data directory, configuration, server, roles and the application's database. */
export const startAsPrimary = async (server: Server, node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const postgres = await server.program(node, 'postgres');
  await allEnded([initialise(server, node, credentials), ensureOverlay(node, postgres)]);
  await server.writeConfiguration(node, credentials);
  await server.start(node, credentials);
  await withKeptSession(node, credentials.superuser, async (session) => {
    if (await isInRecovery(session)) throw new WrongNodeState(node.name, 'it is a replica; it becomes a primary only by promotion.');
  });
  await prepareForUsers(server, node, credentials);
};

/** An existing data directory is complete: it is built under a temporary name, and leftovers of an interrupted attempt are removed. */
const initialise = async (server: Server, node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const { machine } = node;
  if (await machine.fileExists(LAYOUT.data)) return;
  await machine.removePath(LAYOUT.unfinished);
  await createDataDirectory(server, node, credentials, LAYOUT.unfinished);
  await renameDirectory(node, LAYOUT.unfinished, LAYOUT.data);
};

export const createDataDirectory = async (server: Server, node: EngineNode, credentials: EngineCredentials, path: string): Promise<void> => {
  const { machine } = node;
  // initdb takes a verifier in place of a password, so not even this short-lived file holds the password.
  await machine.writeFile(LAYOUT.initialPassword, `${scramVerifier(credentials.superuser.password)}\n`, { mode: 0o600 });
  try {
    await machine.run({
      argv: [
        await server.program(node, 'initdb'),
        ...['-D', pathOn(node, path)],
        ...['--username', credentials.superuser.user],
        `--pwfile=${pathOn(node, LAYOUT.initialPassword)}`,
        ...['--auth', 'scram-sha-256', '--data-checksums', '--no-instructions'],
        ...(await localeOptions(node)),
      ],
      timeoutMs: INITDB_TIMEOUT_MS,
    });
  } finally {
    await machine.removePath(LAYOUT.initialPassword);
  }
  await completeLocale(node, await server.program(node, 'postgres'), path);
};

/** Renames atomically, so that a directory under its final name is always complete. */
export const renameDirectory = async (node: EngineNode, from: string, to: string): Promise<void> => {
  await node.machine.run({ argv: ['mv', '-T', pathOn(node, from), pathOn(node, to)], timeoutMs: TOOL_TIMEOUT_MS });
};

/** A replica without any progress for this long is considered stalled. */
const STALL_TIMEOUT_MS = 60_000;

export const upstreamSettings = (node: EngineNode, upstream: EngineNode, credentials: EngineCredentials): UpstreamSettings => ({
  host: upstream.machine.addresses.peers,
  port: upstream.port,
  user: credentials.replication.user,
  passfilePath: pathOn(node, LAYOUT.passfile),
  ...(upstream.authority === undefined ? {} : { authorityPath: pathOn(node, CERTIFICATE_FILES.authority) }),
  nodeName: node.name,
  slotName: slotNameOf(node.name),
  synchronizesSlots: synchronizesSlots(node),
  replay: node.standby,
});

/**
 * Makes a node that has data follow `upstream`, by starting it or by a reload. Returns when the setting is in effect. The replica may be
 * promoted later, so this also prepares the upstream's WAL for that: see `endFirstLogFile`.
 * A provisional call leaves that out, since the replica would have to receive the rest of the segment before it confirms a commit.
 */
export const followUpstream = async (
  server: Server,
  node: EngineNode,
  upstream: EngineNode,
  credentials: EngineCredentials,
  { isProvisional } = { isProvisional: false },
): Promise<void> => {
  await alignPassfile(node, upstream, credentials);
  const settings = upstreamSettings(node, upstream, credentials);
  const prepared = withKeptSession(upstream, credentials.superuser, async (session) => {
    if (!isProvisional) await endFirstLogFile(session);
    // Also renews a slot that was reserved on a replica: it begins at its last restartpoint, and after many writes the next one invalidates it.
    await reserveIn(upstream, session, node.name);
  });
  const writeUpstream = (): Promise<void> => node.machine.writeFile(LAYOUT.upstreamConfig, renderUpstreamConfig(settings), { mode: 0o600 });
  const markAsStandby = (): Promise<void> => node.machine.writeFile(`${LAYOUT.data}/standby.signal`, '', { mode: 0o600 });
  const follow = async (running: boolean): Promise<void> => {
    if (!running) {
      await prepared;
      await Promise.all([writeUpstream(), markAsStandby()]);
      await server.writeConfiguration(node, credentials, upstream);
      await server.start(node, credentials);
    }
    await withKeptSession(node, credentials.superuser, async (session) => {
      if (!(await isInRecovery(session))) throw new WrongNodeState(node.name, 'it is a running primary and cannot replicate from another node.');
      await prepared;
      if (running) await writeUpstream();
      await awaitSlots(session, []);
      if (running) await reloadConfiguration(session).then(markAsStandby);
      await waitUntilInForce(node, session, 'primary_conninfo', primaryConninfoOf(settings));
    });
  };
  // Side by side: after a failover, commits wait for the reload.
  await Promise.all([prepared, server.isRunning(node).then(follow)]);
  if (!isProvisional) await raiseToUpstream(server, node, upstream, credentials);
};

/**
 * Switches to a new WAL segment if a promoted primary is still writing the first segment of its timeline. With `archive_mode`, a promotion
 * renames the old timeline's last segment to `….partial`. If that were also its first segment, a replica that has been down since before
 * that timeline began would find a gap in the WAL and could not catch up.
 */
const endFirstLogFile = async (session: Session): Promise<void> => {
  if (await isInRecovery(session)) return;
  await session.query(
    `select pg_switch_wal() from (select pg_walfile_name(pg_current_wal_lsn()) as current) as log
     where current > '00000002' and not exists (select from pg_ls_waldir() where name ~ '^[0-9A-F]{24}$' and left(name, 8) = left(current, 8) and name < current)`,
  );
};

interface ReplicaProgress {
  readonly streaming: boolean;
  readonly replayed: string | null;
}

const progressOf = (session: Session): Promise<ReplicaProgress & Record<string, unknown>> =>
  oneRow(
    session,
    `select pg_last_wal_replay_lsn()::text as replayed,
            exists (select from pg_stat_wal_receiver where status = 'streaming') as streaming`,
  );

/** Returns the upstream's current WAL position on disk, whatever its role. */
const positionOf = async (session: Session): Promise<string> =>
  (
    await oneRow<{ position: string }>(
      session,
      `select (case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_flush_lsn() end)::text as position`,
    )
  ).position;

/**
 * Waits until the replica streams from this upstream and has replayed what the upstream had at the time of the call.
 * Fails only after a minute without progress, or when the signal is aborted.
 */
export const waitUntilCaughtUp = async (
  server: Server,
  node: EngineNode,
  upstream: EngineNode,
  credentials: EngineCredentials,
  signal: AbortSignal,
): Promise<void> => {
  const target = await withKeptSession(upstream, credentials.superuser, positionOf);
  let best = '';
  let progressAt = performance.now();
  const stalled = async (): Promise<Error> =>
    new ReplicaNotReady(node.name, `it is not catching up with ${upstream.name}: at ${best || 'nothing'} of ${target}.`, await server.logTail(node));
  const look = async (session: Session, upstreamSession: Session): Promise<true | undefined> => {
    const { streaming, replayed } = await progressOf(session);
    if (replayed !== null && replayed !== best) [best, progressAt] = [replayed, performance.now()];
    const there = streaming && replayed !== null && compareLsn(replayed, target) >= 0;
    if (there && (await streamsFrom(upstreamSession, node.name))) return true;
    if (performance.now() - progressAt > STALL_TIMEOUT_MS) throw await stalled();
    return undefined;
  };
  const limits = { timeoutMs: Infinity, signal, onTimeout: stalled };
  await waitFor(
    async () => {
      try {
        return await withKeptSession(upstream, credentials.superuser, (upstreamSession) =>
          withKeptSession(node, credentials.superuser, (session) => waitFor(() => look(session, upstreamSession), limits)),
        );
      } catch (error) {
        // Either server may restart meanwhile; what counts is progress.
        if (!isConnectionProblem(error) || performance.now() - progressAt > STALL_TIMEOUT_MS) throw error;
        return undefined;
      }
    },
    { ...limits, intervalMs: 100 },
  );
};

const streamsFrom = async (session: Session, name: string): Promise<boolean> => {
  const rows = await session.query(`select 1 as found from pg_stat_replication where application_name = $1 and state = 'streaming'`, [name]);
  return rows.length > 0;
};
