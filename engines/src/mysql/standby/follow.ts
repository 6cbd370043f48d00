// Points a standby's node at its source, and discards its relay log only if the source can send all of that again.
import type { Following, StandbyDriver } from '@holdfast/domain';
import { waitFor } from '@holdfast/infra/waiting';
import { peerOf } from '../../kit/members.js';
import { ReplicaNotReady } from '../../kit/node-errors.js';
import { reserveReplica, toolPassword } from '../accounts.js';
import { renewArchiverLogin } from '../backups/archiver.js';
import type { Gap, Session } from '../dialect.js';
import { LAYOUT, replicaAccount, type Role, roleOf } from '../layout.js';
import { isPointedTo, linkOf, noteFollowing, pointTo, tryToFollow } from '../replica.js';
import type { Server } from '../server.js';
import { withSession } from '../session.js';
import { readState } from '../state.js';
import { type Applier, noteStandby, readApplier, requireApplier, SESSION_LIMITS, type Steering } from './applier.js';
import { delayFor, STOPPED_SECONDS } from './delay.js';
import { setReplay, tooLate } from './replay.js';

const CONNECT_MS = 20_000;
/** Access denied, a TLS error, and a failed authentication plugin. Waiting would only hold up the repair that brings the source's next password or CA. */
const REFUSALS = [1045, 2026, 2061];
/** The I/O thread tries once a second. */
const REFUSED_MS = 2_500;
const POLL_MS = 20;

type Outcome = Awaited<ReturnType<StandbyDriver['follow']>>;
type Job = Following & Steering;

const outcomeOf = ({ hasMore }: Gap): Outcome => (hasMore ? 'diverged' : 'lacks-log');

const onSource = <T>({ session, source, credentials }: Job, work: (theirs: Session) => Promise<T>): Promise<T> =>
  withSession(session.dialect, source, credentials.superuser, work);

const gapAt = (job: Job, position: string): Promise<Gap | undefined> => onSource(job, (theirs) => theirs.dialect.gapTo(theirs, position, job.source));

export const follow = async (server: Server, following: Following): Promise<Outcome> => {
  const { node, source, credentials } = following;
  const role = await roleOf(node);
  if (role?.role !== 'replica' || (await node.machine.fileExists(LAYOUT.unfinished))) return 'diverged';
  if (role.seed !== undefined) {
    const gap = await tryToFollow(server, node, source, credentials);
    return gap === undefined ? follow(server, following) : outcomeOf(gap);
  }
  await reserveReplica(server.dialect, source, node.name, credentials);
  await server.start(node, credentials);
  await renewArchiverLogin(server.dialect, node, credentials);
  return withSession(server.dialect, node, credentials.superuser, (session) => followIn({ ...following, server, session }, role), SESSION_LIMITS);
};

const followIn = async (job: Job, role: Role): Promise<Outcome> => {
  const { server, node, source, session } = job;
  const { stopAt } = { ...node.standby };
  const before = await readApplier(session);
  const isSameStop = stopAt !== undefined && role.standby?.stopAt === stopAt;
  if (isSameStop && before?.applying === true && before.hasStop) return 'follows';
  // A stop needs no source, and a node that has reached it needs no more log.
  if (node.standby !== undefined && role.standby !== undefined && before !== undefined) await putInForce(job, before, isSameStop);
  const isStopped = stopAt !== undefined && (await readApplier(session))?.delaySeconds === STOPPED_SECONDS;
  const calledAt = Date.now();
  const { position: goal } = await onSource(job, readState);
  const gap = (await connect(job)) ?? (await awaitStream(job, goal, stopAt !== undefined && !isStopped));
  if (gap !== undefined) {
    const now = await readApplier(session);
    const isWaiting = now?.isFromArchive === true && now.applying && !now.isIdle;
    return isStopped || (isWaiting && !gap.hasMore) ? 'follows' : outcomeOf(gap);
  }
  await noteFollowing(server, node, source, role);
  if (stopAt === undefined || isStopped) return 'follows';
  if ((await setReplay({ ...job, hasAll: calledAt >= Date.parse(stopAt) }, { stopAt })) === 'too-late') throw tooLate(node.name, stopAt);
  return 'follows';
};

/** For a node that was away when the delay or the stop was changed. */
const putInForce = async (job: Job, { delaySeconds, applyError }: Applier, isSameStop: boolean): Promise<void> => {
  const replay = { ...job.node.standby };
  if (applyError !== 0 || (replay.stopAt === undefined ? delaySeconds === delayFor(replay) : isSameStop && delaySeconds === STOPPED_SECONDS)) return;
  if ((await setReplay(job, replay)) === 'too-late') throw tooLate(job.node.name, replay.stopAt);
};

const connect = async (job: Job): Promise<Gap | undefined> => {
  const { server, node, source, session, credentials } = job;
  const [saved, state, now] = [(await roleOf(node))?.standby, await readState(session), await readApplier(session)];
  const gap = await gapAt(job, state.position);
  if (gap?.hasMore === true) return gap;
  if (now !== undefined && now.applyError !== 0) return { problem: `error ${now.applyError}`, hasMore: true };
  const link = linkOf(source, credentials);
  const isWorking = saved !== undefined && node.standby !== undefined && now?.applying === true && !now.isByFile;
  // What it has received lets it go on, even if the source no longer has the log after what it has applied.
  const streams = isWorking && isPointedTo(state, source) && now.receiving;
  if (streams && saved.link === link) return undefined;
  if (isWorking && session.dialect.software === 'mysql' && (await gapAt(job, [now.position, now.received].filter(Boolean).join(','))) === undefined) {
    const { host, port } = peerOf(source);
    await session.query('STOP REPLICA IO_THREAD');
    const login = [host, port, replicaAccount(node.name), toolPassword(credentials)];
    await session.query('CHANGE REPLICATION SOURCE TO SOURCE_HOST = ?, SOURCE_PORT = ?, SOURCE_USER = ?, SOURCE_PASSWORD = ?', login);
    await session.query('START REPLICA IO_THREAD');
    await noteStandby(job, { link });
    return undefined;
  }
  if (gap !== undefined) return streams ? undefined : gap;
  if (saved !== undefined) await session.query('STOP REPLICA');
  return pointTo(server, session, node, source, credentials);
};

/** The I/O thread reports that it waits for events before the source has checked its position, so it must also receive something. */
const awaitStream = async (job: Job, goal: string, needsAll: boolean): Promise<Gap | undefined> => {
  const { node, source, session, signal } = job;
  const { dialect } = session;
  let [last, movedAt] = [await requireApplier(session), performance.now()];
  const first = last;
  const failure = (): Error => new ReplicaNotReady(node.name, `it cannot connect to ${source.name}. ${last.applyError === 0 ? last.problem : ''}`.trim());
  const look = async (): Promise<{ gap?: Gap } | undefined> => {
    const now = await requireApplier(session);
    if (dialect.fatalReadErrors.includes(now.receiveError) || now.applyError !== 0) {
      return { gap: (await gapAt(job, now.position)) ?? { problem: `error ${now.receiveError || now.applyError}`, hasMore: true } };
    }
    const hasAll = dialect.hasReached([now.applied, now.received].filter(Boolean).join(','), goal);
    const hasMoved = now.received !== last.received || now.unappliedBytes > last.unappliedBytes;
    if (now.receiving && now.settled && (hasAll || (!needsAll && now.received !== first.received))) return {};
    [last, movedAt] = [now, hasMoved ? performance.now() : movedAt];
    const idleMs = performance.now() - movedAt;
    if (idleMs > REFUSED_MS && REFUSALS.includes(now.receiveError)) {
      throw new ReplicaNotReady(node.name, `${source.name} refuses its login, or shows a certificate that it does not trust. ${now.problem}`);
    }
    if (idleMs > CONNECT_MS) throw failure();
    return undefined;
  };
  return (await waitFor(look, { timeoutMs: Infinity, intervalMs: POLL_MS, signal, onTimeout: failure })).gap;
};
