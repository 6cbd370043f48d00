import { readFileSync } from 'node:fs';
import { MARKER_PATH, type HostRegistry, type Machine, type RegisteredHost } from '@holdfast/domain';
import { PACKAGE_RECIPES } from '@holdfast/engines/packages';
import { SshHosts, SshProvider } from '@holdfast/infra/providers/ssh';
import { startRegistry, type TestRegistry } from '../support/host-registry.js';
import { startSshContainers, type SshContainers } from '../support/ssh-containers.js';
import { systemImage, systemNamed } from '../support/system-images.js';
import { startRelay, type TcpRelay } from '../support/tcp-relay.js';
import { from, startWorkerProcess, type WorkerProcess } from '../support/worker-process.js';
import type { ProviderHarness } from '../contracts/machines/machine.harness.js';

export interface SshHarness extends ProviderHarness {
  readonly provider: SshProvider;
  readonly asRoot: (machine: Machine, ...argv: readonly string[]) => Promise<string>;
  /** The same machine over a connection that has not been used yet, as a worker has it after an upgrade. */
  reconnect(machine: Machine): Promise<Machine>;
  /** Switches the server off and on again. */
  cutPower(machine: Machine): Promise<void>;
}

/** So many containers with systemd and sshd as servers that somebody has brought. */
export const sshHarness = async (hosts: number, system = 'debian-12'): Promise<SshHarness> => {
  const [registry, containers] = await Promise.all([startRegistry(), startSshContainers()]);
  const image = await systemImage(system, containers.socketPath);
  // Every other one lets in an account that becomes root by sudo.
  const servers = await Promise.all(Array.from({ length: hosts }, (_, at) => containers.start(at % 2 === 0 ? { sudo: 'without-password', image } : { image })));
  for (const { address, user } of servers) await registry.add(address, 22, user, containers.privateKey);
  const addresses = servers.map(({ address }) => address);
  const relays = new Map(await Promise.all(addresses.map(async (address) => [address, await startRelay(22, address)] as const)));
  const provider = new SshProvider({ recipes: PACKAGE_RECIPES, registry: registry.registry });
  const another = new SshProvider({ recipes: PACKAGE_RECIPES, registry: registry.registry });
  const far = new SshProvider({ recipes: PACKAGE_RECIPES, registry: behind(registry, relays) });
  const fresh = new SshProvider({ recipes: PACKAGE_RECIPES, registry: registry.registry });
  const uids = new Map<string, number>();
  const hostOf = async (machineId: string): Promise<RegisteredHost | undefined> => (await registry.registry.list()).find(({ assignment }) => assignment?.machineId === machineId);
  const lastAddress = new Map<string, string>();
  const addressOf = async (machineId: string): Promise<string | undefined> => {
    const found = (await hostOf(machineId))?.address ?? lastAddress.get(machineId);
    if (found !== undefined) lastAddress.set(machineId, found);
    return found;
  };
  return {
    ...{ provider, another },
    asRoot: ({ address }, ...argv) => containers.inside(address, ...argv),
    reconnect: ({ id }) => fresh.get(id),
    cutPower: ({ address }) => containers.kill(address).then(() => containers.boot(address)),
    cuttable: { provider: far, cut: () => relays.forEach((relay) => relay.cut()) },
    limits: { postgresql: systemNamed(system).postgresql, stopMs: 1_500, manyMachines: 3 },
    leaveHalfCreated: async (machineId) => {
      const free = (await registry.registry.list()).find(({ assignment }) => assignment === undefined);
      if (free === undefined) throw new Error('No host is free.');
      await new SshHosts(registry.registry).check(free);
      await registry.registry.assign(free.id, { machineId, clusterId: 'cluster-1', name: 'half', ports: [], assignedAt: new Date().toISOString() });
    },
    lives: async (machine, pid) => pidLivesIn(await containers.initOf(machine.address), pid),
    smallDisk: async (machine, path) => mountSmallDisk(containers, machine, path),
    processesOn: async (machineId) => {
      const address = await addressOf(machineId);
      if (address === undefined) return [];
      const uid = uids.get(address) ?? Number(await containers.inside(address, 'sh', '-c', 'id -u holdfast || echo -1'));
      if (uid > 0) uids.set(address, uid);
      return (await containers.processesOf(address)).filter((process) => process.uid === uid).map(({ pid }) => pid);
    },
    remains: async (machineId) => {
      const address = await addressOf(machineId);
      if (address === undefined) return false;
      const left = await containers.inside(address, 'sh', '-c', `ls -d /var/lib/holdfast /usr/local/lib/holdfast 2> /dev/null; ls /etc/systemd/system | grep holdfast; cat ${MARKER_PATH} 2> /dev/null || :`);
      return left.includes(machineId) || (await hostOf(machineId)) !== undefined || (left !== '' && !left.includes('"machineId"'));
    },
    worker: (program) => sshWorker(program, registry.access),
    destroy: async () => {
      await Promise.all([provider.close(), another.close(), fresh.close(), far.close(), ...[...relays.values()].map((relay) => relay.close())]);
      await containers.stop();
      await registry.stop();
    },
  };
};

/** The same hosts, reached over relays. */
const behind = ({ registry }: TestRegistry, relays: ReadonlyMap<string, TcpRelay>): HostRegistry => {
  const there = (host: RegisteredHost): RegisteredHost => ({ ...host, address: '127.0.0.1', port: relays.get(host.address)?.port ?? host.port });
  return {
    list: async () => (await registry.list()).map(there),
    find: async (hostId) => {
      const host = await registry.find(hostId);
      return host === undefined ? undefined : there(host);
    },
    privateKey: (host) => registry.privateKey(host),
    owner: () => registry.owner(),
    pinKey: (hostId, fingerprint, agreed) => registry.pinKey(hostId, fingerprint, agreed),
    pinJumpKey: (hostId, fingerprint, agreed) => registry.pinJumpKey(hostId, fingerprint, agreed),
    pinAddress: (hostId, ipAddress) => registry.pinAddress(hostId, ipAddress),
    recordCheck: (hostId, check) => registry.recordCheck(hostId, check),
    assign: (hostId, assignment) => registry.assign(hostId, assignment),
    free: (hostId, machineId) => registry.free(hostId, machineId),
  };
};

/** By the container's own process table, seen from here. One that has ended and waits to be collected lives no more. */
const pidLivesIn = (init: number, pid: number): boolean => {
  try {
    return !/^\d+ \(.*\) [ZX]/s.test(readFileSync(`/proc/${init}/root/proc/${pid}/stat`, 'utf8'));
  } catch (problem) {
    if (['ENOENT', 'ESRCH'].includes((problem as NodeJS.ErrnoException).code ?? '')) return false;
    throw problem;
  }
};

const mountSmallDisk = async (containers: SshContainers, machine: Machine, path: string): Promise<void> => {
  const { stdout } = await machine.run({ argv: ['sh', '-c', 'mkdir "$1" && id -u', 'sh', path], timeoutMs: 10_000 });
  await containers.inside(machine.address, 'mount', '-t', 'tmpfs', '-o', `size=4m,mode=700,uid=${stdout.trim()}`, 'holdfast-test', `${machine.dataDirectory}/${path}`);
};

/** A process of its own with a `provider` and the `registry` of these hosts. */
export const sshWorker = (program: string, { url, keyHex }: TestRegistry['access']): WorkerProcess =>
  startWorkerProcess(`
    import { createPool, PostgresEventStore } from ${from('infra/src/event-store-postgres')};
    import { EventStoreHostRegistry } from ${from('infra/src/hosts')};
    import { PostgresSecrets } from ${from('infra/src/secrets')};
    import { SshProvider } from ${from('infra/src/providers/ssh')};
    const url = ${JSON.stringify(url)};
    const secrets = new PostgresSecrets(createPool(url), Buffer.from(${JSON.stringify(keyHex)}, 'hex'));
    const registry = new EventStoreHostRegistry(PostgresEventStore.connect(url), secrets, { actor: 'test', correlationId: 'test' });
    const provider = new SshProvider({ recipes: ${JSON.stringify(PACKAGE_RECIPES)}, registry });
    ${program}`);
