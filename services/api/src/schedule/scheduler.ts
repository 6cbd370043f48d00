import { setTimeout as delay } from 'node:timers/promises';
import {
  aboutScheduled,
  CLUSTER_FOLD,
  CLUSTER_STREAM_PREFIX,
  CONTROL_PLANE_STREAM,
  DRILL_KINDS,
  DRILL_OPERATIONS,
  dueOf,
  lastDrillOf,
  makesCluster,
  missedWindow,
  nextAutoRebootMs,
  nextAutoUpdateMs,
  nextDrillMs,
  NOT_HEALTHY,
  operationIdOf,
  pendingUpdatesOf,
  POSITION_START,
  PositionLost,
  scheduleOf,
  VersionConflict,
  waitingOf,
  type ExistingCluster,
  type Position,
  type ScheduledOperation,
  type ScheduleEvent,
} from '@holdfast/domain';
import { rebootCluster, updateCluster } from '@holdfast/workflows/operations';
import { Inject, Injectable } from '@nestjs/common';
import { v4 } from 'uuid';
import { API_DEPENDENCIES, type ApiDependencies } from '../api-dependencies.js';
import { factOf } from '../http/requests.js';
import { toProblem } from '../problems/problem.js';
import { NOT_NOW, ScheduledStarts, schedulerContext } from './scheduled-starts.js';

const INTERVAL_MS = 5_000;
const PAGE = 500;
/** Most of the API's database connections stay free for requests. */
const CLUSTERS_AT_A_TIME = 4;
/** The events after which a cluster may have something to start sooner. */
const WAKING = ['MaintenanceWindowSet', 'OperationScheduled', 'ClusterDeployed'];
/** Refusals after which an operation keeps waiting. */
const PASSING = [NOT_NOW, NOT_HEALTHY, 'cluster-busy', 'concurrent-changes', 'log-not-listed'];
const RECOVERED = 'The control plane was recovered from a backup, so it is unknown whether the operation has run or was cancelled since.';

/** What a process remembers of a cluster. It only saves reads: every decision is made from the cluster's stream. */
interface Watched {
  wakeAtMs: number;
  /** Why the last attempt has not started anything. */
  obstacle?: string | undefined;
}

/** Starts scheduled operations when they are due. It runs in every API process, since that is where requests are checked, and needs no lock. */
@Injectable()
export class Scheduler {
  private position: Position = POSITION_START;
  /** By stream. */
  private readonly watched = new Map<string, Watched>();

  constructor(
    @Inject(API_DEPENDENCIES) private readonly ports: ApiDependencies,
    @Inject(ScheduledStarts) private readonly starts: ScheduledStarts,
  ) {}

  /** Runs until the signal is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.tick().catch((error: unknown) => this.ports.logger.warn({ err: error }, 'Scheduled operations cannot be checked; retrying.'));
      await delay(INTERVAL_MS, undefined, { signal }).catch(() => undefined); // Only the signal ends it early.
    }
  }

  /** Takes one step for each cluster that has something due. */
  async tick(): Promise<void> {
    await this.catchUp();
    const nowMs = (await this.ports.store.now()).getTime();
    const due = [...this.watched].filter(([, { wakeAtMs }]) => wakeAtMs <= nowMs).values();
    const work = async (): Promise<void> => {
      for (const [stream, watched] of due) {
        await this.visit(stream, watched).catch((error: unknown) => {
          // After a conflict, the next round decides again.
          if (error instanceof VersionConflict) return;
          watched.obstacle = 'An error occurred: see the API’s log.';
          this.ports.logger.warn({ err: error, stream }, 'A scheduled operation cannot be started; retrying.');
        });
      }
    };
    await Promise.all(Array.from({ length: CLUSTERS_AT_A_TIME }, work));
  }

  private async catchUp(): Promise<void> {
    try {
      for (let isFull = true; isFull;) {
        const { facts, next } = await this.ports.store.readAll({ after: this.position, limit: PAGE, types: WAKING, streamPrefix: CLUSTER_STREAM_PREFIX });
        for (const { stream } of facts) this.watched.set(stream, { wakeAtMs: 0 });
        [this.position, isFull] = [next, facts.length === PAGE];
      }
    } catch (error) {
      if (error instanceof PositionLost) this.position = POSITION_START;
      throw error;
    }
  }

  private async visit(stream: string, watched: Watched): Promise<void> {
    const { store } = this.ports;
    const [known, now] = [await store.readState(stream, CLUSTER_FOLD), await store.now()];
    if (known === undefined || known.state.status === 'absent') return void this.watched.delete(stream);
    const cluster = known.state;
    const events = await this.step(cluster, now, watched);
    const facts = events.map((event) => factOf(event, schedulerContext(cluster, `schedule.${cluster.id}`)));
    if (facts.length > 0) return void (await store.append(stream, known.last.version, facts));
    const startsMs = waitingOf(cluster).map((entry) => dueOf(cluster, entry).startMs);
    const drillsMs = DRILL_KINDS.map((drill) => nextDrillMs(cluster, drill, now));
    watched.wakeAtMs = Math.min(nextAutoUpdateMs(cluster, now), nextAutoRebootMs(cluster, now), ...drillsMs, ...startsMs);
    if (watched.wakeAtMs > now.getTime()) watched.obstacle = undefined;
    if (watched.wakeAtMs === Infinity) this.watched.delete(stream);
  }

  /** Starts at most one operation, and returns what is to be recorded. */
  private async step(cluster: ExistingCluster, now: Date, watched: Watched): Promise<ScheduleEvent[]> {
    // A copy is accepted in a stream of its own, so a cancellation at that moment causes no conflict.
    for (const entry of scheduleOf(cluster).operations.filter(({ state, kind }) => state === 'cancelled' && makesCluster(kind))) {
      if (await this.hasStarted(entry)) return [{ type: 'ScheduledOperationStarted', data: aboutScheduled(cluster, entry) }];
    }
    const waiting = waitingOf(cluster);
    const settled = (await Promise.all(waiting.map((entry) => this.settle(cluster, entry, now, watched)))).flat();
    if (settled.length > 0) return settled;
    const due = waiting.filter((each) => dueOf(cluster, each).startMs <= now.getTime());
    // A recurring reboot comes late: it loads what an update has installed, and may wait for a cure that somebody has scheduled.
    const other = due.find(({ origin }) => origin !== 'auto-reboot' && origin !== 'auto-drill');
    if (other === undefined && (await this.isUpdateDue(cluster, now))) return [recurring(cluster, updateCluster.name, 'auto-update')];
    const first = other ?? due.find(({ origin }) => origin === 'auto-reboot');
    if (first !== undefined) return (await this.start(cluster, first, now, watched)) ?? [];
    const added = cluster.status === 'running' ? newRecurrences(cluster, now) : [];
    if (added.length > 0) return added;
    // Drills come last, and one that has to wait does not hold up the others.
    for (const drill of due) {
      const events = await this.start(cluster, drill, now, watched);
      if (events !== undefined) return events;
    }
    return [];
  }

  /** Returns undefined if the operation keeps waiting. */
  private async start(cluster: ExistingCluster, entry: ScheduledOperation, now: Date, watched: Watched): Promise<ScheduleEvent[] | undefined> {
    const about = aboutScheduled(cluster, entry);
    try {
      await this.starts.start(cluster, entry, now);
      return makesCluster(entry.kind) ? [{ type: 'ScheduledOperationStarted', data: about }] : [];
    } catch (error) {
      const problem = toProblem(error);
      if (problem === undefined) throw error;
      watched.obstacle = problem.detail;
      if (problem.status >= 500 || PASSING.includes(problem.code)) return undefined;
      // Another process may have started it, and so be the cause of the refusal.
      if (await this.hasStarted(entry)) return [];
      return [{ type: 'ScheduledOperationRefused', data: { ...about, cause: problem.detail } }];
    }
  }

  /** Returns the event for an operation that must not be started now, although it waits. */
  private async settle(cluster: ExistingCluster, entry: ScheduledOperation, now: Date, { obstacle }: Watched): Promise<ScheduleEvent[]> {
    const about = aboutScheduled(cluster, entry);
    if (await this.hasStarted(entry)) return [{ type: 'ScheduledOperationStarted', data: about }];
    const recovery = (await this.ports.store.readStream(CONTROL_PLANE_STREAM)).at(-1);
    if (recovery !== undefined && recovery.at >= entry.scheduled.at) return [{ type: 'ScheduledOperationRefused', data: { ...about, cause: RECOVERED } }];
    return dueOf(cluster, entry).endMs <= now.getTime() ? [missedWindow(cluster, entry, obstacle ?? 'Holdfast may not have been running.')] : [];
  }

  private async hasStarted({ id }: ScheduledOperation): Promise<boolean> {
    return (await this.ports.store.readOperationBounds(id)).length > 0;
  }

  private async isUpdateDue(cluster: ExistingCluster, now: Date): Promise<boolean> {
    if (cluster.status !== 'running' || nextAutoUpdateMs(cluster, now) > now.getTime()) return false;
    return pendingUpdatesOf(cluster, await this.ports.readModels.updatesOf(cluster.id)).length > 0;
  }
}

/** The reboot that is due, or else the drills that are due and do not wait yet. */
const newRecurrences = (cluster: ExistingCluster, now: Date): ScheduleEvent[] => {
  if (nextAutoRebootMs(cluster, now) <= now.getTime()) return [recurring(cluster, rebootCluster.name, 'auto-reboot')];
  return DRILL_KINDS.filter((drill) => nextDrillMs(cluster, drill, now) <= now.getTime())
    .map((drill) => DRILL_OPERATIONS[drill])
    .filter((kind) => lastDrillOf(cluster, kind)?.state !== 'waiting')
    .map((kind) => recurring(cluster, kind, 'auto-drill'));
};

const recurring = ({ id: clusterId, name }: ExistingCluster, kind: string, origin: 'auto-update' | 'auto-reboot' | 'auto-drill'): ScheduleEvent => ({
  type: 'OperationScheduled',
  data: { clusterId, order: { id: operationIdOf(kind, name, v4()), kind, origin } },
});
