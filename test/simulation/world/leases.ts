import { LeaseHeld, LeaseNotGranted, StaleFencingToken, type MachineLeases } from '@holdfast/domain';
import { LEASE_TIMES } from '../../../infra/src/providers/debian/debian-leases.js';
import type { Host } from './host.js';
import type { World } from './world.js';

/** Follows the rules of lease.pl. A key is the id of its node. */
export const leasesOf = (world: World, host: Host, token: number | undefined): MachineLeases => {
  const grantor = (): NonNullable<Host['grantor']> => (host.admit(token).grantor ??= { grantedAt: Date.now() });
  const refuseIfSettled = (): void => {
    if (token !== undefined && host.lease?.token === token) throw new StaleFencingToken(host.id, token, token);
  };
  return {
    serve: async () => void grantor(),
    grant: async (nodeId) => (grantor().to = nodeId),
    grantedMsAgo: async () => Date.now() - grantor().grantedAt,
    end: async (quietMs) => {
      const ageMs = Date.now() - grantor().grantedAt;
      if (grantor().to !== undefined && ageMs < quietMs) throw new LeaseHeld('The primary still gets leases.');
      grantor().to = undefined;
      return Math.max(0, LEASE_TIMES.waitMs - ageMs);
    },
    install: async () => void host.admit(token),
    require: async (key, address, _, second) => {
      const { lease: before } = host.admit(token);
      const from = [address, second?.address ?? []].flat();
      if (before?.key !== key || before.from.join() !== from.join()) refuseIfSettled();
      const lease = { key, from, token, until: 0 };
      if (!renew(world, lease)) throw new LeaseNotGranted(`Machine ${host.id} gets no leases from its grantor.`);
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
  for (const { lease, isReachable } of world.hosts.values()) if (lease !== undefined && isReachable) renew(world, lease);
};

const renew = (world: World, lease: NonNullable<Host['lease']>): boolean => {
  const granting = lease.from.flatMap((address) => {
    const from = world.hostAt(address);
    return from?.isReachable === true && from.grantor?.to === lease.key ? [from.grantor] : [];
  });
  if (granting.length === 0) return false;
  for (const grantor of granting) grantor.grantedAt = Date.now();
  lease.until = Date.now() + LEASE_TIMES.leaseMs;
  return true;
};
