import { setTimeout as delay } from 'node:timers/promises';
import type { Machine, ServerAddress } from '@holdfast/domain';
import { NodeNotAnswering, WrongNodeState } from '../../../engines/src/kit/node-errors.js';
import { Random } from '../kernel/random.js';
import type { Data } from './data.js';
import type { Host } from './host.js';
import type { Server } from './server.js';

/** How often machines and servers act by themselves. */
export const TICK_MS = 250;

/** A handle of the simulated provider. */
export interface Handle extends Machine {
  readonly host: Host;
  readonly fencingToken: number | undefined;
}

/** Everything outside the control plane. It uses the ordinary timers, so it runs on the virtual clock and on the real one. */
export class World {
  /** By machine id; without those that were destroyed. */
  readonly hosts = new Map<string, Host>();
  /** What happens every TICK_MS: replication, elections, lease renewals. */
  readonly onTick: (() => void)[] = [];
  /** Servers to which writers were routed since they last became a primary. Those clients may still be connected. */
  readonly withClients = new Set<Server>();
  readonly random: Random;
  private lastId = 0;

  constructor(seed: number | string) {
    this.random = new Random(seed, 'world');
  }

  tick(): void {
    for (const act of this.onTick) act();
  }

  nextId(): number {
    return (this.lastId += 1);
  }

  /** Logs a change of the catalogue; `undefined` removes the key. */
  put(data: Data, key: string, value: unknown): void {
    data.log.push({ id: this.nextId(), key, value });
  }

  hostsOf(clusterId: string): Host[] {
    return [...this.hosts.values()].filter(({ request }) => request.clusterId === clusterId);
  }

  serversOf(clusterId: string): Server[] {
    return this.hostsOf(clusterId).flatMap(({ server }) => server ?? []);
  }

  hostAt(address: string): Host | undefined {
    for (const host of this.hosts.values()) if (host.address === address) return host;
    return undefined;
  }

  /** For what a driver does by a command. Throws MachineUnreachable and StaleFencingToken. */
  command(machine: Machine): Host {
    const { host, fencingToken } = machine as Handle;
    return host.admit(fencingToken);
  }

  /** As `command`, and returns the installed server, whether it runs or not. */
  manage<S extends Server = Server>({ machine, name }: { readonly machine: Machine; readonly name: string }): S {
    const { server } = this.command(machine);
    if (server === undefined) throw new WrongNodeState(name, 'its engine is not installed.');
    return server as S;
  }

  /** For what a driver does over the database's protocol, which knows no fencing token. Throws NodeNotAnswering. */
  connect<S extends Server = Server>({ machine, name, port }: ServerAddress): S {
    const host = this.hostAt(machine.address);
    if (host?.server?.answers === true) return host.server as S;
    const code = host?.isReachable === true && host.passesReplies ? 'ECONNREFUSED' : 'ETIMEDOUT';
    throw new NodeNotAnswering(name, `${machine.address}:${port}`, code, code);
  }

  /** Lets work take between half of this time and all of it. Faults may strike meanwhile, so look at the machine again afterwards. */
  async spend(ms: number, signal?: AbortSignal): Promise<void> {
    await delay(this.random.between(Math.ceil(ms / 2), ms), undefined, signal && { signal });
  }

  /** Returns whether the condition came to hold within the time. */
  async until(holds: () => boolean, timeoutMs: number, signal?: AbortSignal): Promise<boolean> {
    for (const deadline = Date.now() + timeoutMs; !holds(); await this.spend(TICK_MS, signal)) if (Date.now() >= deadline) return false;
    return true;
  }
}
