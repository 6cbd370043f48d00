import { isOfAnother, MachineGone, OWNER_FOLDER, requireOrderedBy, type Provider } from '@holdfast/domain';
import { findEngine } from '@holdfast/engines/specs';
import { Host } from './host.js';
import { handleOf } from './machine.js';
import type { World } from './world.js';

/** `local` has no leases and no firewall. Only `ssh` has moving addresses, and only `docker` resizes a machine. */
export const simulatedProvider = (world: World, name: string): Provider => {
  const made = new Set<string>();
  const find = (machineId: string): Host => {
    const host = world.hosts.get(machineId);
    if (host === undefined) throw new MachineGone(`Machine ${machineId} does not exist.`);
    return host;
  };
  const resize: Provider['resize'] = async (machineId, { cpuCount, memoryBytes }) => {
    const host = find(machineId);
    host.request = { ...host.request, cpuCount, memoryBytes };
    return undefined;
  };
  return {
    name,
    ...(name === 'docker' && { resize }),
    create: async (request) => {
      const { machineId, operationId } = request;
      const host = world.hosts.get(machineId) ?? new Host(request, addressOf(world.nextId()));
      requireOrderedBy(machineId, host.request.operationId, operationId);
      world.hosts.set(machineId, host);
      made.add(machineId);
      await world.spend(200);
      return handleOf(world, host.admit(undefined), name, undefined);
    },
    get: async (machineId, { fencingToken } = {}) => handleOf(world, find(machineId), name, fencingToken),
    destroy: async (machineId, { orderedBy, isLost } = {}) => {
      const host = world.hosts.get(machineId);
      if (host === undefined || isOfAnother(host.request.operationId, orderedBy)) return;
      if (name === 'ssh' && isLost !== true) host.admit(undefined);
      destroyHost(world, host);
    },
    reboot: async (machineId) => {
      find(machineId).admit(undefined).boot();
      await world.spend(500);
    },
    list: async () =>
      [...world.hosts.values()]
        .filter(({ id }) => made.has(id))
        .map(({ request, address, createdAt, isQuarantined }) => ({ ...request, address, createdAt, state: isQuarantined ? 'quarantined' : 'present' })),
    leaveFiles: async (machineId, files) => void find(machineId).admit(undefined).files.set(OWNER_FOLDER, Object.values(files).join('')),
    handOver: async (machineId) => void find(machineId).admit(undefined),
    forget: async (machineId) => void made.delete(machineId),
    quarantine: async (machineId) => void Object.assign(find(machineId), { isQuarantined: true, hasPower: false }),
    softwareVersions: async (software) => [...(findEngine(software)?.versions ?? [])],
  };
};

export const destroyHost = (world: World, host: Host): void => {
  host.hasPower = false;
  world.hosts.delete(host.id);
};

const addressOf = (number: number): string => `127.${64 + (number >> 16)}.${(number >> 8) & 255}.${number & 255}`;
