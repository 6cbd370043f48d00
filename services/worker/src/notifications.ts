import { clusterStream, operationStream, PositionLost, type Clock, type ClusterEvent, type EventStore, type Notification, type Notifier, type Position, type RecordedFact } from '@holdfast/domain';
import { whileLocked, type Storage } from '@holdfast/infra/storage';
import type { Logger } from 'pino';
import { KEEPER } from './backup-keeper.js';
import { END_TYPES, isEnd } from './dispatch-table.js';
import { pause, repeat } from './repeat.js';

/** Advisory lock of the one worker that sends: "note" in ASCII. */
const SENDER_LOCK = 0x6e6f7465;
const RETRY_MS_MIN = 1_000;
const RETRY_MS_MAX = 5 * 60_000;
/** Older notifications are dropped, so that one which is always refused does not block its channel for ever. */
const AGE_MS_MAX = 24 * 60 * 60_000;

/** Reports the end of operations, and problems with backups, on each channel, in order and at least once. Each channel has its own checkpoint, so one that fails does not delay another. */
export class Notifications {
  constructor(
    private readonly storage: Pick<Storage, 'store' | 'pool'>,
    private readonly notifiers: readonly Notifier[],
    private readonly clock: Clock,
    private readonly logger: Pick<Logger, 'warn'>,
  ) {}

  /** Runs until the signal is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const { storage: { pool }, notifiers, logger } = this;
    if (notifiers.length === 0) return;
    const rhythm = { name: 'Sending notifications', intervalMs: RETRY_MS_MIN, logger };
    await repeat({ ...rhythm, signal }, async () => {
      await whileLocked(pool, SENDER_LOCK, async (lost) => {
        const sending = AbortSignal.any([signal, lost]);
        await Promise.all(notifiers.map((notifier) => repeat({ ...rhythm, signal: sending }, () => this.follow(notifier, sending))));
      });
    });
  }

  private async follow(notifier: Notifier, signal: AbortSignal): Promise<void> {
    const { store, pool } = this.storage;
    const { rows } = await pool.query<{ position: Position }>('select position from notifications.checkpoints where channel = $1', [notifier.channel]);
    // A new channel does not report the past.
    const after = rows[0]?.position ?? (await this.save(notifier, await store.head()));
    try {
      for await (const { facts } of store.subscribe({ after, types: [...END_TYPES, 'BackupProblemFound', 'BackupProblemSolved'], signal })) {
        for (const fact of facts) {
          const isRoutine = fact.type === 'OperationSucceeded' && fact.meta.actor === KEEPER;
          if (!isRoutine) await this.deliver(notifier, await (isEnd(fact) ? notificationOf(store, fact) : backupAlertOf(store, fact)), signal);
          await this.save(notifier, fact.position);
        }
      }
    } catch (error) {
      // The event store was restored from a backup.
      if (error instanceof PositionLost) await this.save(notifier, await store.head());
      throw error;
    }
  }

  private async deliver(notifier: Notifier, notification: Notification, signal: AbortSignal): Promise<void> {
    const about = { channel: notifier.channel, subject: notification.subject };
    for (let pauseMs = RETRY_MS_MIN; this.clock.now().getTime() - Date.parse(notification.timestamp) < AGE_MS_MAX; pauseMs = Math.min(2 * pauseMs, RETRY_MS_MAX)) {
      signal.throwIfAborted();
      try {
        return await notifier.send(notification);
      } catch (error) {
        this.logger.warn({ ...about, err: error }, `A notification was not delivered; it is tried again in ${pauseMs} ms.`);
      }
      await pause(pauseMs, signal);
    }
    this.logger.warn(about, 'A notification was not delivered within a day, and is dropped.');
  }

  private async save({ channel }: Notifier, position: Position): Promise<Position> {
    await this.storage.pool.query('insert into notifications.checkpoints values ($1, $2) on conflict (channel) do update set position = $2', [channel, position]);
    return position;
  }
}

type DataOf<T> = Extract<ClusterEvent, { type: T }>['data'];

const notificationOf = async (store: EventStore, fact: RecordedFact): Promise<Notification> => {
  const end = fact.data as DataOf<(typeof END_TYPES)[number]>;
  const { operationId, clusterId, kind, durationMs } = end;
  const [cluster, journal] = await Promise.all([nameOf(store, clusterId), store.readStream(operationStream(operationId))]);
  const outcome = fact.type.replace('Operation', '').toLowerCase();
  const notices = journal.flatMap(({ data }) => (data as { result?: { notice?: string } | null }).result?.notice ?? []);
  // Only the first line: the rest quotes server logs.
  const problem = 'problem' in end ? { step: end.step, code: end.problem.code, message: end.problem.message.split('\n')[0] } : undefined;
  const subject = `${kind} of ${cluster}: ${outcome}`;
  return {
    id: fact.id,
    type: `operation.${outcome}`,
    timestamp: fact.at,
    subject,
    text: [subject, ...notices, ...(problem ? [`Step ${problem.step}: ${problem.message}`] : []), `Details: ./holdfast operations show ${operationId}`].join('\n'),
    data: { operationId, kind, clusterId, cluster, actor: fact.meta.actor, durationMs, notices, problem },
  };
};

const backupAlertOf = async (store: EventStore, { id, at, data }: RecordedFact): Promise<Notification> => {
  const { clusterId, problem: told } = data as { clusterId: string; problem?: string };
  const [cluster, problem] = [await nameOf(store, clusterId), told?.split('\n')[0]];
  const outcome = problem === undefined ? 'recovered' : 'failing';
  const subject = `backups of ${cluster}: ${outcome}`;
  return { id, type: `backups.${outcome}`, timestamp: at, subject, text: [subject, ...(problem ? [problem] : []), `Details: ./holdfast backups show ${cluster}`].join('\n'), data: { clusterId, cluster, problem } };
};

const nameOf = async (store: EventStore, clusterId: string): Promise<string> => {
  const [requested] = await store.readStream(clusterStream(clusterId), { limit: 1 });
  return (requested?.data as DataOf<'ClusterRequested'> | undefined)?.name ?? clusterId;
};
