import { X509Certificate } from 'node:crypto';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { statfs } from 'node:fs/promises';
import {
  CLUSTER_FOLD,
  clusterStream,
  hasAddress,
  type ControlPlaneMember,
  type ControlPlaneMembers,
  type EventStore,
  type HostRegistry,
  type RegisteredHost,
} from '@holdfast/domain';
import { gatewayUrlOf, memberNamed, readMemberFile } from './configuration.js';
import { COMMAND_LOCK_SECONDS, MEMBER } from './layout.js';
import { memberStatuses, moveLeader, type MemberStatus } from './status.js';

/** The members, with the machines that share their servers. Returns undefined unless this process runs on one. */
export const openControlPlane = (
  { HOLDFAST_MEMBER: file }: NodeJS.ProcessEnv,
  store: Pick<EventStore, 'readState'>,
  registry: Pick<HostRegistry, 'list' | 'find'>,
): ControlPlaneMembers | undefined => {
  if (!file) return undefined;
  let listed = { atMs: -Infinity, hosts: [] as readonly RegisteredHost[] };

  const machineAt = async (address: string): Promise<Pick<ControlPlaneMember, 'machine'>> => {
    // A server may be registered twice, but carries one machine.
    const hosts = await Promise.all(listed.hosts.filter((host) => hasAddress(host, address)).map(({ id }) => registry.find(id)));
    const [assignment] = hosts.flatMap((host) => host?.assignment ?? []);
    if (assignment === undefined) return {};
    const cluster = (await store.readState(clusterStream(assignment.clusterId), CLUSTER_FOLD))?.state;
    return cluster === undefined || cluster.status === 'absent' ? {} : { machine: { id: assignment.machineId, cluster } };
  };

  return {
    addresses: () => readMemberFile(file).members.map((member) => ({ address: member.address, url: gatewayUrlOf(member) })),
    resources: async () => {
      const [own, { bavail, bsize }] = [readMemberFile(file), await statfs(MEMBER.state)];
      const certificates = [MEMBER.certificate, MEMBER.apiCertificate].filter((path) => existsSync(path));
      const expiries = certificates.map((path) => Date.parse(new X509Certificate(readFileSync(path)).validTo));
      return { address: memberNamed(own, own.name).address, freeBytes: bavail * bsize, expiresAt: new Date(Math.min(...expiries)) };
    },
    moveTo: async (name) => moveLeader(readMemberFile(file), name),
    look: async (hostsAgeMsMax = 0) => {
      if (performance.now() - listed.atMs >= hostsAgeMsMax) listed = { atMs: performance.now(), hosts: await registry.list() };
      const statuses = await memberStatuses(readMemberFile(file));
      const changed = isCommandRunning() && ({ isBeingChanged: true } as const);
      return Promise.all(statuses.map(async (status) => ({ ...viewOfMember(status), ...changed, ...(await machineAt(status.address)) })));
    },
  };
};

/** A command locks every member that it can reach, so also this one. */
const isCommandRunning = (): boolean => {
  const lock = statSync(MEMBER.commandLock, { throwIfNoEntry: false });
  return lock !== undefined && lock.size > 0 && Math.abs(Date.now() - lock.mtimeMs) < COMMAND_LOCK_SECONDS * 1000;
};

export const viewOfMember = (status: MemberStatus): ControlPlaneMember => ({
  ...{ name: status.name, address: status.address, url: gatewayUrlOf(status), isLeader: status.store === 'leader' },
  ...(status.problems.length > 0 && { problem: status.problems.join(' ') }),
});
