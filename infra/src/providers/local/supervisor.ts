import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { chownSync, closeSync, existsSync, fstatSync, mkdirSync, openSync, readdirSync, readFileSync, readSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { CommandFailed, type ServiceSpec } from '@holdfast/domain';
import { REMOVE_STALE_PID_FILES } from '../../machine-files/index.js';
import { argumentsOf } from '../../processes/index.js';
import {
  baseEnvironment, identifyProcess, isAlive, killGroup, parseIdentity, programName, replaceFile, SERVICES_FOLDER, waitUntilGone, type MachinePlace,
  type ProcessIdentity,
} from './machine-directory.js';

/** Generous, for an overloaded computer. */
const START_TIMEOUT_MS = 20_000;
const KILL_TIMEOUT_MS = 10_000;
const LOOK_EVERY_MS = 2;
const FAILURE_LOG_LINES = 20;

/** Starts a supervisor with a new token, which supersedes any previous one. Returns when its program is running. */
export const startSupervisor = async (place: MachinePlace, files: ServiceFiles, spec: ServiceSpec): Promise<void> => {
  const script = await installScript(place);
  await installPreparation(files, place.pidFiles?.get(spec.name));
  const token = randomBytes(12).toString('hex');
  await files.saveToken(token);
  const log = openLog(place, files);
  try {
    const ids = place.runAs ? [String(place.runAs.uid), String(place.runAs.gid)] : ['-', '-'];
    const supervisor = spawn('/bin/sh', [script, files.directory, token, ...ids, ...spec.argv], {
      cwd: place.dataDirectory,
      env: { ...baseEnvironment(place), ...spec.env },
      detached: true,
      stdio: ['ignore', log, log],
    });
    const failed = new Promise<never>((_, reject) => supervisor.once('error', reject));
    supervisor.unref();
    await Promise.race([failed, waitForProgram(place, files, spec, token)]);
  } finally {
    closeSync(log);
  }
};

/** Returns when the program was started. Whether it serves is for the caller to check. */
const waitForProgram = async (place: MachinePlace, files: ServiceFiles, spec: ServiceSpec, token: string): Promise<void> => {
  const deadline = performance.now() + START_TIMEOUT_MS;
  while ((files.childToken() !== token && !isSupervised(files)) || isBecomingProgram(files, token)) {
    if (performance.now() > deadline) {
      throw new CommandFailed(place.machineId, spec.argv, 'timeout', newestLines(files.directory, FAILURE_LOG_LINES).join('\n'));
    }
    await delay(LOOK_EVERY_MS);
  }
};

/** Reports whether the shell has written its PID but not yet exec'd the program. A signal at that point would abort the start. */
const isBecomingProgram = (files: ServiceFiles, token: string): boolean => {
  const child = files.child();
  if (!child || !isAlive(child)) return false;
  return ['setsid', 'setpriv', 'flock'].includes(programName(child.pid)) || argumentsOf(child.pid).includes(token);
};

/** The program lives and is watched by the supervisor that holds the token. */
export const isSupervised = (files: ServiceFiles): boolean => {
  const [child, supervisor] = [files.child(), files.supervisor()];
  return child !== undefined && isAlive(child) && supervisor !== undefined && isAlive(supervisor) && files.token() !== undefined && files.supervisorToken() === files.token();
};

/**
 * Reports whether the supervisor was killed, so that nothing will restart the program. An orderly stop removes the token first,
 * and after a boot of the computer Holdfast starts new supervisors.
 */
export const hasLostSupervisor = (files: ServiceFiles): boolean => {
  const [supervisor, token] = [files.supervisor(), files.token()];
  if (supervisor === undefined || token === undefined || files.supervisorToken() !== token) return false;
  return supervisor.bootId === identifyProcess(process.pid)?.bootId && !isAlive(supervisor);
};

/** Reports whether the program and all its children have exited within this time: each of them holds the lock. False if that cannot be found out. */
export const hasNoProcess = (files: ServiceFiles, waitMs: number): Promise<boolean> =>
  new Promise((resolve) => {
    const argv = ['--shared', '--timeout', String(waitMs / 1000), files.path('run.lock'), 'true'];
    spawn('flock', argv, { stdio: 'ignore' }).once('error', () => resolve(false)).once('exit', (code) => resolve(code === 0));
  });

/** Ends the supervisor without touching its program, which is in a group of its own. */
export const endSupervisor = async (files: ServiceFiles): Promise<void> => {
  const supervisor = files.supervisor();
  if (!supervisor || !isAlive(supervisor)) return;
  killGroup(supervisor.pid);
  if (!(await waitUntilGone([supervisor], KILL_TIMEOUT_MS))) throw new Error(`Supervisor ${supervisor.pid} did not exit.`);
};

const installScript = async (place: MachinePlace): Promise<string> => {
  const script = join(place.directory, 'supervise.sh');
  const isCurrent = existsSync(script) && readFileSync(script, 'utf8') === SUPERVISOR_SCRIPT;
  if (!isCurrent) await replaceFile(script, SUPERVISOR_SCRIPT, 0o644, false);
  return script;
};

/** The supervisor runs this file before each start of the program. */
const installPreparation = async (files: ServiceFiles, pidFiles: readonly string[] | undefined): Promise<void> => {
  if (pidFiles !== undefined) await replaceFile(files.path('prepare.sh'), `set -- ${pidFiles.join(' ')}\n${REMOVE_STALE_PID_FILES}`, 0o644, false);
};

/** The log is owned by the machine's user, because programs reopen /dev/stderr by name. */
const openLog = (place: MachinePlace, files: ServiceFiles): number => {
  const path = files.path('log');
  const log = openSync(path, 'a', 0o640);
  if (place.runAs) chownSync(path, place.runAs.uid, place.runAs.gid);
  return log;
};

/**
 * Keeps one program running; outlives the process that started it. Plain POSIX shell, so that nothing of Holdfast needs to run
 * or to be installed for a server to be started again.
 *
 * The supervisor continues only while the file `token` holds its own token. It writes the program's PID before checking the token, and a caller
 * that stops the service removes the token before reading the PID, so neither can miss the other. The kernel releases locks when their
 * holders exit. `supervisor.lock` allows one supervisor at a time; `run.lock` is inherited by the program and all its children, so that
 * no second instance starts beside them.
 */
const SUPERVISOR_SCRIPT = `#!/bin/sh
# sh supervise.sh SERVICE_DIRECTORY TOKEN UID GID PROGRAM [ARGUMENT...]; UID and GID are - where the user is kept.
directory=$1 token=$2 uid=$3 gid=$4
shift 4
umask 022
log_bytes_max=20971520
# Exit code of a start that found the last run's children still there.
left_behind=75

# FILE: "pid start boot token" of the calling process (a subshell has its own), whole or not at all.
identify() {
  read -r boot < /proc/sys/kernel/random/boot_id
  read -r line < /proc/self/stat
  pid=\${line%% *}
  started_of "$line"
  echo "$pid $started $boot $token" > "$directory/$1.$pid" && mv "$directory/$1.$pid" "$directory/$1"
}

# Field 22 of proc(5)'s stat; the name in brackets may hold blanks.
started_of() {
  set -- \${1##*) }
  started=\${20} state=$1
}

wanted() {
  { read -r current < "$directory/token"; } 2> /dev/null && [ "$current" = "$token" ]
}

child_lives() {
  { read -r child_pid child_started child_boot _ < "$directory/child"; } 2> /dev/null || return 1
  read -r boot < /proc/sys/kernel/random/boot_id
  [ "$child_boot" = "$boot" ] || return 1
  { read -r line < "/proc/$child_pid/stat"; } 2> /dev/null || return 1
  started_of "$line"
  [ "$started" = "$child_started" ] && [ "$state" != Z ]
}

# As the program's user, who owns the files.
prepare() {
  if [ "$uid" = - ]; then sh -s; else setpriv --reuid "$uid" --regid "$gid" --clear-groups -- sh -s; fi
}

# The program takes the place of this subshell: same number, a session of its own.
start() (
  exec 9>&- 8>> "$directory/run.lock"
  flock -w 5 8 || exit "$left_behind"
  [ ! -e "$directory/prepare.sh" ] || prepare < "$directory/prepare.sh"
  identify child
  wanted || exit 0
  [ "$uid" = - ] && exec setsid -- "$@"
  exec setsid -- setpriv --reuid "$uid" --regid "$gid" --clear-groups -- "$@"
)

# What a program that has just ended leaves in its group. Later the number may be somebody else's.
end_rest() {
  kill -s KILL -- "-$1" 2> /dev/null
}

# Those have left the group, and are told by the lock that they still hold, by the number that start gave it.
end_holders() {
  for held in /proc/[0-9]*/fd/8; do
    [ "$(readlink "$held" 2> /dev/null)" = "$directory/run.lock" ] || continue
    holder=\${held#/proc/}
    kill -s KILL "\${holder%%/*}" 2> /dev/null
  done
}

# Bounds the log while the program writes to it: both append, so it goes on at the new beginning.
bound_log() {
  exec 7>> "$directory/log-keeper.lock" 8>&- 9>&-
  while sleep 10; do
    read -r _ _ _ parent _ < /proc/self/stat
    [ "$parent" = "$1" ] || exit 0
    size=$(stat -c %s "$directory/log") || exit 0
    [ "$size" -le "$log_bytes_max" ] || { cp "$directory/log" "$directory/log.1" && : > "$directory/log"; }
  done
}

exec 9>> "$directory/supervisor.lock"
flock -w 15 9 || exit 1
wanted || exit 0
identify supervisor
bound_log "$pid" &

adopted=
# A program whose supervisor was killed runs on, and is waited for by number.
while child_lives; do
  wanted || kill -s KILL 0
  adopted=$child_pid
  sleep 0.5
done
[ -z "$adopted" ] || end_rest "$adopted"

# At once the first time, since clients wait; then after longer and longer pauses.
pause=0
while wanted; do
  read -r up _ < /proc/uptime
  begun=\${up%%.*}
  start "$@"
  code=$?
  wanted || break
  if [ "$code" -eq "$left_behind" ]; then
    end_holders
    continue
  fi
  # On a full disk the file may still be that of an earlier boot.
  if { read -r child_pid _ _ child_token < "$directory/child"; } 2> /dev/null && [ "$child_token" = "$token" ]; then end_rest "$child_pid"; fi
  read -r up _ < /proc/uptime
  [ $((\${up%%.*} - begun)) -lt 60 ] || pause=0
  echo "holdfast: the program ended with $code; it is started again in $pause s" >&2
  sleep "$pause"
  pause=$((pause * 2 + 1))
  [ "$pause" -le 10 ] || pause=10
done
# Ends the log's keeper too, and its sleep.
kill -s KILL 0
`;

/** What is to run, and whether it is to run after a reboot. */
interface ServiceDefinition {
  readonly spec: ServiceSpec;
  readonly enabled: boolean;
}

const NAME = /^[a-z0-9][a-z0-9-]{0,62}$/;

/** The files of one service, in a folder where the machine's user may not write. Shared with the supervisor's script. */
export class ServiceFiles {
  readonly directory: string;

  constructor(place: MachinePlace, name: string) {
    if (!NAME.test(name)) throw new Error(`${JSON.stringify(name)} is not a valid service name: use lower-case letters, digits and hyphens.`);
    this.directory = join(place.directory, SERVICES_FOLDER, name);
  }

  static namesOn(place: MachinePlace): string[] {
    const folder = join(place.directory, SERVICES_FOLDER);
    return existsSync(folder) ? readdirSync(folder).filter((name) => NAME.test(name)) : [];
  }

  path(file: string): string {
    return join(this.directory, file);
  }

  make(): void {
    mkdirSync(this.directory, { recursive: true, mode: 0o755 });
  }

  definition(): ServiceDefinition | undefined {
    const text = this.read('definition.json');
    return text === undefined ? undefined : (JSON.parse(text) as ServiceDefinition);
  }

  /** Durable on return: a deliberately stopped server must stay stopped after a reboot. */
  async saveDefinition(definition: ServiceDefinition): Promise<void> {
    await replaceFile(this.path('definition.json'), `${JSON.stringify(definition)}\n`, 0o600);
  }

  /** The current supervisor's token. Any other supervisor exits when its program does. */
  token(): string | undefined {
    return this.read('token')?.trim();
  }

  async saveToken(token: string): Promise<void> {
    await replaceFile(this.path('token'), `${token}\n`, 0o644, false);
  }

  removeToken(): void {
    rmSync(this.path('token'), { force: true });
  }

  /** The most recently started program, which may have exited. */
  child(): ProcessIdentity | undefined {
    return parseIdentity(this.read('child') ?? '');
  }

  /** The token of the supervisor that started the program. */
  childToken(): string | undefined {
    return this.read('child')?.trim().split(' ')[3];
  }

  supervisorToken(): string | undefined {
    return this.read('supervisor')?.trim().split(' ')[3];
  }

  supervisor(): ProcessIdentity | undefined {
    return parseIdentity(this.read('supervisor') ?? '');
  }

  private read(file: string): string | undefined {
    try {
      return readFileSync(this.path(file), 'utf8');
    } catch (problem) {
      if ((problem as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
      throw problem;
    }
  }
}

/** Enough for any number of lines that people read; a log may be 20 MiB. */
const READ_BYTES_MAX = 1024 * 1024;

/** Returns the last lines of a service's output, oldest first, reading the rotated log if necessary. */
export const newestLines = (serviceDirectory: string, count: number): string[] => {
  const current = linesOf(join(serviceDirectory, 'log'));
  const older = current.length >= count ? [] : linesOf(join(serviceDirectory, 'log.1'));
  return count <= 0 ? [] : [...older, ...current].slice(-count);
};

const linesOf = (path: string): string[] => {
  const lines = endOf(path).split('\n');
  if (lines.at(-1) === '') lines.pop();
  return lines;
};

const endOf = (path: string): string => {
  let file: number;
  try {
    file = openSync(path, 'r');
  } catch (problem) {
    if ((problem as NodeJS.ErrnoException).code === 'ENOENT') return '';
    throw problem;
  }
  try {
    const { size } = fstatSync(file);
    const from = Math.max(0, size - READ_BYTES_MAX);
    const buffer = Buffer.alloc(size - from);
    const text = buffer.subarray(0, readSync(file, buffer, 0, buffer.length, from)).toString('utf8');
    // Drop the first line, which may be partial.
    return from === 0 ? text : text.slice(text.indexOf('\n') + 1);
  } finally {
    closeSync(file);
  }
};
