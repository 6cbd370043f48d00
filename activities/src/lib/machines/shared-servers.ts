// Rebooting a server that also carries a member of the control plane.
import { findNode, nextLeader, REBOOTING, whyNotSpared, type ControlPlaneMember, type ControlPlaneMembers, type ExistingCluster } from '@holdfast/domain';
import type { RoutingChange, StepContext } from '@holdfast/workflows/contracts';
import pLimit from 'p-limit';
import { ConditionNotMet } from '../calls/failures.js';
import { cancellationSignal, readUntil } from '../calls/poll.js';
import type { ClusterLedger } from '../cluster/cluster-ledger.js';

/** For the member that was rebooted before, or has just stopped leading. */
const RETURN = { timeoutMs: 180_000, intervalMs: 1_000 };

type Name = 'prepareRestart' | 'routeEndpoint' | 'stopNode' | 'takeOutNode' | 'rebootNode' | 'restartUpdated';
type Activity = (context: StepContext, subject: string | RoutingChange | undefined, ...rest: unknown[]) => Promise<unknown>;

/** Makes the activities that lead to a reboot move Holdfast off that server first, and refuse to take a second member. */
export const sparingMembers = <A extends Record<Name, unknown>>(
  controlPlane: ControlPlaneMembers | undefined,
  ledger: Pick<ClusterLedger, 'held'>,
  activities: A,
): A => {
  if (controlPlane === undefined) return activities;
  // Several clusters may share the members. All their steps run in this process, beside the leader.
  const inTurn = pLimit(1);

  const sparing =
    (name: Name, mayReboot: (cluster: ExistingCluster, machineId: string, how: unknown) => boolean, reboots: 'now' | 'later'): Activity =>
    async (context, subject, ...rest) => {
      const work = (): Promise<unknown> => (activities[name] as Activity)(context, subject, ...rest);
      const machineId = typeof subject === 'string' ? subject : subject?.without?.[0];
      if (machineId === undefined || !mayReboot(await ledger.held(context), machineId, rest[0])) return work();
      const member = (await controlPlane.look()).find(({ machine }) => machine?.id === machineId);
      if (!member) return work();
      const vacated = (): Promise<void> => vacate(controlPlane, member);
      return reboots === 'now' ? inTurn(() => vacated().then(work)) : inTurn(vacated).then(work);
    };

  return {
    ...activities,
    // Already before clients have to wait or the node stops, so that neither lasts longer, or is in vain.
    prepareRestart: sparing('prepareRestart', isRebooting, 'later'),
    routeEndpoint: sparing('routeEndpoint', (cluster) => isRebooting(cluster) && cluster.nodes.length === 1, 'later'),
    stopNode: sparing('stopNode', (cluster, _, how) => isRebooting(cluster) && how === 'writes-wait', 'later'),
    takeOutNode: sparing('takeOutNode', isRebooting, 'later'),
    rebootNode: sparing('rebootNode', () => true, 'now'),
    restartUpdated: sparing('restartUpdated', (cluster, machineId) => findNode(cluster, machineId) === undefined, 'now'),
  };
};

const isRebooting = ({ busyWith }: ExistingCluster): boolean => REBOOTING.includes(busyWith?.kind ?? '');

const vacate = async (controlPlane: ControlPlaneMembers, member: ControlPlaneMember): Promise<void> => {
  const isSpared = (seen: readonly ControlPlaneMember[]): boolean => whyNotSpared(seen, member) === undefined;
  const members = await readUntil(() => controlPlane.look(Infinity), isSpared, { ...RETURN, signal: cancellationSignal() });
  const why = whyNotSpared(members, member);
  if (why !== undefined) throw new ConditionNotMet('control-plane-at-risk', why, undefined, true);
  if (members.some(({ name, isLeader }) => isLeader && name !== member.name)) return;
  const next = nextLeader(members.filter(({ name }) => name !== member.name));
  if (next !== undefined) await controlPlane.moveTo(next.name);
  // This process is about to end, and must not begin what its successor will repeat.
  throw new ConditionNotMet('control-plane-moving', `Holdfast is moving off ${member.address}. The step continues on another member.`, undefined, false);
};
