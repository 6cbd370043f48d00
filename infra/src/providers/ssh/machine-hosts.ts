import type { HostRegistry, RegisteredHost } from '@holdfast/domain';

/** Finds the host of a machine by reading one stream. The index is only a hint: every answer comes from the host's current events. */
export class MachineHosts {
  private hostIds = new Map<string, string>();

  constructor(private readonly registry: Pick<HostRegistry, 'find' | 'list'>) {}

  async find(machineId: string): Promise<RegisteredHost | undefined> {
    const hostId = this.hostIds.get(machineId);
    const host = hostId === undefined ? undefined : await this.registry.find(hostId);
    return host?.assignment?.machineId === machineId ? host : this.search(machineId);
  }

  /** Reads all hosts. Returns the first one if two workers assigned hosts concurrently. */
  async search(machineId: string): Promise<RegisteredHost | undefined> {
    const hosts = await this.registry.list();
    this.hostIds = new Map(hosts.toReversed().flatMap(({ id, assignment }) => (assignment === undefined ? [] : [[assignment.machineId, id]])));
    return hosts.find(({ assignment }) => assignment?.machineId === machineId);
  }
}
