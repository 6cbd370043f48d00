/**
 * Starts programs on a machine as root (over SSH as another account: with `sudo -n --`).
 *
 * It knows no time limits, users, files or services; the scripts that `DebianMachine` starts through it handle those. It must transfer
 * standard input and output, report the exit code, and close the program's standard input when this process dies: that ends a command
 * on the machine (see scripts/runner.pl).
 */
export interface Transport {
  /**
   * Runs the program and returns its exit code (128 + the signal's number when a signal ended it), once it has ended and its
   * output up to then was handed over. Never more than one shell between here and the program, and none that reads `argv`
   * unquoted: `quoteForShell` makes the one string that SSH needs.
   *
   * Several may run at once. Throws TransportFailed when the program's end is not known: it may have been started, be running
   * still, or have ended. Throws `signal.reason` when that is aborted.
   */
  exec(command: TransportCommand): Promise<number>;
  /** Closes the connection and ends the programs that use it. */
  close?(): Promise<void>;
}

export interface TransportCommand {
  /** A few kilobytes at most. Must not contain secrets. */
  readonly argv: readonly [string, ...string[]];
  /**
   * Standard input, sent with backpressure and closed at its end. The iterable may end only after the program has exited, so the transport
   * must not wait for it. If the program exits first, `return()` is called.
   */
  readonly stdin: AsyncIterable<Uint8Array>;
  /** Called in the order of arrival of each stream; while its promise is pending, no more is read from the connection. */
  readonly onOutput: (stream: 'stdout' | 'stderr', piece: Uint8Array) => void | Promise<void>;
  /** Closes the connection to the program immediately. */
  readonly signal: AbortSignal;
}

/** The connection was refused or lost, or the remote side does not work. May be retried. */
export class TransportFailed extends Error {
  override readonly name = 'TransportFailed';
  /** A more specific code, such as `host-key-changed`, when waiting does not help. */
  readonly unreachableCode: string | undefined;
  constructor(message: string, { unreachableCode, ...options }: ErrorOptions & { readonly unreachableCode?: string } = {}) {
    super(message, options);
    this.unreachableCode = unreachableCode;
  }
}

/** Keeps the last bytes of an output, in constant memory. */
export class OutputTail {
  private readonly pieces: Buffer[] = [];
  private keptBytes = 0;

  constructor(private readonly bytesMax: number) {}

  add(piece: Buffer): void {
    this.pieces.push(piece);
    this.keptBytes += piece.length;
    for (let first = this.pieces[0]; first && this.keptBytes - first.length >= this.bytesMax; first = this.pieces[0]) {
      this.keptBytes -= first.length;
      this.pieces.shift();
    }
  }

  /** As UTF-8; a character cut at the beginning is left out. */
  text(): string {
    const all = Buffer.concat(this.pieces);
    if (all.length <= this.bytesMax) return all.toString('utf8');
    let start = all.length - this.bytesMax;
    // Continuation bytes of UTF-8 are 10xxxxxx; at most three follow the first byte of a character.
    for (let skipped = 0; skipped < 3 && ((all[start] ?? 0) & 0xc0) === 0x80; skipped++) start++;
    return all.subarray(start).toString('utf8');
  }
}

/** Where Holdfast lives on a Debian machine. Everything below the root belongs to it alone. */
export const ROOT_DIRECTORY = '/var/lib/holdfast';
/** Readable only by its owner, ACCOUNT. */
export const DATA_DIRECTORY = `${ROOT_DIRECTORY}/data`;
/** One file for each enabled service. A service without a file is not started, also not after a reboot. */
export const WANTED_DIRECTORY = `${ROOT_DIRECTORY}/wanted`;
/** The unprivileged account that runs databases and commands. */
export const ACCOUNT = 'holdfast';

/** The environment of commands, the same for every transport. */
export const BASE_ENVIRONMENT: Readonly<Record<string, string>> = {
  PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
  HOME: DATA_DIRECTORY,
  LANG: 'C.UTF-8',
};
