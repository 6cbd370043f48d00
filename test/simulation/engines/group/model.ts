import type { ExistingCluster } from '@holdfast/domain';
import type { TopologyModel } from '../../world/engine-model.js';
import type { World } from '../../world/world.js';
import { activeServers, serversOfKind } from '../servers.js';
import { groupDriver } from './driver.js';
import { Member } from './member.js';

const TRANSFER_MS = 500;

export const groupModel = (world: World): TopologyModel<'group'> => {
  world.onTick.push(() => {
    const all = serversOfKind(world, Member);
    for (const group of new Set(all.map(({ group }) => group))) group?.detectFailures();
    for (const member of all) if (member.group === undefined) seekGroup(member, all);
  });
  const active = (cluster: ExistingCluster): Member[] => activeServers<Member>(world, cluster);
  return {
    driver: (engine) => groupDriver(world, engine),
    write(_, row, routed) {
      const member = routed.find(({ takesWrites }) => takesWrites);
      return member instanceof Member && member.write(row) ? member : undefined;
    },
    read(cluster) {
      const [mostAdvanced] = active(cluster).sort((one, other) => (other.data?.log.length ?? 0) - (one.data?.log.length ?? 0));
      return (active(cluster).find(({ takesWrites }) => takesWrites) ?? mostAdvanced)?.data?.rows() ?? [];
    },
    rivalWriters({ id, aside }) {
      const writers = (world.serversOf(id) as Member[]).filter(({ takesWrites, host }) => takesWrites && !aside?.nodes.some((node) => node.id === host.id));
      return writers.some(({ group }) => group !== writers[0]?.group) ? writers : [];
    },
    disagreements(cluster) {
      if (cluster.status !== 'running') return [];
      const members = active(cluster);
      return members.flatMap(({ name, takesWrites, knows, group }) => [
        ...(takesWrites ? [] : [`${name} is recorded as active, and takes no writes`]),
        ...members.filter(({ host }) => !knows.includes(host.address)).map((other) => `${name} would not admit ${other.name}`),
        ...(group?.connected ?? [])
          .filter((other) => cluster.nodes.every((node) => node.name !== other.name))
          .map((other) => `${name} is in a group with ${other.name}, which is not recorded`),
      ]);
    },
  };
};

/** A running server joins by itself, if it knows a member of a majority that admits it. */
const seekGroup = (member: Member, all: readonly Member[]): void => {
  const donor = all.find((other) => other.takesWrites && member.knows.includes(other.host.address) && other.knows.includes(member.host.address));
  if (!member.answers || donor === undefined || (member.data !== undefined && member.history !== donor.history)) {
    member.joinsAt = undefined;
    return;
  }
  member.joinsAt ??= Date.now() + TRANSFER_MS;
  if (Date.now() < member.joinsAt) return;
  member.joinsAt = undefined;
  donor.group?.admit(member);
};
