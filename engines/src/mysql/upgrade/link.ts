// The servers' own replication between the two primaries, which share one history of GTIDs.
import { type EngineNode, MigrationRefused, type ReplicationReading, type UpgradeCall, type UpgradeJob, type UpgradeSide } from '@holdfast/domain';
import { waitFor, type WaitOptions } from '@holdfast/infra/waiting';
import { CERTIFICATE_FILES } from '../../kit/connection-checks.js';
import { opposite } from '../../kit/upgrade-sides.js';
import { toolPassword } from '../accounts.js';
import type { Dialect } from '../dialect.js';
import { pathOn } from '../layout.js';
import { isPointedTo, isVisible } from '../replica.js';
import { LOG_DAYS } from '../server.js';
import { type Session, withSession } from '../session.js';
import { readState, type ReplicationState } from '../state.js';

const QUERY_MS = 60_000;
const UNCONNECTED_MS = 60_000;

/** The standby's account on the other primary. It is no replica's, so that primary's health does not list it. */
export const accountOf = ({ id }: UpgradeCall): string => `holdfast_upgrade_${id}`;

export const onServer = <T>(dialect: Dialect, { credentials }: UpgradeCall, node: EngineNode, work: (session: Session) => Promise<T>): Promise<T> =>
  withSession(dialect, node, credentials.superuser, work, { timeoutMs: QUERY_MS, connectTimeoutMs: 5_000 });

export const onPrimaries = <T>(dialect: Dialect, job: UpgradeJob, writer: UpgradeSide, work: (writing: Session, standby: Session) => Promise<T>): Promise<T> =>
  onServer(dialect, job, job[writer].primary, (writing) => onServer(dialect, job, job[opposite(writer)].primary, (standby) => work(writing, standby)));

/** Makes the primary of `side`, which must be a standby, replicate from the other one. */
export const follow = async (session: Session, job: UpgradeJob, side: UpgradeSide): Promise<void> => {
  const upstream = job[opposite(side)].primary;
  const { changeUpstream, checkUpstream, plainUpstream = '' } = session.dialect;
  if (!isPointedTo(await readState(session), upstream)) {
    await session.dialect.standWhereItWrote(session);
    const login = [upstream.machine.addresses.peers, upstream.port, accountOf(job), toolPassword(job.credentials)];
    if (upstream.authority === undefined) await session.query(changeUpstream + plainUpstream, login);
    else await session.query(changeUpstream + checkUpstream, [...login, pathOn(job[side].primary, CERTIFICATE_FILES.authority)]);
  }
  await session.query('START REPLICA');
};

/**
 * Lets the standby apply one client's transactions in parallel. One by one, it is no faster than that client, and never catches up.
 * Only MySQL 8.0 has the choice; later versions always do this.
 */
export const logWriteSets = async (session: Session): Promise<void> => {
  const name = 'binlog_transaction_dependency_tracking';
  if ((await session.query(`SHOW GLOBAL VARIABLES LIKE '${name}'`)).length > 0) await session.query(`SET GLOBAL ${name} = 'WRITESET'`);
};

export const stopFollowing = async (session: Session): Promise<void> => {
  if ((await readState(session)).upstream === undefined) return;
  await session.query('STOP REPLICA');
  await session.query('RESET REPLICA ALL');
};

/** What waiting does not cure. It names only an error's number, because the server's message may quote rows. */
const whyBroken = ({ dialect, nodeName }: Session, { readOnly, upstream }: ReplicationState): string | undefined => {
  if (!readOnly) return `${nodeName} accepts writes, so the two sides may differ.`;
  if (upstream === undefined) return `${nodeName} does not replicate from the other side.`;
  if (upstream.applyError !== 0) return `${nodeName} cannot apply a change (error ${upstream.applyError}), so it cannot take over. Its log names the change.`;
  if (!dialect.fatalReadErrors.includes(upstream.receiveError)) return undefined;
  return `${nodeName} cannot take over: the other side's binary log does not continue from its position (error ${upstream.receiveError}).`;
};

const whyStopped = ({ nodeName }: Session, { upstream }: ReplicationState): string | undefined =>
  upstream === undefined || (upstream.applying && upstream.receiving)
    ? undefined
    : `${nodeName} is not replicating (error ${upstream.receiveError}). Check that it can reach ${upstream.host}:${upstream.port}.`;

export type Patience = Omit<WaitOptions, 'onTimeout'> & { readonly onLook?: () => void };

/** Waits until the standby's readers see all that the writer has now. With `isLast`, the link may have ended already. */
export const waitUntilLevel = async (writing: Session, standby: Session, patience: Patience, { isLast = false } = {}): Promise<void> => {
  const { position: goal } = await readState(writing);
  let [stopped, connectedAt] = [undefined as string | undefined, performance.now()];
  const look = async (): Promise<true | undefined> => {
    const state = await readState(standby);
    const broken = whyBroken(standby, state);
    stopped = broken ?? whyStopped(standby, state);
    const mayEnd = isLast || stopped === undefined;
    if (mayEnd && standby.dialect.hasReached(state.applied, goal) && (await isVisible(standby, goal))) return true;
    if (broken !== undefined) throw new MigrationRefused(broken);
    if (stopped === undefined) connectedAt = performance.now();
    else if (performance.now() - connectedAt > UNCONNECTED_MS) throw new Error(stopped);
    patience.onLook?.();
    return undefined;
  };
  const late = `${standby.nodeName} has not caught up with ${writing.nodeName} in ${patience.timeoutMs} ms.`;
  await waitFor(look, {
    ...patience,
    onTimeout: () => new MigrationRefused(`${late} ${stopped ?? 'Check its replicas, or try again when clients write less.'}`),
  });
};

export const readLink = async (writing: Session, standby: Session): Promise<ReplicationReading> => {
  const [{ position }, state] = [await readState(writing), await readState(standby)];
  const [status] = await standby.query('SHOW REPLICA STATUS');
  const isConnecting =
    state.upstream?.receiveError === 0 && /^(Connecting|Preparing)$/.test(status?.['Replica_IO_Running'] ?? status?.['Slave_IO_Running'] ?? '');
  const problem = whyBroken(standby, state) ?? (isConnecting ? undefined : whyStopped(standby, state));
  const seconds = status?.['Seconds_Behind_Source'] ?? status?.['Seconds_Behind_Master'];
  const behind = seconds == null ? {} : { lagBytes: state.upstream?.unappliedBytes ?? 0, lagMs: 1000 * Number(seconds) };
  const lag = standby.dialect.hasReached(state.applied, position) ? { lagBytes: 0, lagMs: 0 } : behind;
  const retention = `${writing.nodeName} keeps its binary log for ${LOG_DAYS} days by default, and for less if its disk fills up.`;
  return { ...(problem === undefined ? lag : { problem }), retention, messages: [] };
};
