import { setTimeout as delay } from 'node:timers/promises';
import { MachineUnreachable, StaleFencingToken, type PeerNode, type Peers, type PeersDriver, type PeerWait } from '@holdfast/domain';
import type { PeersScope, StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import { ApplicationFailure } from '@temporalio/common';
import { nodesInReach, memberOf, type ClusterAccess, type OpenCluster } from '../cluster/cluster-access.js';
import { serverAs } from '../cluster/engine-drivers.js';
import { ConditionNotMet, presentableNotice, Refused, toApplicationFailure } from '../calls/failures.js';
import { isLost } from '../failover/lost-node.js';
import { peersOf, type Membership } from './peers-access.js';
import { cancellationSignal, forAll } from '../calls/poll.js';

const GUARD_INTERVAL_MS = 15_000;
/** A wait that stands still for this long while a member is unreachable ends, since the replacement of that member needs the lock. */
const STANDSTILL_MS = 30 * 60_000;
const SHOW_INTERVAL_MS = 2_000;
/** The last attempt of a workflow's longest round of retries, after five minutes or more. */
const LAST_ATTEMPT = 20;

export interface OpenPeers {
  readonly open: OpenCluster;
  readonly driver: PeersDriver;
  readonly peers: Peers;
}

export interface ChangeScope extends Membership, PeersScope {
  /** The work is a replacement, so it does not make way for another. */
  readonly isReplacement?: boolean;
}

/** Stores what a step waits for, where the API reads it. */
export type ShowAwaited = (context: StepContext, text: string) => Promise<unknown>;

export const openPeers = async (clusters: ClusterAccess, context: StepContext, scope: Membership & PeersScope = {}): Promise<OpenPeers> => {
  const open = await clusters.open(context);
  const silentIds = async (): Promise<readonly string[]> => scope.leaveOut ?? [];
  return { open, driver: serverAs(open, 'peers'), peers: await peersOf({ ...open, silentIds }, await clusters.credentials(context), clusters.secrets, scope) };
};

export const findPeer = ({ peers }: OpenPeers, nodeId: string): PeerNode | undefined => peers.members.find(({ machine }) => machine.id === nodeId);

/** Throws MachineUnreachable. */
export const reachablePeer = (opened: OpenPeers, nodeId: string): PeerNode => {
  const node = findPeer(opened, nodeId);
  if (node === undefined) throw new MachineUnreachable(`The machine of ${memberOf(opened.open.cluster, nodeId).name} is unreachable.`);
  return node;
};

/**
 * Runs calls of the driver, which may take hours. They use the engine's protocol, which knows no fencing tokens, so every machine gets the token first.
 * They are aborted when this attempt is overtaken, or when a member goes or returns, so that the next attempt sees that.
 */
export const changePeers = async <R>(
  { clusters, show }: { readonly clusters: ClusterAccess; readonly show: ShowAwaited },
  context: StepContext,
  scope: ChangeScope,
  work: (opened: OpenPeers, wait: PeerWait) => Promise<R>,
): Promise<R> => {
  const opened = await openPeers(clusters, context, scope);
  if (opened.peers.members.length === 0) throw new MachineUnreachable(`No machine of ${opened.peers.clusterName} is reachable.`);
  await forAll(opened.peers.members, ({ machine }) => machine.assertFencingToken());
  const [{ heartbeat, info, log }, over] = [Context.current(), new AbortController()];
  let [awaited, shownAt] = ['', performance.now()];
  const onProgress = (text: string): void => {
    if (presentableNotice(text) !== awaited) standstill?.refresh();
    awaited = presentableNotice(text);
    if (performance.now() - shownAt < SHOW_INTERVAL_MS) return;
    shownAt = performance.now();
    heartbeat({ awaited });
    show(context, awaited).catch((error: unknown) => void log.warn('Progress was not stored.', { err: error }));
  };
  const giveUp = (): void => over.abort(new ConditionNotMet('not-settled', `${opened.peers.clusterName} did not settle in time: ${awaited}`, undefined, true));
  const limit = scope.limitMs === undefined ? undefined : setTimeout(giveUp, scope.limitMs);
  const awayIds = opened.peers.unreachable.map(({ name }) => memberOf(opened.open.cluster, name).id).filter((id) => scope.leaveOut?.includes(id) !== true);
  const standstill = awayIds.length === 0 || scope.isReplacement === true ? undefined : setTimeout(giveUp, STANDSTILL_MS);
  guard(clusters, context, { ...opened, awayIds }, over.signal).catch((reason: unknown) => over.abort(reason));
  try {
    return await work(opened, { signal: AbortSignal.any([cancellationSignal(), over.signal]), onProgress });
  } catch (error) {
    over.signal.throwIfAborted();
    if (error instanceof Error && error.name === 'MoveStalled') throw new ConditionNotMet('not-settled', error.message, undefined, true);
    const { type, message, details } = toApplicationFailure(error);
    // The cure for these is another operation, which needs the lock.
    const isBlocked = type === 'wrong-node-state' || (type === 'command-failed' && awayIds.length > 0);
    // A server's machine has already started it several times.
    const isFinal = type === 'server-did-not-start' || (isBlocked && info.attempt >= LAST_ATTEMPT);
    throw isFinal ? ApplicationFailure.nonRetryable(message, type, ...(details ?? [])) : error;
  } finally {
    clearTimeout(limit);
    clearTimeout(standstill);
    over.abort();
  }
};

/** Ends only by throwing. A check that fails for another reason decides nothing. */
const guard = async (
  clusters: ClusterAccess,
  context: StepContext,
  { open, peers, awayIds }: OpenPeers & { readonly awayIds: readonly string[] },
  signal: AbortSignal,
): Promise<never> => {
  for (;;) {
    await delay(GUARD_INTERVAL_MS, undefined, { signal });
    await clusters.ledger.held(context).catch((error: unknown) => {
      if (error instanceof Refused) throw error;
    });
    const [back] = await nodesInReach(open, awayIds);
    if (back !== undefined) throw new ConditionNotMet('cluster-in-motion', `${back.name} is reachable again, so the step continues with it.`, back.name, false);
    await forAll(peers.members, ({ machine }) =>
      machine.assertFencingToken().catch(async (error: unknown) => {
        if (error instanceof StaleFencingToken) throw error;
        if (error instanceof MachineUnreachable && (await isLost(open, machine.id))) throw new MachineUnreachable(error.message);
      }),
    );
  }
};
