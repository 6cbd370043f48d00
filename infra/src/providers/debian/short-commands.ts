import { setTimeout as delay } from 'node:timers/promises';
import { OutputTail, TransportFailed, type Transport } from './transport.js';
import { SESSION_PATH } from './machine-scripts.js';

/** Sessions at the same time on one machine; further commands wait. An SSH connection runs at most eight programs. */
const SESSIONS_MAX = 4;
/** An unused session ends after this, so that idle machines run nothing of Holdfast's. */
const IDLE_MS = 2_000;
/** Longer than a round trip. A silent machine is reported this much later. */
const ANSWER_MS = 300;
const NO_PROGRAM: ShortCommand = { argv: [], user: '-', directory: '/', env: {}, input: new Uint8Array(), onOutput: () => undefined };

/** Runs short commands on one machine in sessions that are kept for the next ones. */
export class ShortCommands {
  private readonly idle = new Map<Session, NodeJS.Timeout>();
  private readonly queue: (() => void)[] = [];
  private running = 0;

  constructor(private readonly transport: Transport) {}

  /** As `Session.run`. */
  async run(command: ShortCommand, over: AbortSignal): Promise<number> {
    if (this.running >= SESSIONS_MAX) await new Promise<void>((resolve) => this.queue.push(resolve));
    else this.running += 1;
    try {
      const kept = this.takeIdle();
      if (kept === undefined) return await this.runIn(new Session(this.transport), command, over);
      let isHeard = false;
      const onOutput: ShortCommand['onOutput'] = (...output) => {
        isHeard = true;
        return command.onOutput(...output);
      };
      try {
        return await this.runIn(kept, { ...command, onOutput }, over);
      } catch (problem) {
        // An idle session may have died, for example in a reboot. Short commands are safe to repeat.
        if (!(problem instanceof TransportFailed) || isHeard || over.aborted) throw problem;
        return await this.runIn(new Session(this.transport), command, over);
      }
    } finally {
      const next = this.queue.shift();
      if (next) next();
      else this.running -= 1;
    }
  }

  /** Reports whether a kept session answers at once. It starts no process, and false says nothing about the machine. */
  async hasLiveSession(): Promise<boolean> {
    if (this.idle.size === 0) return false;
    const answers = Promise.allSettled([this.run(NO_PROGRAM, AbortSignal.timeout(ENDING_MS))]).then(([{ status }]) => status === 'fulfilled');
    return Promise.race([answers, delay(ANSWER_MS, false, { ref: false })]);
  }

  private async runIn(session: Session, command: ShortCommand, over: AbortSignal): Promise<number> {
    try {
      return await session.run(command, over);
    } finally {
      if (session.isOpen) this.keep(session);
    }
  }

  private keep(session: Session): void {
    const timer = setTimeout(() => {
      this.idle.delete(session);
      session.close();
    }, IDLE_MS);
    // The open connection already keeps this process alive.
    timer.unref();
    this.idle.set(session, timer);
  }

  private takeIdle(): Session | undefined {
    for (const [session, timer] of this.idle) {
      clearTimeout(timer);
      this.idle.delete(session);
      if (session.isOpen) return session;
    }
    return undefined;
  }
}

/** Frame of a session for a command that could not be started. */
const NOT_BEGUN = 'F';
const HEADER_BYTES = 5;
/** The session script sends at most 64 kB per frame. */
const FRAME_BYTES_MAX = 1024 * 1024;
const ERRORS_BYTES_MAX = 4096;
/** How long a session may take to end before its connection is closed. */
const ENDING_MS = 15_000;

/** A short command: a script of ours that leaves nothing running. */
export interface ShortCommand {
  readonly argv: readonly string[];
  /** Absent: the command is never refused. */
  readonly fencingToken?: bigint | undefined;
  /** An account of the machine, or `-` for root. */
  readonly user: string;
  readonly directory: string;
  readonly env: Readonly<Record<string, string>>;
  readonly input: Uint8Array;
  readonly onOutput: (stream: 'stdout' | 'stderr', piece: Uint8Array) => void | Promise<void>;
}

/** The machine could not start the command. */
export class CommandNotBegun extends Error {
  override readonly name = 'CommandNotBegun';
}

interface Waiting {
  readonly onOutput: ShortCommand['onOutput'];
  readonly resolve: (exitCode: number) => void;
  readonly reject: (problem: unknown) => void;
}

/** One program on a machine that runs short commands, one after the other. See scripts/session.pl. */
export class Session {
  private readonly feed = new FrameFeed();
  private readonly givenUp = new AbortController();
  private readonly errors = new OutputTail(ERRORS_BYTES_MAX);
  private received: Buffer = Buffer.alloc(0);
  private waiting: Waiting | undefined;
  private problem: Error | undefined;

  constructor(transport: Transport) {
    const onOutput = (stream: 'stdout' | 'stderr', piece: Uint8Array): Promise<void> | undefined => (stream === 'stdout' ? this.take(piece) : void this.errors.add(Buffer.from(piece)));
    transport.exec({ argv: ['perl', SESSION_PATH], stdin: this.feed, onOutput, signal: this.givenUp.signal }).then(
      (code) => this.fail(new TransportFailed(`its command runner exited (exit code ${code}). ${this.errors.text()}`.trim())),
      (problem: unknown) => this.fail(problem),
    );
  }

  /** False once the session has ended or is closing. */
  get isOpen(): boolean {
    return this.problem === undefined && !this.feed.isEnded;
  }

  /** The exit code. `over` kills the command, and with it the session. Throws TransportFailed when the end is not known, CommandNotBegun, and what the transport throws. */
  async run({ argv, fencingToken, user, directory, env, input, onOutput }: ShortCommand, over: AbortSignal): Promise<number> {
    if (this.problem !== undefined) throw this.problem;
    const onOver = (): void => this.close();
    over.addEventListener('abort', onOver, { once: true });
    try {
      return await new Promise<number>((resolve, reject) => {
        this.waiting = { onOutput, resolve, reject };
        if (over.aborted) return onOver();
        this.feed.push(frame('J', Buffer.from([fencingToken ?? '-', user, directory, ...argv].join('\0'))));
        this.feed.push(frame('E', Buffer.from(Object.entries(env).map(([key, value]) => `${key}=${value}\0`).join(''))));
        if (input.length > 0) this.feed.push(frame('I', input));
        this.feed.push(frame('C'));
      });
    } finally {
      this.waiting = undefined;
      over.removeEventListener('abort', onOver);
    }
  }

  /** Ends the session and any running command. */
  close(): void {
    this.feed.end();
    setTimeout(() => this.givenUp.abort(new TransportFailed(`its command runner did not exit within ${ENDING_MS} ms.`)), ENDING_MS).unref();
  }

  private fail(problem: unknown): void {
    this.problem = problem instanceof Error ? problem : new TransportFailed('the connection failed.', { cause: problem });
    this.feed.end();
    this.waiting?.reject(this.problem);
  }

  /** Rejects an oversized frame, which could exhaust this process's memory. */
  private refuse(lengthBytes: number): void {
    const problem = new TransportFailed(`its command runner announced ${lengthBytes} bytes at once, which Holdfast's runner never does. Check what is running on the machine.`);
    this.received = Buffer.alloc(0);
    this.fail(problem);
    this.givenUp.abort(problem);
  }

  private async take(piece: Uint8Array): Promise<void> {
    if (this.problem !== undefined) return;
    this.received = Buffer.concat([this.received, piece]);
    while (this.received.length >= HEADER_BYTES) {
      const lengthBytes = this.received.readUInt32BE(1);
      if (lengthBytes > FRAME_BYTES_MAX) return this.refuse(lengthBytes);
      const end = HEADER_BYTES + lengthBytes;
      if (this.received.length < end) return;
      const [letter, content] = [this.received.toString('latin1', 0, 1), this.received.subarray(HEADER_BYTES, end)];
      this.received = this.received.subarray(end);
      if (letter === 'O' || letter === 'R') await this.waiting?.onOutput(letter === 'O' ? 'stdout' : 'stderr', content);
      else if (letter === 'X') this.waiting?.resolve(Number(content.toString()));
      else if (letter === NOT_BEGUN) this.waiting?.reject(new CommandNotBegun(content.toString()));
    }
  }
}

/** Longest piece of input in one frame. */
const PIECE_BYTES_MAX = 64 * 1024;
/** The runner assumes a lost connection after 45 s without a heartbeat. */
const HEARTBEAT_INTERVAL_MS = 10_000;

/** Encodes a frame for the runner or a session: a letter, the content's length, the content. See scripts/runner.pl. */
export const frame = (letter: 'J' | 'E' | 'I' | 'C' | '.', content: Uint8Array = new Uint8Array()): Uint8Array => {
  const header = Buffer.alloc(5);
  header.write(letter, 'latin1');
  header.writeUInt32BE(content.length, 1);
  return Buffer.concat([header, content]);
};

/** Standard input of the runner: environment, the command's input, then heartbeats until `over`. */
export async function* framesFor(env: Readonly<Record<string, string>>, input: AsyncIterable<Uint8Array>, over: AbortSignal): AsyncGenerator<Uint8Array> {
  yield frame('E', Buffer.from(Object.entries(env).map(([key, value]) => `${key}=${value}\0`).join('')));
  const pieces = input[Symbol.asyncIterator]();
  try {
    let next: Promise<IteratorResult<Uint8Array> | undefined> | undefined = pieces.next();
    while (!over.aborted) {
      const got = await soon(over, next);
      if (got === 'over') return;
      if (got === 'quiet' || next === undefined) yield frame('.');
      else if (got === undefined || got.done === true) {
        next = undefined;
        yield frame('C');
      } else {
        for (let at = 0; at < got.value.length; at += PIECE_BYTES_MAX) yield frame('I', got.value.subarray(at, at + PIECE_BYTES_MAX));
        next = pieces.next();
      }
    }
  } finally {
    // Not awaited: a source that hangs must not delay the command's result.
    void pieces.return?.().catch(() => undefined);
  }
}

/** Waits for the next piece, until it is time for a heartbeat, or until the command is over. */
const soon = <T>(over: AbortSignal, next: Promise<T> | undefined): Promise<T | 'over' | 'quiet'> =>
  new Promise((resolve, reject) => {
    const onOver = (): void => settle(() => resolve('over'));
    const timer = setTimeout(() => settle(() => resolve('quiet')), HEARTBEAT_INTERVAL_MS);
    const settle = (how: () => void): void => {
      clearTimeout(timer);
      over.removeEventListener('abort', onOver);
      how();
    };
    over.addEventListener('abort', onOver, { once: true });
    next?.then((value) => settle(() => resolve(value)), (problem: unknown) => settle(() => reject(problem instanceof Error ? problem : new Error('The input failed.', { cause: problem }))));
  });

/** One piece, or none. */
export async function* onePiece(content: string | Uint8Array | undefined): AsyncGenerator<Uint8Array> {
  if (content !== undefined && content.length > 0) yield typeof content === 'string' ? Buffer.from(content) : content;
}

/** Standard input of a session: frames, with heartbeats between them. */
class FrameFeed implements AsyncIterable<Uint8Array> {
  private readonly frames: Uint8Array[] = [];
  private ended = false;
  private arrived: (() => void) | undefined;

  get isEnded(): boolean {
    return this.ended;
  }

  push(content: Uint8Array): void {
    this.frames.push(content);
    this.arrived?.();
  }

  end(): void {
    this.ended = true;
    this.arrived?.();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    while (!this.ended || this.frames.length > 0) {
      const next = this.frames.shift();
      if (next !== undefined) yield next;
      else if (!(await this.comesSoon())) yield frame('.');
    }
  }

  private comesSoon(): Promise<boolean> {
    return new Promise((resolve) => {
      const timer = setTimeout(() => resolve(false), HEARTBEAT_INTERVAL_MS);
      this.arrived = () => {
        clearTimeout(timer);
        resolve(true);
      };
    });
  }
}
