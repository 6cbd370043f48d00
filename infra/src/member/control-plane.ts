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
import { gatewayUrlOf, readMemberFile } from './configuration.js';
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
    moveTo: async (name) => moveLeader(readMemberFile(file), name),
    look: async (hostsAgeMsMax = 0) => {
      if (performance.now() - listed.atMs >= hostsAgeMsMax) listed = { atMs: performance.now(), hosts: await registry.list() };
      const statuses = await memberStatuses(readMemberFile(file));
      return Promise.all(statuses.map(async (status) => ({ ...viewOfMember(status), ...(await machineAt(status.address)) })));
    },
  };
};

export const viewOfMember = (status: MemberStatus): ControlPlaneMember => ({
  ...{ name: status.name, address: status.address, url: gatewayUrlOf(status), isLeader: status.store === 'leader' },
  ...(status.problems.length > 0 && { problem: status.problems.join(' ') }),
});
