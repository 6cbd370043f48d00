import { existsSync, mkdirSync, openSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { MachineUnreachable } from '@holdfast/domain';
import { readUntil } from '../../waiting/index.js';
import { exclusively, StillBusy } from '../debian/exclusively.js';
import { tokenRefusal } from '../debian/fencing.js';
import {
  COMMANDS_FOLDER, holdersOf, identifyProcess, isAlive, parseIdentity, replaceFile, signalProcess, unlessMissing, waitUntilGone, type IsMarker,
  type MachinePlace, type ProcessIdentity,
} from './machine-directory.js';

const TOKEN_FILE = 'fencing-token';
/** A killed process ends within milliseconds, unless it waits for a disk. */
const KILL_TIMEOUT_MS = 10_000;
/** Recording a token takes one fsync. */
const RECORD_WAIT_MS = 30_000;
/** Changes that a worker makes itself end within milliseconds after a newer token was recorded, unless the worker is paused. */
const OLDER_CHANGE_WAIT_MS = 30_000;
const LOOK_EVERY_MS = 3;
const NO_TOKEN = -1n;

/** Starts a program only while the machine has seen no newer token: TOKEN_FILE TOKEN PROGRAM [ARGUMENT...]. */
const START_UNLESS_STALE = 'read -r highest < "$1" && [ "$highest" -le "$2" ] || { echo "The fencing token $2 is not valid here." >&2; exit 1; }; shift 2; exec "$@"';

/**
 * Enforces fencing tokens on one machine (see `Machine`), and knows which commands run there.
 *
 * No lock is held while a command runs, because a paused worker would keep it. Instead, a command first creates a marker file and then reads the
 * machine's token; a newer token is first recorded, and then the markers are read. So one of the two always notices the other. A command
 * inherits its marker as an open file, by which its processes are found and killed. When a worker changes something itself, without a
 * command, a newer token waits until the marker is removed.
 *
 * Markers are named after the process that made them: `PID START BOOT [TOKEN c|w NUMBER]`, `c` for a command and `w` for a change that the worker
 * makes itself. A marker with a token is removed when its command is over: searching for processes is slow, and the next token skips it then.
 */
export class Fence {
  constructor(
    private readonly place: MachinePlace,
    private readonly token?: bigint,
  ) {}

  /** Records the token and kills commands with older tokens. Throws StaleFencingToken, and StillBusy if an older change does not end. */
  async enter(): Promise<void> {
    if (!existsSync(this.place.dataDirectory)) throw new MachineUnreachable(`Machine ${this.place.machineId} does not exist.`);
    const { token } = this;
    if (token === undefined) return;
    if (this.highest() < token) await exclusively(`fencing token of ${this.place.directory}`, RECORD_WAIT_MS, () => this.record(token));
    this.check();
    await this.endOlder(token);
  }

  /** Throws StaleFencingToken. */
  check(): void {
    const highest = this.highest();
    if (this.token !== undefined && highest > this.token) throw tokenRefusal(this.place.machineId, this.token, highest);
  }

  isStale(): boolean {
    return this.token !== undefined && this.highest() > this.token;
  }

  /** Makes a change that this process makes itself; a newer token waits until it is done. */
  async during<T>(change: () => Promise<T>): Promise<T> {
    if (this.token === undefined) return change();
    await this.enter();
    const marker = this.markerPath('w');
    writeFileSync(marker, '');
    try {
      this.check();
      return await change();
    } finally {
      rmSync(marker, { force: true });
    }
  }

  /** The program and its arguments, started only while the token is valid. */
  guard(argv: readonly [string, ...string[]]): readonly [string, ...string[]] {
    return this.token === undefined ? argv : ['/bin/sh', '-c', START_UNLESS_STALE, 'sh', join(this.place.directory, TOKEN_FILE), String(this.token), ...argv];
  }

  /** A file for a command to inherit. The caller closes it, and calls `remove` when no process of the command is left. */
  openMarker(): { readonly fd: number; readonly remove: () => void } {
    const path = this.markerPath('c');
    // One without a token is shared by all commands of this process.
    return { fd: openSync(path, 'a'), remove: () => (this.token === undefined ? undefined : rmSync(path, { force: true })) };
  }

  private markerPath(kind: 'c' | 'w'): string {
    const own = identifyProcess(process.pid);
    if (!own) throw new Error('This process is not in /proc: the local provider needs Linux with /proc mounted.');
    return join(this.place.directory, COMMANDS_FOLDER, [own.pid, own.startTicks, own.bootId, ...(this.token === undefined ? [] : [this.token, kind, ++markersMade])].join(' '));
  }

  private highest(): bigint {
    return unlessMissing(() => BigInt(readFileSync(join(this.place.directory, TOKEN_FILE), 'utf8'))) ?? NO_TOKEN;
  }

  private async record(token: bigint): Promise<void> {
    if (this.highest() < token) await replaceFile(join(this.place.directory, TOKEN_FILE), `${token}\n`, 0o644);
  }

  private async endOlder(token: bigint): Promise<void> {
    const folder = join(this.place.directory, COMMANDS_FOLDER);
    const older = readFolder(folder).map(parseMarker).filter((marker) => marker.token !== undefined && marker.token < token);
    if (older.length === 0) return;
    const paths = new Map(older.map(({ name, giver }) => [join(folder, name), giver]));
    if (older.some(({ isChange }) => !isChange)) await killHolders((path, holderPid) => paths.has(path) && paths.get(path)?.pid !== holderPid);
    for (const marker of older) {
      if (marker.isChange) await this.waitForChange(join(folder, marker.name), marker.giver);
      rmSync(join(folder, marker.name), { force: true });
    }
  }

  private async waitForChange(marker: string, giver: ProcessIdentity | undefined): Promise<void> {
    if (!giver) return;
    if (await readUntil(() => !isAlive(giver) || !existsSync(marker), Boolean, { timeoutMs: OLDER_CHANGE_WAIT_MS, intervalMs: LOOK_EVERY_MS })) return;
    throw new StillBusy(`Process ${giver.pid} has not finished an earlier change to machine ${this.place.machineId}. If it is paused, kill it or resume it with: kill -CONT ${giver.pid}`);
  }
}

let markersMade = 0;

interface Marker {
  readonly name: string;
  readonly giver: ProcessIdentity | undefined;
  readonly token: bigint | undefined;
  /** Of a change that its process makes itself, without a command. */
  readonly isChange: boolean;
}

const parseMarker = (name: string): Marker => {
  const [, , , token, kind] = name.split(' ');
  return { name, giver: parseIdentity(name), token: token === undefined ? undefined : BigInt(token), isChange: kind === 'w' };
};

/**
 * Ends the commands of workers that have died. Otherwise an abandoned copy could go on writing while the next worker starts the copy again.
 */
export const endOrphanedCommands = async (place: MachinePlace): Promise<void> => {
  const folder = join(place.directory, COMMANDS_FOLDER);
  const orphaned = readFolder(folder).map(parseMarker).filter(({ giver }) => !giver || !isAlive(giver)).map(({ name }) => join(folder, name));
  if (orphaned.length === 0) return;
  await killHolders((path) => orphaned.includes(path));
  for (const path of orphaned) rmSync(path, { force: true });
};

/** Kills all processes that have such a file open. Repeats until none is found, because new ones may have been started meanwhile. */
export const killHolders = async (isMarker: IsMarker): Promise<void> => {
  const deadline = performance.now() + KILL_TIMEOUT_MS;
  for (let found = holdersOf(isMarker); found.length > 0; found = holdersOf(isMarker)) {
    if (performance.now() > deadline) throw new Error(`Processes ${found.map(({ pid }) => pid).join(', ')} did not exit.`);
    for (const identity of found) signalProcess(identity, 'SIGKILL');
    await waitUntilGone(found, KILL_TIMEOUT_MS);
  }
};

/** Excludes the process that created the marker, which has it open for a moment. */
export const isCommandMarker = (place: MachinePlace): IsMarker => {
  const folder = join(place.directory, COMMANDS_FOLDER);
  return (path, holderPid) => dirname(path) === folder && parseIdentity(basename(path))?.pid !== holderPid;
};

const readFolder = (folder: string): string[] => unlessMissing(() => readdirSync(folder)) ?? [];

export const makeCommandsFolder = (place: MachinePlace): void => void mkdirSync(join(place.directory, COMMANDS_FOLDER), { recursive: true, mode: 0o755 });
