// A cluster that speaks KurrentDB's gRPC protocol, from the definitions in the client package: appends, forward reads, subscriptions
// to $all, and gossip. Anything else is answered with UNIMPLEMENTED. It runs in the test's process, and keeps its events in memory.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Server as Listener, type Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import gossipService from '@eventstore/db-client/generated/gossip_grpc_pb.js';
import gossip from '@eventstore/db-client/generated/gossip_pb.js';
import shared from '@eventstore/db-client/generated/shared_pb.js';
import streamsService from '@eventstore/db-client/generated/streams_grpc_pb.js';
import streams, { type AppendReq, type AppendResp, type ReadReq, type ReadResp } from '@eventstore/db-client/generated/streams_pb.js';
import { Metadata, Server, ServerCredentials, status, type sendUnaryData, type ServerReadableStream, type ServerWritableStream } from '@grpc/grpc-js';
import { KurrentDbLog, sizeOf, type Expected, type LoggedEvent, type Outcome, type ProposedEvent } from './kurrentdb-log.js';

/** The default before version 25. */
const APPEND_BYTES_MAX = 1024 * 1024;
const SEARCH_WINDOW = 32;

export interface KurrentDbOptions {
  readonly nodes?: number;
  /** Without it the server is insecure, and has no users. */
  readonly secure?: { readonly key: string; readonly certificate: string; readonly login: string };
}

export class KurrentDbCluster {
  readonly log = new KurrentDbLog();
  readonly nodes: KurrentDbNode[] = [];
  /** Undefined during an election. */
  leader: KurrentDbNode | undefined;
  /** Called once in place of the next append to a stream with a hyphen. It may `commit`, and returns the error that the client gets, if any. */
  duringNextAppend: ((commit: () => void) => Refusal | undefined) | undefined;

  private constructor(readonly options: KurrentDbOptions) {}

  static async start(options: KurrentDbOptions = {}): Promise<KurrentDbCluster> {
    const cluster = new KurrentDbCluster(options);
    cluster.nodes.push(...Array.from({ length: options.nodes ?? 1 }, () => new KurrentDbNode(cluster)));
    await Promise.all(cluster.nodes.map((node) => node.start()));
    cluster.leader = cluster.nodes[0];
    return cluster;
  }

  get url(): string {
    const { secure } = this.options;
    return `esdb://${secure ? `${secure.login}@` : ''}${this.nodes.map(({ address }) => address).join(',')}?tls=${secure !== undefined}`;
  }

  /** Makes the next node that runs the leader. */
  elect(): void {
    const after = this.leader === undefined ? 0 : this.nodes.indexOf(this.leader) + 1;
    this.leader = [...this.nodes.slice(after), ...this.nodes].find(({ isAlive }) => isAlive);
    if (this.leader !== undefined) this.leader.replicatedUpTo = Infinity;
  }

  async restart(): Promise<void> {
    await this.stop();
    this.log.emptyCache();
    await Promise.all(this.nodes.map((node) => node.start()));
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill()));
  }
}

/** A gRPC status with its trailers. */
export class Refusal extends Error {
  readonly metadata = new Metadata();
  constructor(
    readonly code: status,
    readonly details: string,
    trailers: Record<string, string> = {},
  ) {
    super(details);
    for (const [name, value] of Object.entries(trailers)) this.metadata.set(name, value);
  }
}

/** What a leader answers when no majority has confirmed an append. The append may still be committed. */
export const commitTimeout = (): Refusal => new Refusal(status.ABORTED, 'Operation timed out: Commit phase timeout.');

const streamDeleted = (stream: string): Refusal =>
  new Refusal(status.FAILED_PRECONDITION, `Event stream '${stream}' is deleted.`, { exception: 'stream-deleted', 'stream-name': stream });

export class KurrentDbNode {
  /** Reads return only the events before this offset. A leader checks appends against later ones too, which it has written and not yet committed. */
  replicatedUpTo = Infinity;
  /** It was cut off while it led, and has not noticed yet. */
  believesItLeads = false;
  /** Its process is stopped: it accepts connections and answers nothing. */
  hangs = false;
  /** How long each event of a read takes to send, as large ones do. */
  eventMs = 0;
  /** These reads meet an exception, such as an error of the disk. */
  failingReads: 'none' | 'of-all' | 'every' = 'none';
  /** Before version 24 there is no result `InvalidPosition`, and no result comes with a reason. */
  isBeforeVersion24 = false;
  appends = 0;
  subscriptions = 0;
  private port = 0;
  private running: { listener: Listener; server: Server } | undefined;
  private readonly sockets = new Set<Socket>();

  constructor(private readonly cluster: KurrentDbCluster) {}

  get address(): string {
    return `localhost:${this.port}`;
  }

  get isAlive(): boolean {
    return this.running !== undefined && !this.hangs;
  }

  async start(): Promise<void> {
    const { secure } = this.cluster.options;
    const server = new Server({ 'grpc.max_receive_message_length': -1 });
    server.addService(streamsService.StreamsService, {
      append: (call: ServerReadableStream<AppendReq, AppendResp>, answer: sendUnaryData<AppendResp>) => void this.append(call).then((response) => answer(null, response), answer),
      read: (call: ServerWritableStream<ReadReq, ReadResp>) => void this.read(call).catch((error: unknown) => call.emit('error', error)),
    });
    server.addService(gossipService.GossipService, { read: (_: unknown, answer: sendUnaryData<unknown>) => this.hangs || answer(null, this.gossip()) });
    const injector = server.createConnectionInjector(secure ? ServerCredentials.createSsl(null, [{ private_key: Buffer.from(secure.key), cert_chain: Buffer.from(secure.certificate) }]) : ServerCredentials.createInsecure());
    const listener = createServer({ noDelay: true }, (socket) => {
      this.sockets.add(socket.on('close', () => this.sockets.delete(socket)));
      injector.injectConnection(socket);
    });
    await once(listener.listen(this.port, '127.0.0.1'), 'listening');
    this.port = (listener.address() as AddressInfo).port;
    this.running = { listener, server };
  }

  cutConnections(): void {
    for (const socket of this.sockets) socket.destroy();
  }

  async kill(): Promise<void> {
    const { running } = this;
    if (running === undefined) return;
    this.running = undefined;
    this.cutConnections();
    running.server.forceShutdown();
    await once(running.listener.close(), 'close');
  }

  /** A follower serves reads from its own copy and forwards appends, unless the call requires the leader. */
  private async admit(headers: Metadata): Promise<void> {
    const { leader, options } = this.cluster;
    if (this.hangs) await new Promise(() => undefined);
    if (options.secure !== undefined) {
      const [given] = headers.get('authorization');
      if (given === undefined) throw new Refusal(status.PERMISSION_DENIED, 'Access Denied', { exception: 'access-denied' });
      if (given !== `Basic ${Buffer.from(decodeURIComponent(options.secure.login)).toString('base64')}`) throw new Refusal(status.UNAUTHENTICATED, 'Unauthenticated');
    }
    if (leader === this || this.believesItLeads || headers.get('requires-leader')[0] !== 'true') return;
    if (leader === undefined) throw new Refusal(status.UNAVAILABLE, 'Server Is Not Ready');
    throw new Refusal(status.NOT_FOUND, 'Leader info available', { exception: 'not-leader', 'leader-endpoint-host': 'localhost', 'leader-endpoint-port': String(leader.port) });
  }

  private async append(call: ServerReadableStream<AppendReq, AppendResp>): Promise<AppendResp> {
    const [header, ...messages] = (await call.toArray()) as AppendReq[];
    const options = header!.getOptions()!;
    const stream = Buffer.from(options.getStreamIdentifier()!.getStreamName_asU8()).toString();
    const expected: Expected = options.hasRevision() ? Number(options.getRevision()) : options.hasNoStream() ? -1 : options.hasAny() ? 'any' : 'exists';
    const events = messages.map((message) => proposedOf(message.getProposedMessage()!));
    if (events.reduce((sum, event) => sum + sizeOf(event), 0) > APPEND_BYTES_MAX) {
      throw new Refusal(status.INVALID_ARGUMENT, `Maximum Append Size of ${APPEND_BYTES_MAX} Exceeded.`, { exception: 'maximum-append-size-exceeded', 'maximum-append-size': String(APPEND_BYTES_MAX) });
    }
    await this.admit(call.metadata);
    const { cluster } = this;
    this.appends += 1;
    if (cluster.log.tombstoned.has(stream)) throw streamDeleted(stream);
    if (this.believesItLeads) {
      this.believesItLeads = false;
      throw commitTimeout();
    }
    const fault = stream.includes('-') ? cluster.duringNextAppend : undefined;
    if (fault === undefined) return appendResponse(cluster.log.append(stream, expected, events), expected);
    cluster.duringNextAppend = undefined;
    const refusal = fault(() => void cluster.log.append(stream, expected, events));
    return refusal === undefined ? new Promise(() => undefined) : Promise.reject(refusal);
  }

  private async read(call: ServerWritableStream<ReadReq, ReadResp>): Promise<void> {
    await this.admit(call.metadata);
    const options = call.request.getOptions()!;
    const [one, all] = [options.getStream(), options.getAll()];
    const { log } = this.cluster;
    if (options.getReadDirection() !== streams.ReadReq.Options.ReadDirection.FORWARDS || (options.hasSubscription() && all?.hasEnd() !== true) || one?.hasEnd() === true) {
      throw new Refusal(status.UNIMPLEMENTED, 'This test server does not have that kind of read.');
    }
    if (options.hasSubscription()) return this.subscribe(call, options.getFilter());
    const isHere = ({ offset }: LoggedEvent): boolean => offset < this.replicatedUpTo;
    let events: readonly LoggedEvent[] | undefined;
    if (this.failingReads === 'every' || (this.failingReads === 'of-all' && one === undefined)) {
      throw new Refusal(status.UNKNOWN, `Unexpected Read${one === undefined ? 'All' : 'Stream'}Result: Error${this.isBeforeVersion24 ? '' : ' >> Input/output error'}`);
    }
    if (one !== undefined) {
      const name = Buffer.from(one.getStreamIdentifier()!.getStreamName_asU8()).toString();
      if (log.tombstoned.has(name)) throw streamDeleted(name);
      const first = log.truncatedBefore.get(name) ?? 0;
      const stored = first === Infinity ? [] : log.stream(name).filter(isHere);
      if (stored.length === 0) call.write(new streams.ReadResp().setStreamNotFound(new streams.ReadResp.StreamNotFound().setStreamIdentifier(one.getStreamIdentifier())));
      events = stored.slice(Math.max(first, Number(one.getRevision())));
    } else {
      // A read includes the event at its position.
      events = all?.hasStart() === true ? log.events : log.from(all?.hasEnd() === true ? log.end : Number(all?.getPosition()?.getCommitPosition()));
    }
    if (events === undefined) throw new Refusal(status.UNKNOWN, `Unexpected ReadAllResult: ${this.isBeforeVersion24 ? 'Error' : 'InvalidPosition'}`);
    // With a filter, the count is of the events that match.
    for (const event of events.filter((each) => isHere(each) && matches(options.getFilter(), each)).slice(0, Number(options.getCount()))) {
      if (this.eventMs > 0) await delay(this.eventMs);
      if (call.cancelled) return;
      call.write(eventResponse(event));
    }
    call.end();
  }

  private subscribe(call: ServerWritableStream<ReadReq, ReadResp>, filter: ReadReq.Options.FilterOptions | undefined): void {
    const interval = filter === undefined ? Infinity : (filter.getMax() || SEARCH_WINDOW) * filter.getCheckpointintervalmultiplier();
    let seen = 0;
    const send = (event: LoggedEvent): void => {
      if (this.hangs || event.offset >= this.replicatedUpTo) return;
      if (matches(filter, event)) call.write(eventResponse(event));
      seen += 1;
      if (seen % interval === 0) call.write(new streams.ReadResp().setCheckpoint(new streams.ReadResp.Checkpoint().setCommitPosition(String(event.offset)).setPreparePosition(String(event.offset))));
    };
    call.write(new streams.ReadResp().setConfirmation(new streams.ReadResp.SubscriptionConfirmation().setSubscriptionId(randomUUID())));
    call.write(new streams.ReadResp().setCaughtUp(new streams.ReadResp.CaughtUp()));
    if (call.cancelled) return;
    this.cluster.log.on('event', send);
    this.subscriptions += 1;
    call.once('cancelled', () => {
      this.cluster.log.off('event', send);
      this.subscriptions -= 1;
    });
  }

  private gossip(): unknown {
    const { VNodeState } = gossip.MemberInfo;
    const leader = this.believesItLeads ? this : this.cluster.leader;
    const members = this.cluster.nodes.map((node) =>
      new gossip.MemberInfo()
        .setInstanceId(new shared.UUID().setString(randomUUID()))
        .setTimeStamp(`${Date.now()}0000`)
        .setState(node === leader ? VNodeState.LEADER : leader === undefined ? VNodeState.UNKNOWN : VNodeState.FOLLOWER)
        .setIsAlive(node.isAlive)
        .setHttpEndPoint(new gossip.EndPoint().setAddress('localhost').setPort(node.port)),
    );
    return new gossip.ClusterInfo().setMembersList(members);
  }
}

const proposedOf = (message: AppendReq.ProposedMessage): ProposedEvent => {
  const [id, type, contentType] = [message.getId()!, message.getMetadataMap().get('type'), message.getMetadataMap().get('content-type')];
  if (type === undefined || contentType === undefined) throw new Refusal(status.INVALID_ARGUMENT, 'Required Metadata Property is missing', { exception: 'missing-required-metadata-property' });
  const halves = [id.getStructured()?.getMostSignificantBits(), id.getStructured()?.getLeastSignificantBits()];
  const digits = halves.map((half = '0') => BigInt.asUintN(64, BigInt(half)).toString(16).padStart(16, '0')).join('');
  return { id: id.hasString() ? id.getString().toLowerCase() : digits.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-'), type, contentType, data: message.getData_asU8(), metadata: message.getCustomMetadata_asU8() };
};

/** A wrong revision is an answer, not an error. */
const appendResponse = (outcome: Outcome, expected: Expected): AppendResp => {
  const { Success, Position, WrongExpectedVersion } = streams.AppendResp;
  const empty = new shared.Empty();
  if ('last' in outcome) {
    const offset = String(outcome.last?.offset);
    return new streams.AppendResp().setSuccess(new Success().setCurrentRevision(String(outcome.last?.revision)).setPosition(new Position().setCommitPosition(offset).setPreparePosition(offset)));
  }
  const wrong = outcome.current < 0 ? new WrongExpectedVersion().setCurrentNoStream(empty) : new WrongExpectedVersion().setCurrentRevision(String(outcome.current));
  if (expected === 'any') wrong.setExpectedAny(empty);
  else if (expected === 'exists') wrong.setExpectedStreamExists(empty);
  else if (expected < 0) wrong.setExpectedNoStream(empty);
  else wrong.setExpectedRevision(String(expected));
  return new streams.AppendResp().setWrongExpectedVersion(wrong);
};

const eventResponse = (event: LoggedEvent): ReadResp => {
  const offset = String(event.offset);
  const recorded = new streams.ReadResp.ReadEvent.RecordedEvent()
    .setId(new shared.UUID().setString(event.id))
    .setStreamIdentifier(new shared.StreamIdentifier().setStreamName(Buffer.from(event.stream).toString('base64')))
    .setStreamRevision(String(event.revision))
    .setCommitPosition(offset)
    .setPreparePosition(offset)
    .setData(Buffer.from(event.data).toString('base64'))
    .setCustomMetadata(Buffer.from(event.metadata).toString('base64'));
  // The time is in ticks of 100 ns.
  recorded.getMetadataMap().set('type', event.type).set('content-type', event.contentType).set('created', `${event.createdMs}0000`);
  return new streams.ReadResp().setEvent(new streams.ReadResp.ReadEvent().setEvent(recorded).setCommitPosition(offset));
};

const matches = (filter: ReadReq.Options.FilterOptions | undefined, { stream, type }: LoggedEvent): boolean => {
  const expression = filter?.getStreamIdentifier() ?? filter?.getEventType();
  if (expression === undefined) return true;
  const text = filter?.hasStreamIdentifier() === true ? stream : type;
  return expression.getRegex() === '' ? expression.getPrefixList().some((prefix) => text.startsWith(prefix)) : new RegExp(expression.getRegex()).test(text);
};
