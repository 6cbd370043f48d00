import { LeaseHeld, LeaseNotGranted, StaleFencingToken, type MachineLeases } from '@holdfast/domain';
import { LEASE_TIMES } from '../../../infra/src/providers/debian/debian-leases.js';
import type { Host } from './host.js';
import type { World } from './world.js';

/** Follows the rules of lease.pl. A key is the id of its node, and the number of its secret. */
export const leasesOf = (world: World, host: Host, token: number | undefined): MachineLeases => {
  const grantor = (): NonNullable<Host['grantor']> => (host.admit(token).grantor ??= { grantedAt: Date.now(), secrets: [0] });
  const refuseIfSettled = (): void => {
    if (token !== undefined && host.lease?.token === token) throw new StaleFencingToken(host.id, token, token);
  };
  return {
    serve: async () => void grantor(),
    grant: async (nodeId) => `${(grantor().to = nodeId)}_${grantor().secrets.at(-1)}`,
    prepareKey: async () => {
      const known = host.admit(token).grantor;
      if (known?.secrets.length === 1) known.secrets.push(known.secrets[0]! + 1);
      return known && `${known.to}_${known.secrets.at(-1)}`;
    },
    watchKey: async () => undefined,
    retireKeys: async (key) => {
      if (key.endsWith(`_${grantor().secrets[1]}`)) grantor().secrets.shift();
    },
    grantedMsAgo: async () => Date.now() - grantor().grantedAt,
    end: async (quietMs) => {
      const ageMs = Date.now() - grantor().grantedAt;
      if (grantor().to !== undefined && ageMs < quietMs) throw new LeaseHeld('The primary still gets leases.');
      grantor().to = undefined;
      return Math.max(0, LEASE_TIMES.waitMs - ageMs);
    },
    install: async () => void host.admit(token),
    require: async (first, address, _, second) => {
      const [key = ''] = first.split('_');
      const secrets = [first, second?.key ?? []].flat().map((each) => Number(each.split('_')[1]));
      const { lease: before } = host.admit(token);
      const from = [address, second?.address ?? []].flat();
      if (before?.key !== key || before.from.join() !== from.join()) refuseIfSettled();
      const lease = { key, from, secrets, token, until: 0 };
      if (!renew(world, host, lease)) throw new LeaseNotGranted(`Machine ${host.id} gets no leases from its grantor.`);
      host.lease = lease;
    },
    waive: async () => {
      host.admit(token);
      refuseIfSettled();
      host.lease = undefined;
    },
  };
};

export const renewLeases = (world: World): void => {
  for (const host of world.hosts.values()) if (host.lease !== undefined) renew(world, host, host.lease);
};

const renew = (world: World, host: Host, lease: NonNullable<Host['lease']>): boolean => {
  const granting = lease.from.flatMap((address, at) => {
    const from = world.hostAt(address);
    return from?.reaches(host) === true && from.grantor?.to === lease.key && from.grantor.secrets.includes(lease.secrets[at]!) ? [from.grantor] : [];
  });
  if (granting.length === 0) return false;
  for (const grantor of granting) grantor.grantedAt = Date.now();
  lease.until = Date.now() + LEASE_TIMES.leaseMs;
  return true;
};
