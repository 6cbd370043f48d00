import { peersModeOf, type PeerAddress, type PeerHealth } from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { Context } from '@temporalio/activity';
import { isGone, nodesInReach, type OpenCluster } from '../cluster/cluster-access.js';
import { ConditionNotMet } from '../calls/failures.js';
import { isLost } from '../failover/lost-node.js';
import { recordedPeer } from './peers-access.js';
import { findPeer, type OpenPeers } from './peers-work.js';
import { forAll, untilContent } from '../calls/poll.js';

/** The engines take up to half a minute to notice that a member has come or gone. */
const NOTICED = { timeoutMs: 45_000, intervalMs: 500 };
/** A probe has a short timeout, which a busy server may miss. */
const LOOKS_MAX = 4;
/** A copy of data that was just created may be missing for a moment. */
const OBJECTIONS_MAX = 4;
const REBOOT_MS = 5 * 60_000;
const OBJECTION_PAUSE_MS = 2_000;

export const lookAtPeer = async ({ driver, peers }: OpenPeers, node: PeerAddress): Promise<PeerHealth> => {
  const probe = driver.probe(node, peers.credentials.superuser);
  try {
    for (let look = 1; ; look += 1) {
      const health = await probe.look();
      if (health.reachable || health.because !== undefined || look === LOOKS_MAX) return health;
    }
  } finally {
    probe.close();
  }
};

/** Ignores the state of the data: the engine judges that for each change, and a change may be the cure. */
export const expectAllServe = async (opened: OpenPeers): Promise<void> => {
  const { members, unreachable } = opened.peers;
  const failed = (sentence: string, name: string): ConditionNotMet => new ConditionNotMet('verification-failed', sentence, name, true);
  const [silent] = unreachable;
  if (silent !== undefined) throw failed(`The machine of ${silent.name} is unreachable. Bring it back, or replace the node.`, silent.name);
  await forAll(members, (node) =>
    untilContent(async () => {
      const [{ name }, health] = [node, await lookAtPeer(opened, node)];
      if (!health.reachable) return failed(health.problem, name);
      if (!health.isServing) return failed(`${name} does not serve (${health.detail}).`, name);
      return health.membersUp < members.length ? failed(`${name} sees ${health.membersUp} of ${members.length} members (${health.detail}).`, name) : undefined;
    }, NOTICED),
  );
};

/** Reports whether the node serves and the others need it now. */
export const isIndispensable = async (opened: OpenPeers, nodeId: string): Promise<boolean> => {
  const node = findPeer(opened, nodeId);
  if (node === undefined || opened.open.cluster.nodes.length === 1 || !(await lookAtPeer(opened, node)).reachable) return false;
  return (await opened.driver.whyUnsafeToStop(node, opened.peers)) !== undefined;
};

/** Giving a node up undoes hours of work, so this outlasts a reboot. False while no other machine answers, since the worker may be cut off. */
export const staysLost = async (open: OpenCluster, nodeId: string): Promise<boolean> => {
  const deadline = performance.now() + REBOOT_MS;
  while (await isLost(open, nodeId)) {
    if (await isGone(open.provider, nodeId)) return true;
    if (performance.now() >= deadline)
      return (
        (
          await nodesInReach(
            open,
            open.cluster.nodes.map(({ id }) => id),
          )
        ).length > 0
      );
  }
  return false;
};

/** Throws if the engine keeps objecting. */
export const expectNoObjection = async (code: string, node: string | undefined, ask: () => Promise<string | undefined>): Promise<void> => {
  for (let asked = 1; ; asked += 1) {
    const objection = await ask();
    if (objection === undefined) return;
    if (asked === OBJECTIONS_MAX) throw new ConditionNotMet(code, objection, node, true);
    await Context.current().sleep(OBJECTION_PAUSE_MS);
  }
};

/** Holdfast cannot tell a dead machine from a broken network, so the other members must have lost it too. @param others the cluster without the node */
export const expectLostToAll = async (others: OpenPeers, lostId: string, allowsLoss: boolean): Promise<void> => {
  const { open, peers } = others;
  const { name } = recordedPeer(open, lostId);
  const refusal = (code: string, sentence: string): ConditionNotMet => new ConditionNotMet(code, sentence, name, true);
  if ((await nodesInReach(open, [lostId])).length > 0) {
    const advice = `If its server is down, run ./holdfast clusters repair ${peers.clusterName}. If its data is damaged, power the machine off first.`;
    throw refusal('machine-answers', `The machine of ${name} is reachable, so the node is not lost. ${advice}`);
  }
  const rules = peersModeOf(specOf(open.cluster.engine), peers.mode);
  const staying = [...peers.members, ...peers.unreachable];
  await untilContent(async () => {
    const up = (await forAll(staying, (node) => lookAtPeer(others, node))).filter((health) => health.reachable);
    const serving = up.filter(({ isServing }) => isServing);
    if (serving.length === 0) return refusal('quorum-lost', `No other member serves without ${name}. Bring a majority back, or restore a backup.`);
    if (serving.some(({ membersUp }) => membersUp > up.length))
      return refusal('member-still-in-group', `The other members still see ${name}: it may be running. Check the network between Holdfast and its machine.`);
    // Without copies, the removal of a lost node gives up its data, and the plan says so.
    const lacking =
      rules?.keepsCopies === true && !allowsLoss ? serving.find(({ data, hasAllData }) => data === 'unavailable' && hasAllData !== true) : undefined;
    const advice =
      'Bring the node back, or add --allow-data-loss to rebuild the data that has another copy. ' +
      'That option deletes nothing: you may also have to delete what has lost its only copy.';
    return lacking && refusal('data-at-risk', `Without ${name}, some data cannot be read or written (${lacking.detail}). ${advice}`);
  }, NOTICED);
  if (allowsLoss) await expectNoObjection('unsafe-to-remove', name, async () => others.driver.whyUnableToForget?.(recordedPeer(open, lostId), peers));
};
