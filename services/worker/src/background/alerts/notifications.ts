import { fileURLToPath } from 'node:url';
import { factId } from '@holdfast/activities';
import {
  ALERT_RULES, ALERT_SETTINGS_STREAM_PREFIX, ALERT_TYPES, alertSettingsStream, clusterStream, DEFAULT_PROJECT, KEEPER, messageOf, NotificationRefused, operationStream, PositionLost,
  projectOfCluster, type AlertChannel, type AlertEvent, type AlertSettingsEvent, type AuditEvent, type Clock, type ClusterEvent, type EventStore, type Notification, type Notifier,
  POSITION_START, type Position, type RecordedFact,
} from '@holdfast/domain';
import { withCommandName, withCommandNameIn } from '@holdfast/domain/grammar';
import { isInstalledPackage, withCommandsIn } from '@holdfast/infra/configuration';
import type { ProjectChannels } from '@holdfast/infra/notifiers';
import { whileLocked, type Storage } from '@holdfast/infra/storage';
import type { Logger } from 'pino';
import { END_TYPES, isEnd } from '../../shared/dispatch-table.js';
import { pause, repeat } from '../../shared/repeat.js';

/** Advisory lock of the one worker that sends: "note" in ASCII. */
const SENDER_LOCK = 0x6e6f7465;
const RETRY_MS_MIN = 1_000;
const RETRY_MS_MAX = 5 * 60_000;
/** Older reports of operations are dropped. Alerts never are. */
const AGE_MS_MAX = 24 * 60 * 60_000;
const CHANNELS_INTERVAL_MS = 2_000;
/** A channel that gets no message still moves on, so that it has little to read when it does. */
const IDLE_MS = 10 * 60_000;
const PAGE = 100;
const CACHED_CLUSTERS_MAX = 20_000;
const PROBLEM_CHARACTERS_MAX = 500;
/** A message is skipped when its channel has refused it so often in a row, has then accepted another, and has refused it so often again. */
const REFUSALS_MIN = 3;
const AUDIT_FAILED = 'AuditVerificationFailed' satisfies AuditEvent['type'];
const TYPES = [...ALERT_TYPES, AUDIT_FAILED, ...END_TYPES, 'BackupProblemFound', 'BackupProblemSolved'];
const CHANNEL_TYPES: readonly string[] = ['AlertChannelAdded', 'AlertChannelRemoved'] satisfies AlertSettingsEvent['type'][];

/** A channel of a project. It gets the messages after `position`. */
interface AddedChannel {
  readonly project: string;
  readonly channel: AlertChannel;
  readonly position: Position;
}

interface Channel {
  readonly notifier: Notifier;
  /** The channels of the environment belong to no project, and get the messages of all. */
  readonly added?: AddedChannel;
  /** Ids of the facts whose messages it has accepted ahead of their turn. */
  readonly sentEarly: Set<string>;
  /** Aborted when there is a message for it. */
  idle?: AbortController;
}

/** Sends messages on each channel, in order and at least once. Each channel has its own checkpoint, so one that fails does not delay another. */
export class Notifications {
  private readonly channels = new Set<Channel>();
  /** Counts what may have changed the projects' channels. */
  private changes = 0;
  /** By cluster id. A cluster never changes its project. */
  private readonly projects = new Map<string, string>();

  constructor(
    private readonly storage: Pick<Storage, 'store' | 'pool'>,
    private readonly notifiers: readonly Notifier[],
    private readonly clock: Clock,
    private readonly logger: Pick<Logger, 'warn'>,
    private readonly ofProjects?: Pick<ProjectChannels, 'notifier'>,
  ) {}

  /** Runs until the signal is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    await this.keep(signal, async () => {
      await whileLocked(this.storage.pool, SENDER_LOCK, async (lost) => {
        const sending = AbortSignal.any([signal, lost]);
        await Promise.all([this.keep(sending, () => this.wakeChannels(sending)), this.serveProjects(sending), ...this.notifiers.map((notifier) => this.serve({ notifier, sentEarly: new Set() }, sending))]);
      });
    });
  }

  private keep(signal: AbortSignal, work: () => Promise<void>, intervalMs = RETRY_MS_MIN): Promise<void> {
    return repeat({ name: 'Sending notifications', intervalMs, signal, logger: this.logger }, work);
  }

  /** One subscription serves all channels, since each holds a connection. */
  private async wakeChannels(signal: AbortSignal): Promise<void> {
    const { store } = this.storage;
    const after = await store.head();
    this.changes += 1;
    for (const { idle } of this.channels) idle?.abort();
    for await (const { facts } of store.subscribe({ after, types: [...TYPES, ...CHANNEL_TYPES], signal })) {
      if (facts.some(({ type }) => CHANNEL_TYPES.includes(type))) this.changes += 1;
      for (const channel of this.channels) if ((await this.wantedBy(channel, facts)).length > 0) channel.idle?.abort();
    }
  }

  /** Serves each channel of a project until it is removed. */
  private async serveProjects(signal: AbortSignal): Promise<void> {
    const { ofProjects, storage: { store } } = this;
    if (ofProjects === undefined) return;
    const served = new Map<string, { readonly removed: AbortController; readonly done: Promise<void> }>();
    let seenChanges = -1;
    await this.keep(signal, async () => {
      const { changes } = this;
      if (changes === seenChanges) return;
      const channels = await readChannels(store);
      seenChanges = changes;
      for (const [id, { removed }] of served) if (!channels.has(id)) removed.abort();
      for (const [id, added] of channels) {
        if (served.has(id)) continue;
        const removed = new AbortController();
        served.set(id, { removed, done: this.serve({ notifier: ofProjects.notifier(id, added.channel.reports), added, sentEarly: new Set() }, AbortSignal.any([signal, removed.signal])).finally(() => served.delete(id)) });
      }
    }, CHANNELS_INTERVAL_MS);
    await Promise.all([...served.values()].map(({ done }) => done));
  }

  private async serve(channel: Channel, signal: AbortSignal): Promise<void> {
    this.channels.add(channel);
    await this.keep(signal, () => this.follow(channel, signal));
    this.channels.delete(channel);
  }

  private async follow(channel: Channel, signal: AbortSignal): Promise<void> {
    const { store, pool } = this.storage;
    const { notifier } = channel;
    const { rows } = await pool.query<{ position: Position }>('select position from notifications.checkpoints where channel = $1', [notifier.channel]);
    // A new channel does not report the past.
    let after = rows[0]?.position ?? (await this.save(notifier, await store.now(), channel.added?.position ?? (await store.head())));
    try {
      while (!signal.aborted) {
        channel.idle = new AbortController();
        const [readAt, head] = await Promise.all([store.now(), store.head()]);
        const { facts, next } = await store.readAll({ after, limit: PAGE, types: typesFor(notifier) });
        const isDone = next >= head || next === after;
        // After a restore the channel goes on from the saved time, so that must not pass a fact which is still to be sent.
        const pageEndMs = Math.min(readAt.getTime(), ...(isDone ? [] : facts.slice(-1).map(({ at }) => Date.parse(at))));
        const wanted = await this.wantedBy(channel, facts);
        for (const [index, fact] of wanted.entries()) {
          if (!channel.sentEarly.delete(fact.id)) await this.deliver(channel, fact, signal);
          await this.save(notifier, new Date(Math.min(pageEndMs, ...wanted.slice(index + 1).map(({ at }) => Date.parse(at)))), fact.position);
        }
        if (next !== after) after = await this.save(notifier, new Date(pageEndMs), next);
        if (isDone) await pause(IDLE_MS, AbortSignal.any([signal, channel.idle.signal]));
      }
    } catch (error) {
      if (error instanceof PositionLost) await this.rewind(notifier);
      throw error;
    }
  }

  /** The end of an operation names only its cluster, so a project's channel must look up whose that is. */
  private async wantedBy(channel: Channel, facts: readonly RecordedFact[]): Promise<RecordedFact[]> {
    const { added } = channel;
    const wanted: RecordedFact[] = [];
    for (const fact of facts.filter((each) => isFor(channel, each))) {
      if (added === undefined || !isEnd(fact) || (await this.projectOf((fact.data as { clusterId: string }).clusterId)) === added.project) wanted.push(fact);
    }
    return wanted;
  }

  private async projectOf(clusterId: string): Promise<string> {
    const project = this.projects.get(clusterId) ?? (await namesOf(this.storage.store, clusterId)).project;
    if (this.projects.size >= CACHED_CLUSTERS_MAX) this.projects.clear();
    this.projects.set(clusterId, project);
    return project;
  }

  /** After a restore of the event store: moves the checkpoint to just before the first fact that is newer than the channel's last read. */
  private async rewind(notifier: Notifier): Promise<void> {
    const { store, pool } = this.storage;
    const { rows } = await pool.query<{ read_at: Date }>('select read_at from notifications.checkpoints where channel = $1', [notifier.channel]);
    const readAt = rows[0]?.read_at ?? (await store.now());
    let after = POSITION_START;
    for (;;) {
      const { facts, next } = await store.readAll({ after, limit: PAGE, types: typesFor(notifier) });
      const first = facts.findIndex(({ at }) => Date.parse(at) >= readAt.getTime());
      if (first !== -1 || next === after) return void (await this.save(notifier, readAt, facts[first - 1]?.position ?? after));
      after = next;
    }
  }

  /** Returns when the channel has accepted the fact's message, or the message is given up. */
  private async deliver(channel: Channel, fact: RecordedFact, signal: AbortSignal): Promise<void> {
    const { notifier } = channel;
    const notification = await messageFor(this.storage.store, fact);
    const about = { channel: notifier.channel, subject: notification.subject };
    const isWanted = (): boolean => /^(?:alert|audit)\./.test(notification.type) || this.clock.now().getTime() - Date.parse(notification.timestamp) < AGE_MS_MAX;
    let [refusals, takesOthers] = [0, false];
    const tried = new Set<string>();
    for (let pauseMs = RETRY_MS_MIN; isWanted(); pauseMs = Math.min(2 * pauseMs, RETRY_MS_MAX)) {
      signal.throwIfAborted();
      const idle = new AbortController();
      channel.idle = idle;
      try {
        return await notifier.send(notification);
      } catch (error) {
        const problem = messageOf(error).replaceAll('\0', '').slice(0, PROBLEM_CHARACTERS_MAX);
        refusals = error instanceof NotificationRefused ? refusals + 1 : 0;
        takesOthers &&= refusals > 0;
        if (takesOthers && refusals >= REFUSALS_MIN) return this.skip(channel, notification, problem);
        this.logger.warn({ ...about, err: error }, `A notification was not delivered; retrying in ${pauseMs} ms.`);
        await this.storage.pool.query('update notifications.checkpoints set problem = $2, failing_since = coalesce(failing_since, now()) where channel = $1', [notifier.channel, problem]);
      }
      const isSuspect = refusals >= REFUSALS_MIN;
      if (isSuspect && (await this.takesOther(channel, fact, tried))) [refusals, takesOthers, pauseMs] = [0, true, RETRY_MS_MIN / 2];
      else await pause(pauseMs, isSuspect ? AbortSignal.any([signal, idle.signal]) : signal);
    }
    this.logger.warn(about, 'A notification was not delivered within a day, and is dropped.');
  }

  /**
   * Sends a later message that is the first about its alert, so that no end overtakes its beginning. Reports whether the channel has accepted it.
   * @param tried ids of the facts whose turn it has been, since the channel may refuse several
   */
  private async takesOther(channel: Channel, refused: RecordedFact, tried: Set<string>): Promise<boolean> {
    const { store } = this.storage;
    const topicOf = ({ id, data }: RecordedFact): string => (data as Partial<AlertEvent['data']>).alert?.id ?? id;
    const topics = new Set([topicOf(refused)]);
    let other: RecordedFact | undefined;
    for (let [after, head] = [refused.position, await store.head()]; after < head; ) {
      const { facts, next } = await store.readAll({ after, limit: PAGE, types: typesFor(channel.notifier) });
      for (const fact of await this.wantedBy(channel, facts)) {
        if (!topics.has(topicOf(fact)) && !tried.has(fact.id)) other = fact;
        topics.add(topicOf(fact));
      }
      after = next === after ? head : next;
    }
    if (other === undefined) {
      tried.clear();
      return false;
    }
    tried.add(other.id);
    // It is sent again even if it was accepted before: only a fresh answer shows that the channel works now.
    const isAccepted = await channel.notifier.send(await messageFor(store, other)).then(() => true, () => false);
    if (isAccepted) channel.sentEarly.add(other.id);
    return isAccepted;
  }

  private async skip({ notifier, added }: Channel, { id, subject }: Notification, problem: string): Promise<void> {
    this.logger.warn({ channel: notifier.channel, subject, problem }, 'A channel refuses this notification and accepts others, so it is skipped.');
    if (added === undefined) return;
    const { project, channel } = added;
    const skipped: AlertSettingsEvent = { type: 'AlertMessageSkipped', data: { project, channel, subject, problem } };
    await this.storage.store.append(alertSettingsStream(project), 'any', [{ id: factId(channel.id, id), ...skipped, schemaVersion: 1, meta: { actor: 'system:alerts', correlationId: id } }]);
  }

  /** @param readAt a time of the event store that is not later than any fact which is still to be sent */
  private async save({ channel }: Notifier, readAt: Date, position: Position): Promise<Position> {
    await this.storage.pool.query(
      `insert into notifications.checkpoints (channel, position, read_at) values ($1, $2, $3)
       on conflict (channel) do update set position = $2, read_at = $3, problem = null, failing_since = null`,
      [channel, position, readAt],
    );
    return position;
  }
}

/** By id. They are read from the facts, so that messages are sent while the read models are behind or are being rebuilt. */
const readChannels = async (store: EventStore): Promise<ReadonlyMap<string, AddedChannel>> => {
  const channels = new Map<string, AddedChannel>();
  for (const stream of await store.listStreams(ALERT_SETTINGS_STREAM_PREFIX)) {
    for (const fact of await store.readStream(stream)) {
      const { type, data } = fact as unknown as AlertSettingsEvent;
      if (type === 'AlertChannelAdded') channels.set(data.channel.id, { ...data, position: fact.position });
      if (type === 'AlertChannelRemoved') channels.delete(data.channel.id);
    }
  }
  return channels;
};

const typesFor = ({ reports }: Notifier): string[] => TYPES.filter((type) => type === AUDIT_FAILED || reports.includes(ALERT_TYPES.includes(type) ? 'alerts' : 'operations'));

const isFor = ({ notifier, added }: Channel, { type, data, meta }: RecordedFact): boolean => {
  if (!typesFor(notifier).includes(type)) return false;
  if (type === AUDIT_FAILED) return added === undefined || added.project === DEFAULT_PROJECT;
  // A project learns of failing backups through the alert `backups`.
  if (added !== undefined && !ALERT_TYPES.includes(type) && !isEnd({ type })) return false;
  if (!ALERT_TYPES.includes(type)) return !(['OperationSucceeded', 'OperationCancelled'].includes(type) && meta.actor === KEEPER);
  const { isNews, alert } = data as AlertEvent['data'];
  return isNews === true && (added === undefined || added.project === alert.project);
};

const IS_PACKAGE = isInstalledPackage(fileURLToPath(new URL('../../../../..', import.meta.url)));

/** Those who read the messages of an installed package call it `holdfast`. */
const messageFor = async (store: EventStore, fact: RecordedFact): Promise<Notification> => {
  const message = await composeMessage(store, fact);
  return IS_PACKAGE ? { ...message, text: withCommandName('holdfast', message.text), data: withCommandNameIn('holdfast', message.data) } : message;
};

const composeMessage = async (store: EventStore, fact: RecordedFact): Promise<Notification> =>
  ALERT_TYPES.includes(fact.type) ? alertMessageOf(fact) : fact.type === AUDIT_FAILED ? auditAlertOf(fact) : isEnd(fact) ? notificationOf(store, fact) : backupAlertOf(store, fact);

const toldIn = (project: string, text: string): string => (project === DEFAULT_PROJECT ? text : withCommandsIn(project, text));

const auditAlertOf = ({ id, at, data }: RecordedFact): Notification => {
  const { findingCount, kinds } = data as Extract<AuditEvent, { type: typeof AUDIT_FAILED }>['data'];
  const subject = 'critical: the audit log does not match its seals';
  const advice = "What to do: Keep a copy of Holdfast's database and of the checkpoints, then see docs/explanation/audit.md.";
  return { id, type: 'audit.failing', timestamp: at, subject, text: [subject, `Findings: ${findingCount} (${kinds.join(', ')})`, '', advice, 'Command: ./holdfast audit verify'].join('\n'), data };
};

const alertMessageOf = ({ id, at, data }: RecordedFact): Notification => {
  const { id: alertId, cluster, project, rule, title, since, evidence, measure, advice, command, resolved } = (data as AlertEvent['data']).alert;
  const { severity } = ALERT_RULES[rule];
  const subject = `${resolved === undefined ? severity : 'resolved'}: ${cluster.name}: ${title}`;
  const value = measure === undefined ? [] : [`Value: ${measure.value} ${measure.unit} (limit: ${measure.limit} ${measure.unit})`];
  const lines = resolved === undefined
    ? [`Since: ${since}`, ...value, evidence, '', `What to do: ${advice}`, `Command: ${command}`, `To acknowledge: ./holdfast alerts acknowledge ${alertId}`]
    : [resolved.because, `It lasted from ${since} until ${resolved.at}.`, `Details: ./holdfast alerts show ${alertId}`];
  return {
    id,
    type: resolved === undefined ? 'alert.firing' : 'alert.resolved',
    timestamp: at,
    subject,
    text: toldIn(project, [subject, ...lines].join('\n')),
    data: { alertId, project, clusterId: cluster.id, cluster: cluster.name, rule, severity, since, evidence, measure, advice: toldIn(project, advice), command: toldIn(project, command), resolved },
  };
};

type DataOf<T> = Extract<ClusterEvent, { type: T }>['data'];

const notificationOf = async (store: EventStore, fact: RecordedFact): Promise<Notification> => {
  const end = fact.data as DataOf<(typeof END_TYPES)[number]>;
  const { operationId, clusterId, kind, durationMs } = end;
  const [{ cluster, project }, journal] = await Promise.all([namesOf(store, clusterId), store.readStream(operationStream(operationId))]);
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
    text: toldIn(project, [subject, ...notices, ...(problem ? [`Step ${problem.step}: ${problem.message}`] : []), `Details: ./holdfast operations show ${operationId}`].join('\n')),
    data: { operationId, kind, project, clusterId, cluster, actor: fact.meta.actor, durationMs, notices, problem },
  };
};

const backupAlertOf = async (store: EventStore, { id, at, data }: RecordedFact): Promise<Notification> => {
  const { clusterId, problem: told } = data as { clusterId: string; problem?: string };
  const [{ cluster, project }, problem] = [await namesOf(store, clusterId), told?.split('\n')[0]];
  const outcome = problem === undefined ? 'recovered' : 'failing';
  const subject = `backups of ${cluster}: ${outcome}`;
  return { id, type: `backups.${outcome}`, timestamp: at, subject, text: toldIn(project, [subject, ...(problem ? [problem] : []), `Details: ./holdfast backups show ${cluster}`].join('\n')), data: { clusterId, cluster, problem } };
};

const namesOf = async (store: EventStore, clusterId: string): Promise<{ cluster: string; project: string }> => {
  const [requested] = await store.readStream(clusterStream(clusterId), { limit: 1 });
  const data = requested?.data as DataOf<'ClusterRequested'> | undefined;
  return { cluster: data?.name ?? clusterId, project: projectOfCluster(data ?? {}) };
};
