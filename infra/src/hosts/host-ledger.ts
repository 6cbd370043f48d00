import {
  HOST_FOLD,
  HOST_STREAM_PREFIX,
  HostRefused,
  hostStream,
  POSITION_START,
  VersionConflict,
  type Decision,
  type EventStore,
  type FactMetadata,
  type Host,
  type HostEvent,
  type HostRefusalCode,
  type Position,
  type RegisteredHost,
} from '@holdfast/domain';
import { v4 } from 'uuid';
import pLimit from 'p-limit';

const ATTEMPTS_MAX = 10;
/** A list of all hosts must leave most connections of the pool to others. */
const READS_AT_ONCE = 4;

/** A host, the version of its stream, and where in the global order its last fact stands. */
export interface HostHistory {
  readonly host: Host;
  readonly version: number;
  readonly position: Position;
}

/** Hosts' streams: read from snapshots, and changed by decisions of the domain. */
export class HostLedger {
  private readonly inTurn = pLimit(1);
  private nextListing: Promise<RegisteredHost[]> | undefined;

  constructor(private readonly store: EventStore) {}

  async load(hostId: string): Promise<HostHistory> {
    const known = await this.store.readState(hostStream(hostId), HOST_FOLD);
    return { host: known?.state ?? HOST_FOLD.initial, version: known?.last.version ?? -1, position: known?.last.position ?? POSITION_START };
  }

  /** All registered hosts, by id. Concurrent callers share a reading, but only one that begins after their call, so nobody gets an older state. */
  registered(): Promise<RegisteredHost[]> {
    const begin = (): Promise<RegisteredHost[]> => {
      this.nextListing = undefined;
      return this.readAll();
    };
    this.nextListing ??= this.inTurn(begin);
    return this.nextListing;
  }

  private async readAll(): Promise<RegisteredHost[]> {
    const ids = await this.ids();
    const histories: HostHistory[] = [];
    for (let at = 0; at < ids.length; at += READS_AT_ONCE) histories.push(...(await Promise.all(ids.slice(at, at + READS_AT_ONCE).map((id) => this.load(id)))));
    return histories.map(({ host }) => host).filter((host) => host.status === 'registered');
  }

  /** Ids of all hosts that were ever registered, sorted. */
  async ids(): Promise<readonly string[]> {
    return (await this.store.listStreams(HOST_STREAM_PREFIX)).map((stream) => stream.slice(HOST_STREAM_PREFIX.length));
  }

  /** Decides on the latest state, and retries after a version conflict. Throws HostRefused. */
  async change(hostId: string, decide: (host: Host) => Decision<HostEvent, HostRefusalCode>, meta: FactMetadata): Promise<HostHistory> {
    for (let attempt = 1; ; attempt += 1) {
      const { host, version } = await this.load(hostId);
      const decision = decide(host);
      if (!decision.accepted) throw new HostRefused(decision.refusal);
      if (decision.events.length > 0 && !(await this.append(hostId, version, decision.events, meta, attempt))) continue;
      return this.load(hostId);
    }
  }

  private async append(hostId: string, version: number, events: readonly HostEvent[], meta: FactMetadata, attempt: number): Promise<boolean> {
    try {
      const facts = events.map((event) => ({ id: v4(), type: event.type, schemaVersion: 1, data: event.data, meta }));
      await this.store.append(hostStream(hostId), version < 0 ? 'no-stream' : version, facts);
      return true;
    } catch (error) {
      if (!(error instanceof VersionConflict) || attempt >= ATTEMPTS_MAX) throw error;
      return false;
    }
  }
}
