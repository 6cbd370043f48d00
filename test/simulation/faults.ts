import { setTimeout as delay } from 'node:timers/promises';
import { CommandFailed, EventStoreUnavailable, MachineUnreachable, primaryOf, topologyOf } from '@holdfast/domain';
import { workflowIdOf } from '@holdfast/workflows/contracts';
import { platform } from './kernel/platform.js';
import type { Interceptor, PortCall } from './kernel/ports.js';
import type { Random } from './kernel/random.js';
import { OUTSIDE, Process } from './kernel/scheduler.js';
import { awaitWrites, OUTAGES, type Outage } from './outage.js';
import type { Simulation } from './simulation.js';
import type { Host } from './world/host.js';
import { destroyHost } from './world/provider.js';

/** An operation must succeed in spite of one of these, unless its plan says to undo a step that is late. */
export const PASSING_FAULTS = ['fails-once', 'answer-lost', 'worker-dies', 'worker-pauses', 'worker-runs-twice', 'temporal-away', 'workflow-lost'] as const;
/** After one of these, a cluster may need a person. */
export const DAMAGING_FAULTS = ['fails-for-good', 'server-lost', 'primary-lost', 'server-destroyed'] as const;
export const FAULTS = [...PASSING_FAULTS, ...DAMAGING_FAULTS, 'cancel', 'workflow-terminated'] as const;
export type Fault = (typeof FAULTS)[number] | Outage;

export const isOutage = (fault: Fault): fault is Outage => fault in OUTAGES;

/** Longer than Temporal waits for a heartbeat, and than a failover takes. */
const OUTAGE_MS = [12_000, 30_000] as const;

/** Strikes a simulation, and ends each fault after some time. */
export class Faults {
  /** In the order in which they struck. */
  readonly struck: Fault[] = [];
  /** How many are not over yet. */
  active = 0;

  constructor(
    private readonly simulation: Simulation,
    private readonly random: Random,
  ) {}

  /** Strikes at the first call that is chosen. Returns a function that withdraws the fault if it has not struck. */
  arm(fault: Fault, isChosen: (call: PortCall) => boolean): () => void {
    const { ports, trace } = this.simulation;
    const waiting: Interceptor = (call, proceed) => {
      if (!isChosen(call)) return proceed();
      ports.interceptors.delete(waiting);
      trace.note(`FAULT ${fault} at ${call.name} ${call.machineId ?? ''}`);
      this.struck.push(fault);
      return this.strike(fault, call, proceed);
    };
    ports.interceptors.add(waiting);
    return () => void ports.interceptors.delete(waiting);
  }

  /** Takes a server away for some time: its process, its power or its network. */
  lose(host: Host): void {
    this.endLater(this.takeAway(host));
  }

  /** Returns what brings it back. */
  private takeAway(host: Host): () => void {
    const { server } = host;
    const way = this.random.pick(['power', 'network', ...(server?.isRunning === true ? ['process'] : [])]);
    this.simulation.trace.note(`FAULT ${host.request.name} loses its ${way}`);
    host.struckAt = Date.now();
    if (way === 'network') host.isCutOff = true;
    else if (way === 'power') host.hasPower = false;
    else server!.hasCrashed = true;
    return () => {
      if (this.simulation.world.hosts.get(host.id) !== host || host.isQuarantined) return;
      if (way === 'network') host.isCutOff = false;
      else if (way === 'power') host.boot();
      else if (server!.isEnabled) server!.start();
    };
  }

  private async keepOut(outage: Outage, call: PortCall): Promise<void> {
    const { temporal, world, clusters, trace } = this.simulation;
    const primary = ['temporal-stalls', 'worker-dies-in-pause'].includes(outage)
      ? undefined
      : world.hosts.get(primaryOf(clusters.get(call.step.clusterId)!)?.id ?? '');
    const bringBack = primary && this.takeAway(primary);
    if (primary !== undefined) this.struck.push('primary-lost');
    temporal.isStalled = outage.includes('stall');
    this.active += 1;
    await awaitWrites(this.simulation, outage, call, primary).catch((error: unknown) => platform.scheduler.fail(error));
    trace.note('FAULT is over');
    temporal.isStalled = false;
    bringBack?.();
    await delay(1_500);
    this.active -= 1;
  }

  private async strike(fault: Fault, call: PortCall, proceed: () => Promise<unknown>): Promise<unknown> {
    if (isOutage(fault)) {
      void OUTSIDE.run(() => this.keepOut(fault, call));
      if (fault === 'worker-dies-in-pause') return this.strike('worker-dies', call, proceed);
      // Through the outage's own interceptor, since this call may be a long one.
      return [...this.simulation.ports.interceptors].at(-1)!(call, proceed);
    }
    if (fault === 'answer-lost') await proceed();
    if (fault === 'answer-lost' || fault === 'fails-once') throw brokenConnection(call);
    if (fault === 'fails-for-good') throw this.keepFailing(call);
    const worker = Process.current();
    const isAfter = fault !== 'worker-runs-twice' && this.random.chance(0.4);
    const [early] = isAfter ? await Promise.allSettled([proceed()]) : [];
    // A worker that was stopped does not get past this.
    await delay(OUTSIDE.run(() => this.disturb(fault, call, worker)) ?? 1);
    if (early?.status === 'rejected') throw early.reason;
    return early === undefined ? proceed() : early.value;
  }

  /** Returns how long the call is held up, if it is. */
  private disturb(fault: Exclude<Fault, Outage | 'answer-lost' | 'fails-once' | 'fails-for-good'>, call: PortCall, worker: Process): number | void {
    const { temporal, api, world, clusters } = this.simulation;
    const { operationId, clusterId } = call.step;
    const cluster = clusters.get(clusterId)!;
    const hostOf = (id = ''): Host | undefined => world.hosts.get(id) ?? world.hostsOf(clusterId)[this.random.between(0, world.hostsOf(clusterId).length - 1)];
    const isLast = temporal.pollers.every(({ process }) => process === worker || !temporal.hears(process));
    // From a timer, so that the new worker does not inherit the context of this step.
    if (fault.startsWith('worker-') && isLast) setImmediate(() => this.simulation.addWorker());
    switch (fault) {
      case 'worker-dies':
        return void (worker.pausedUntil = Infinity);
      case 'worker-pauses':
        return void (worker.pausedUntil = Math.max(worker.pausedUntil, Date.now() + this.endLater()));
      case 'worker-runs-twice':
        temporal.unheard.add(worker);
        this.endLater(() => temporal.unheard.delete(worker));
        // About as long as Temporal takes to give the step to another worker.
        return this.random.between(9_000, 11_000);
      case 'temporal-away':
        temporal.isAway = true;
        return void this.endLater(() => (temporal.isAway = false));
      case 'workflow-lost':
      case 'workflow-terminated':
        temporal.runs.get(workflowIdOf(operationId))?.close('TERMINATED');
        return void (fault === 'workflow-lost' && temporal.runs.delete(workflowIdOf(operationId)));
      case 'cancel':
        void api.answer(operationId, 'cancel');
        // An activity hears of a cancellation with its next heartbeat.
        return this.random.pick([50, 2_500]);
      case 'server-lost':
      case 'primary-lost':
      case 'server-destroyed': {
        const host = hostOf(fault === 'primary-lost' ? primaryOf(cluster)?.id : call.machineId);
        return host && (fault === 'server-destroyed' && this.isDispensable(host) ? this.destroy(host) : this.lose(host));
      }
    }
  }

  /** Whether the cluster is meant to survive without this machine. */
  private isDispensable({ id, request }: Host): boolean {
    const cluster = this.simulation.clusters.get(request.clusterId);
    if (cluster === undefined) return false;
    // Peers keep two copies and need a majority, whatever their number.
    if (topologyOf(cluster).name === 'peers' && cluster.nodes.some((node) => node.address !== undefined && !this.simulation.world.hosts.has(node.id)))
      return false;
    const active = cluster.nodes.filter((node) => node.status === 'active' && this.simulation.world.hosts.has(node.id));
    return active.length >= 3 || cluster.status === 'deploying' || cluster.nodes.every((node) => node.id !== id);
  }

  private destroy(host: Host): void {
    this.simulation.trace.note(`FAULT ${host.request.name} is destroyed`);
    host.struckAt = Date.now();
    destroyHost(this.simulation.world, host);
  }

  /** Fails this call of this step with an error that is not retried, until somebody has removed the cause. */
  private keepFailing(call: PortCall): Error {
    const { interceptors } = this.simulation.ports;
    const error = isOfControlPlane(call) ? brokenConnection(call) : new CommandFailed(call.machineId ?? '', [call.name], 1, 'No space left on device');
    const failing: Interceptor = ({ name, step }, proceed) => (name === call.name && step.step === call.step.step ? Promise.reject(error) : proceed());
    interceptors.add(failing);
    this.endLater(() => interceptors.delete(failing));
    return error;
  }

  /** Returns how long the fault lasts. */
  private endLater(end?: () => unknown): number {
    const ms = this.random.between(...OUTAGE_MS);
    this.active += 1;
    void OUTSIDE.run(async () => {
      await delay(ms);
      this.simulation.trace.note('FAULT is over');
      end?.();
      // Time for what was held up to take effect.
      await delay(1_500);
      this.active -= 1;
    });
    return ms;
  }
}

const isOfControlPlane = ({ name }: PortCall): boolean => /^(store|secrets)\./.test(name);

const brokenConnection = (call: PortCall): Error => new (isOfControlPlane(call) ? EventStoreUnavailable : MachineUnreachable)('The connection broke.');
