// The servers of a highly available control plane, which may also carry nodes, and on which of them Holdfast should run.
import { ALERT_RULES } from '../alert/alert-settings.js';
import type { AlertDescription } from '../alert/alerts.state.js';
import type { ExistingCluster } from '../cluster/cluster.state.js';
import { grantorIdsOf } from '../cluster/endpoint-roles.js';
import { hasManagedFailover } from '../cluster/topology.js';
import { DAY_MS, GIB, HOUR_MS } from '../grammar/quantities.js';
import type { RegisteredHost } from '../host/host.state.js';

export interface ControlPlaneMember {
  readonly name: string;
  readonly address: string;
  /** Where clients reach the API through it. */
  readonly url: string;
  /** Holdfast's services run beside the store's leader. */
  readonly isLeader: boolean;
  /** Sentences; absent if all its parts work. */
  readonly problem?: string;
  /** A `control-plane` command is running, which may restart it at any moment. */
  readonly isBeingChanged?: true;
  /** The node or endpoint on the same server. */
  readonly machine?: { readonly id: string; readonly cluster: ExistingCluster };
}

/** What can run out on the active member. */
export interface MemberResources {
  readonly address: string;
  /** On the store's disk. */
  readonly freeBytes: number;
  /** Of its own certificate or the API's, whichever is first. */
  readonly expiresAt: Date;
}

export interface ControlPlaneMembers {
  resources(): Promise<MemberResources>;
  /** Of all members, without asking them. */
  addresses(): readonly Pick<ControlPlaneMember, 'address' | 'url'>[];
  /** Asks every member. @param hostsAgeMsMax a host that was registered within this time may be missed */
  look(hostsAgeMsMax?: number): Promise<readonly ControlPlaneMember[]>;
  /** Makes another member the leader, which ends the calling process within moments. */
  moveTo(name: string): Promise<void>;
}

export const MOVES_STREAM = 'control-plane-moves';

/** Holdfast is about to leave a server that a cluster needs. */
export interface ControlPlaneMoveStarted {
  type: 'ControlPlaneMoveStarted';
  /** `cause` stays the same until an operation changes that cluster. */
  data: { from: string; to: string; cause: string };
}

/** A host may be registered under another of its addresses than the members use. */
export const hasAddress = ({ address, ipAddress, check }: RegisteredHost, wanted: string): boolean =>
  (ipAddress ?? address) === wanted || check?.measured.networks?.some((network) => network.startsWith(`${wanted}/`)) === true;

/** Names the role on the member's server, if its loss stops a cluster until Holdfast has acted. */
export const neededAs = ({ machine }: ControlPlaneMember): string | undefined => {
  if (machine?.cluster.status !== 'running') return undefined;
  const { id, cluster } = machine;
  const node = cluster.nodes.find((each) => each.id === id);
  if (node?.role === 'primary') return hasManagedFailover(cluster) ? `the primary of ${cluster.name}` : undefined;
  if (cluster.endpoint?.machineId === id) return `the address of ${cluster.name}`;
  return grantorIdsOf(cluster).join() === id ? `the only grantor of ${cluster.name}` : undefined;
};

/** Returns why the control plane cannot do without this member now. */
export const whyNotSpared = (members: readonly ControlPlaneMember[], { name, address }: ControlPlaneMember): string | undefined => {
  if (members.some(({ isBeingChanged }) => isBeingChanged))
    return `${address} also runs Holdfast, whose members a control-plane command is changing. Wait for that command to end.`;
  const other = members.find((member) => member.name !== name && member.problem !== undefined);
  return (
    other &&
    `${address} also runs Holdfast, which cannot spare it while its member on ${other.address} is not healthy. ${other.problem} ` +
      'Bring that member back or replace it; see ./holdfast doctor.'
  );
};

/** The best member to lead next: one that no cluster needs, and then one whose server no operation is working on. */
export const nextLeader = (members: readonly ControlPlaneMember[]): ControlPlaneMember | undefined => {
  const rank = (member: ControlPlaneMember): number =>
    4 * Number(neededAs(member) !== undefined) + 2 * Number(member.machine?.cluster.busyWith !== undefined) + Number(member.machine !== undefined);
  return members.filter(({ isLeader, problem }) => !isLeader && problem === undefined).sort((one, other) => rank(one) - rank(other))[0];
};

/** The move after which no loss takes both a needed server and Holdfast. It never leads to a needed server, so no move calls for another. */
export const neededMove = (members: readonly ControlPlaneMember[]): ControlPlaneMoveStarted['data'] | undefined => {
  const [leader, next] = [members.find(({ isLeader }) => isLeader), nextLeader(members)];
  if (leader?.machine === undefined || next === undefined || members.some(({ problem, isBeingChanged }) => problem ?? isBeingChanged)) return undefined;
  if (neededAs(leader) === undefined || neededAs(next) !== undefined) return undefined;
  const { id, cluster } = leader.machine;
  return { from: leader.name, to: next.name, cause: `${id} after ${Object.keys(cluster.operations).at(-1)}` };
};

/** A move that failed, or that was taken back, is not tried again for so long. */
export const SAME_MOVE_INTERVAL_MS: number = HOUR_MS;

export const lostMemberAlert = ({ address, problem }: ControlPlaneMember): AlertDescription | undefined =>
  problem === undefined
    ? undefined
    : {
        rule: 'node-down',
        title: `its member on ${address} is not healthy`,
        evidence: problem,
        advice: 'The loss of another member would stop Holdfast, and with it all failovers. Bring the server back, or replace the member.',
        command: './holdfast doctor',
      };

/** The store keeps up to 1 GiB of log for an absent member. */
const FREE_BYTES_MIN = 2 * GIB;

export const memberDiskAlert = ({ address, freeBytes }: MemberResources): AlertDescription | undefined => {
  if (freeBytes >= FREE_BYTES_MIN) return undefined;
  return {
    rule: 'disk',
    title: "its store's disk is nearly full",
    evidence: `${address} has ${(freeBytes / GIB).toFixed(1)} GiB left.`,
    advice: 'Full disks on two members stop Holdfast, and with it all failovers. Make room on all three.',
    command: './holdfast control-plane members',
  };
};

export const memberCertificateAlert = ({ address, expiresAt }: MemberResources, now: Date): AlertDescription | undefined => {
  if (expiresAt.getTime() - now.getTime() >= Number(ALERT_RULES.certificate.limit) * DAY_MS) return undefined;
  return {
    rule: 'certificate',
    title: 'a certificate is expiring',
    evidence: `A certificate on ${address} is valid until ${expiresAt.toISOString()}.`,
    advice: "Give the API its renewed certificate. Any change of settings, or an upgrade, renews the members' own.",
    command: './holdfast control-plane configure --certificate FILE',
  };
};
