import { setTimeout as delay } from 'node:timers/promises';
import { findDriver, presentable, runningVersionOf } from '@holdfast/activities';
import {
  machinesToUpdate,
  MachineUnreachable,
  messageOf,
  MINUTE_MS,
  pendingInWords,
  watchedNodes,
  type Clock,
  type ExistingCluster,
  type UpdateReport,
} from '@holdfast/domain';
import type { UpdateReports } from '@holdfast/infra/read-models';
import { serverAndLogin } from '../../shared/node-probe.js';
import { repeat } from '../../shared/repeat.js';
import type { SamplerParts } from './sampler.js';

const VERSION_MS = 10 * MINUTE_MS;
export const CHECK_MS = 360 * MINUTE_MS;
/** For a new machine, which has just been installed, and for one with a finding, which somebody may have dealt with by hand. */
export const SOONER_MS = 45 * MINUTE_MS;

export interface UpdateWatchParts extends Omit<SamplerParts, 'samples'> {
  readonly reports: UpdateReports;
  readonly clock: Clock;
}

/** Keeps the versions and pending updates of the watched clusters current, one cluster at a time. It records no event, and asks no cloud. */
export class UpdateWatch {
  /** By cluster id: when its versions were read, and what its nodes were then. */
  private readonly read = new Map<string, { readonly atMs: number; readonly nodes: string }>();
  /** By machine id: when it was first seen without a check, or last tried. */
  private tried = new Map<string, number>();

  /** @param patienceMs a cluster's check that takes longer goes on, but no longer holds up the others */
  constructor(
    private readonly parts: UpdateWatchParts,
    private readonly patienceMs = 30_000,
  ) {}

  async run(signal: AbortSignal): Promise<void> {
    const { logger } = this.parts;
    // Not awaited: the process must not wait for a package source when it stops.
    void repeat({ name: 'Checking for updates', intervalMs: MINUTE_MS, signal, logger }, () => this.checkMachines(signal));
    await repeat({ name: 'Reading the servers’ versions', intervalMs: 5_000, signal, logger }, () => this.readVersions(signal));
  }

  async readVersions(signal: AbortSignal): Promise<void> {
    const { clusters, clock, engines, secrets, reports } = this.parts;
    const idle = new Map(clusters().flatMap((cluster) => (isIdle(cluster) ? [[cluster.id, cluster] as const] : [])));
    for (const id of this.read.keys()) if (!idle.has(id)) this.read.delete(id);
    for (const [clusterId, cluster] of idle) {
      const [before, now] = [this.read.get(clusterId), { atMs: clock.now().getTime(), nodes: JSON.stringify(cluster.nodes) }];
      const monitor = findDriver(engines, cluster)?.monitor;
      if (signal.aborted || monitor === undefined || (before?.nodes === now.nodes && Math.abs(now.atMs - before.atMs) < VERSION_MS)) continue;
      this.read.set(clusterId, now);
      for (const node of watchedNodes(cluster)) {
        await reports.save({
          clusterId,
          machineId: node.id,
          runningVersion: await runningVersionOf(monitor, ...(await serverAndLogin(secrets, cluster, node))),
        });
      }
    }
  }

  async checkMachines(signal: AbortSignal): Promise<void> {
    const { clusters, clock, reports, logger } = this.parts;
    const [watched, nowMs] = [clusters(), clock.now().getTime()];
    const known = new Map((await reports.of(watched.map(({ id }) => id))).map((report) => [report.machineId, report]));
    this.tried = new Map(watched.flatMap(machinesToUpdate).map(({ id }) => [id, this.tried.get(id) ?? (known.get(id)?.check === undefined ? nowMs : 0)]));
    for (const cluster of watched) {
      const due = machinesToUpdate(cluster).filter(({ id }) => Math.abs(nowMs - Number(this.tried.get(id))) >= SOONER_MS && isOld(known.get(id), nowMs));
      if (due.length === 0 || !this.isStillIdle(cluster)) continue;
      const checking = Promise.all(due.map(({ id }) => this.check(cluster, id, signal))).catch((error: unknown) => {
        if (!signal.aborted) logger.warn({ err: error }, `Checking ${cluster.name} for updates failed.`);
      });
      await Promise.race([checking, delay(this.patienceMs, undefined, { ref: false })]);
      signal.throwIfAborted();
    }
    await reports.expire();
  }

  private isStillIdle({ id }: ExistingCluster): boolean {
    return this.parts.clusters().some((cluster) => cluster.id === id && isIdle(cluster));
  }

  private async check(cluster: ExistingCluster, machineId: string, signal: AbortSignal): Promise<void> {
    const { providers, reports, clock } = this.parts;
    const [about, at] = [{ clusterId: cluster.id, machineId }, clock.now().toISOString()];
    this.tried.set(machineId, Date.parse(at));
    try {
      const updates = (await providers[cluster.provider]?.get(machineId))?.updates;
      if (updates === undefined) return;
      const [problem, pending] = [await updates.refresh(signal), await updates.pending()];
      // An update that has begun meanwhile knows better.
      if (this.isStillIdle(cluster)) await reports.save({ ...about, pending, check: { at, problem: problem && presentable(problem) } });
    } catch (error) {
      signal.throwIfAborted();
      // The watcher reports a lost machine.
      if (!(error instanceof MachineUnreachable)) await reports.save({ ...about, check: { at, problem: presentable(messageOf(error)) } });
    }
  }
}

const isIdle = ({ status, busyWith }: ExistingCluster): boolean => status === 'running' && busyWith === undefined;

const isOld = ({ check, pending }: Partial<UpdateReport> = {}, nowMs: number): boolean => {
  if (check === undefined) return true;
  const hasFinding = (check.problem ?? (pending && pendingInWords(pending))) !== undefined;
  return Math.abs(nowMs - Date.parse(check.at)) >= (hasFinding ? SOONER_MS : CHECK_MS);
};
