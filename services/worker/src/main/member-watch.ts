import { randomUUID } from 'node:crypto';
import {
  ALERT_RULES,
  ALERTS_FOLD,
  alertsStream,
  CONTROL_PLANE,
  lostMemberAlert,
  memberCertificateAlert,
  memberDiskAlert,
  MOVES_STREAM,
  neededMove,
  REBOOTING,
  ROW_OPERATIONS,
  SAME_MOVE_INTERVAL_MS,
  type Clock,
  type ControlPlaneMember,
  type ControlPlaneMembers,
  type ControlPlaneMoveStarted,
  type EventStore,
  type ExistingCluster,
  type RecordedFact,
} from '@holdfast/domain';
import type { NodeReadings } from '@holdfast/infra/read-models';
import type { Logger } from 'pino';
import { readJournal } from '../shared/dispatch-table.js';
import { reportOwnAlert } from '../shared/own-alerts.js';
import { repeat } from '../shared/repeat.js';

const INTERVAL_MS = 5_000;
/** Listing all hosts reads a stream for each. */
const HOSTS_AGE_MS_MAX = 60_000;
/** A move interrupts the API and the watcher, so its cause must have lasted, and no fault may be younger. */
const SETTLED_MS = 60_000;
const LOST_MS = ALERT_RULES['node-down'].forSeconds * 1000;
/** For a server that an operation may be rebooting, or a command restarting. */
const REBOOT_MS = 15 * 60_000;
const CAUSE = 'member:';

export interface MemberWatchParts {
  readonly controlPlane: ControlPlaneMembers;
  readonly store: EventStore;
  readonly readings: Pick<NodeReadings, 'of'>;
  readonly clusters: () => readonly ExistingCluster[];
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
}

/** Raises an alert for a member that is not healthy, and moves Holdfast off a server that a cluster needs. Runs beside the leader. */
export class MemberWatch {
  /** When each condition that still holds was first seen. */
  private sinceMs = new Map<string, number>();

  constructor(private readonly parts: MemberWatchParts) {}

  run(signal: AbortSignal): Promise<void> {
    return repeat({ name: 'Watching the members', intervalMs: INTERVAL_MS, signal, logger: this.parts.logger }, () => this.look());
  }

  async look(): Promise<void> {
    const members = await this.parts.controlPlane.look(HOSTS_AGE_MS_MAX);
    const nowMs = this.parts.clock.now().getTime();
    const [faulty, move] = [members.filter(({ problem }) => problem !== undefined), neededMove(members)];
    const isChanging = move !== undefined && (await this.isAnyWorkedOn(members.flatMap(({ machine }) => machine?.cluster ?? [])));
    const conditions = [...faulty.map(({ name }) => name), ...(move === undefined || isChanging ? [] : [move.cause])];
    this.sinceMs = new Map(conditions.map((key) => [key, this.sinceMs.get(key) ?? nowMs]));
    const lastedMs = (key: string): number => nowMs - (this.sinceMs.get(key) ?? nowMs);
    const isExpected = ({ isBeingChanged, machine }: ControlPlaneMember): boolean =>
      isBeingChanged ?? REBOOTING.includes(machine?.cluster.busyWith?.kind ?? '');
    await this.report(faulty, (member) => lastedMs(member.name) >= (isExpected(member) ? REBOOT_MS : LOST_MS));
    if (move !== undefined && lastedMs(move.cause) >= SETTLED_MS && (await this.isIdle(nowMs))) await this.move(move);
  }

  /** Also resolves the alert of a member that was replaced. */
  private async report(faulty: readonly ControlPlaneMember[], hasLasted: (member: ControlPlaneMember) => boolean): Promise<void> {
    const { store, clock, controlPlane } = this.parts;
    for (const member of faulty.filter(hasLasted)) await reportOwnAlert(store, `${CAUSE}${member.name}`, lostMemberAlert(member), clock.now());
    const open = (await store.readState(alertsStream(CONTROL_PLANE.id), ALERTS_FOLD))?.state.open ?? [];
    const over = open.filter(({ cause }) => cause.startsWith(CAUSE) && faulty.every(({ name }) => cause !== `${CAUSE}${name}`));
    for (const { cause } of over) await reportOwnAlert(store, cause, undefined, clock.now());
    const resources = await controlPlane.resources();
    await reportOwnAlert(store, 'member-disk', memberDiskAlert(resources), clock.now());
    await reportOwnAlert(store, 'member-certificate', memberCertificateAlert(resources, clock.now()), clock.now());
  }

  /** A new fault may need a failover in a moment. Backups do not count: they resume, and among many clusters one is always running. */
  private async isIdle(nowMs: number): Promise<boolean> {
    const { clusters, readings } = this.parts;
    const found = [...(await readings.of(clusters().map(({ id }) => id))).values()].flatMap(({ nodes }) => nodes);
    const hasNewFault = found.some(({ condition, since }) => condition === 'unreachable' && nowMs - Date.parse(since) < SETTLED_MS);
    return !hasNewFault && !(await this.isAnyWorkedOn(clusters()));
  }

  /** An operation that waits for a person loses nothing by a move. One that is only late may be in the middle of a copy. */
  private async isAnyWorkedOn(clusters: readonly ExistingCluster[]): Promise<boolean> {
    const rowWork = clusters.flatMap(({ backupWork }) => backupWork ?? []).filter(({ kind }) => ROW_OPERATIONS.includes(kind));
    for (const { operationId } of [...clusters.flatMap(({ busyWith }) => busyWith ?? []), ...rowWork]) {
      const { stuck } = (await readJournal(this.parts.store, operationId)).journal;
      if (stuck === undefined || stuck.problem.code === 'deadline-exceeded') return true;
    }
    return false;
  }

  /** Recorded first, since the move ends this process, and the next leader must not repeat one that did not last. */
  private async move(data: ControlPlaneMoveStarted['data']): Promise<void> {
    const { store, controlPlane, logger } = this.parts;
    const moves = (await store.readStream(MOVES_STREAM)) as RecordedFact<ControlPlaneMoveStarted>[];
    const same = moves.findLast((earlier) => earlier.data.cause === data.cause);
    if (same !== undefined && (await store.now()).getTime() - Date.parse(same.at) < SAME_MOVE_INTERVAL_MS) return;
    const meta = { actor: 'system:watcher', correlationId: MOVES_STREAM };
    await store.append(MOVES_STREAM, moves.at(-1)?.version ?? 'no-stream', [
      { id: randomUUID(), type: 'ControlPlaneMoveStarted', data, schemaVersion: 1, meta },
    ]);
    logger.info(data, 'Holdfast is moving to a server that no cluster needs.');
    await controlPlane.moveTo(data.to);
  }
}
