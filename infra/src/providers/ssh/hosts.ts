import { setTimeout as delay } from 'node:timers/promises';
import {
  HostRefused, judgeHost, MachineUnreachable, MARKER_PATH, PortTaken, type ExpectedMachine, type HostCheck, type HostMeasures, type HostProblem,
  type HostRegistry, type PackageRecipe, type RegisteredHost,
} from '@holdfast/domain';
import { NO_LONGER_ADMIT } from '../debian/debian-software.js';
import { REMOVE_ADDRESS } from '../debian/address-script.js';
import { REMOVE_LEASES } from '../debian/lease-script.js';
import { REMOVE_SOURCES } from '../debian/maker-sources.js';
import { REMOVE_SYSTEM_SETTINGS } from '../debian/system-settings.js';
import { withTools } from '../debian/package-recipes.js';
import { ACCOUNT, ROOT_DIRECTORY, TransportFailed, type TransportCommand } from '../debian/transport.js';
import { parseMarker, type HostMarker } from './host-marker.js';
import { DEFAULT_SSH_LIMITS, SshConnectFailed, SshTransport, type SshLimits } from './ssh-transport.js';

/** Connections to the hosts of a registry, one transport for each, and their checks. */
export class SshHosts {
  private readonly transports = new Map<string, SshTransport>();

  constructor(
    readonly registry: HostRegistry,
    private readonly limits: SshLimits = DEFAULT_SSH_LIMITS,
  ) {}

  /** Connects at first use. Pins the host key, or verifies it against the pinned one. */
  to(host: RegisteredHost): SshTransport {
    // A host that was removed and added again may have another user.
    const key = `${host.id} ${host.user}`;
    const known = this.transports.get(key);
    if (known !== undefined) return known;
    const transport = this.connectionTo(host);
    this.transports.set(key, transport);
    return transport;
  }

  /**
   * Inspects a host and records the result. By default it may serve only the machine that the facts assign. An unreachable or unusable host is not an error.
   * @param agreedKey a fingerprint that a person has read on the host itself, in place of the pinned one
   */
  async check(host: RegisteredHost, expected?: ExpectedMachine, agreedKey?: string): Promise<HostCheck> {
    // Over a new connection: one that is open already proves neither key nor login.
    const transport = this.connectionTo(host, agreedKey);
    try {
      const check = await checkOver(transport, expected ?? (await this.machineOf(host)));
      await this.registry.recordCheck(host.id, check);
      return check;
    } finally {
      await transport.close();
    }
  }

  /**
   * Returns why an unassigned host cannot be used now, or undefined if it can. Reuses the existing connection and records nothing.
   * Does not connect to a host that was never checked, because its key is not pinned yet.
   */
  async whyNotNow(host: RegisteredHost, ports: readonly number[], timeoutMs: number): Promise<string | undefined> {
    if (host.check === undefined) return `It was not checked yet. Check it: holdfast hosts check ${host.id}.`;
    const { problems } = await checkOver(this.to(host), undefined, timeoutMs);
    if (problems.length > 0) return problems.map(({ detail }) => detail).join(' ');
    return portTakenOn(host, this.to(host), ports, timeoutMs).then(messageOf, (error: unknown) => problemOrThrow(error).detail);
  }

  private async machineOf({ assignment }: RegisteredHost): Promise<ExpectedMachine | undefined> {
    return assignment === undefined ? undefined : { machineId: assignment.machineId, owner: await this.registry.owner() };
  }

  async close(): Promise<void> {
    await Promise.all([...this.transports.values()].map((transport) => transport.close()));
    this.transports.clear();
  }

  private connectionTo(host: RegisteredHost, agreedKey?: string): SshTransport {
    return new SshTransport(
      {
        ...{ hostId: host.id, address: host.address, port: host.port, user: host.user },
        privateKey: () => this.registry.privateKey(host),
        acceptHostKey: (fingerprint) => this.registry.pinKey(host.id, fingerprint, agreedKey),
      },
      this.limits,
    );
  }
}

const checkOver = async (transport: SshTransport, expected: ExpectedMachine | undefined, timeoutMs?: number): Promise<HostCheck> => {
  try {
    const { measured } = await inspectHost(transport, timeoutMs);
    return { problems: judgeHost(measured, expected), measured };
  } catch (error) {
    if (error instanceof HostRefused) throw error;
    return { problems: [problemOrThrow(error)], measured: {} };
  }
};

const problemOrThrow = (error: unknown): HostProblem => {
  const problem = problemOf(error);
  if (problem === undefined) throw error;
  return problem;
};

const messageOf = (problem: Error | undefined): string | undefined => problem?.message;

const ASK_MS = 30_000;
/** Stands for a marker that cannot be parsed: the host counts as in use. */
const UNREADABLE: HostMarker = { machineId: 'unknown', clusterId: 'unknown', name: 'unknown', ports: [], createdAt: 'unknown', owner: 'unknown' };

interface HostLook {
  readonly measured: HostMeasures;
  readonly marker: HostMarker | undefined;
  /** Changes at every boot: the kernel's boot ID plus the start time of PID 1. Only the latter changes when a container restarts. */
  readonly bootId: string;
}

/** Read-only. Throws TransportFailed and MachineUnreachable. */
const inspectHost = async (transport: SshTransport, timeoutMs = ASK_MS): Promise<HostLook> => {
  const { stdout } = await askHost(transport, { script: INSPECT, as: 'login', timeoutMs });
  const said = new Map(stdout.split('\n').map((line) => [line.slice(0, line.indexOf('=')), line.slice(line.indexOf('=') + 1).trim()] as const));
  const markerLine = said.get('marker');
  const marker = markerLine === undefined ? undefined : (parseMarker(markerLine) ?? UNREADABLE);
  // Measured after the first command, to exclude the connection time.
  const clock = await measureClock(transport, timeoutMs);
  return { measured: { ...measuresOf(said), ...clock, ...(marker === undefined ? {} : { marker: labelsOf(marker) }) }, marker, bootId: said.get('boot') ?? '' };
};

/** Converts a connection error to a host problem; undefined for errors unrelated to the host. */
export const problemOf = (error: unknown): HostProblem | undefined => {
  if (error instanceof SshConnectFailed) return { code: error.code, detail: error.message };
  if (error instanceof TransportFailed || error instanceof MachineUnreachable) return { code: 'host-unreachable', detail: error.message };
  return undefined;
};

const labelsOf = ({ machineId, clusterId, owner }: HostMarker): NonNullable<HostMeasures['marker']> => ({ machineId, clusterId, owner });

const measuresOf = (said: ReadonlyMap<string, string>): HostMeasures => ({
  ...word('system', said.get('system')),
  ...word('systemVersion', said.get('version')),
  hasSystemd: said.get('systemd') === 'yes',
  becomesRoot: said.get('root') === 'yes',
  ...figure('diskFreeBytes', said.get('disk'), 1),
  ...figure('cpuCount', said.get('cpus'), 1),
  ...figure('memoryBytes', said.get('memory'), 1024),
});

const word = <K extends string>(key: K, text: string | undefined): Partial<Record<K, string>> => {
  const value = text?.replaceAll(/["']/g, '') ?? '';
  return /^[A-Za-z0-9._-]{1,40}$/.test(value) ? ({ [key]: value } as Record<K, string>) : {};
};

const figure = <K extends string>(key: K, text: string | undefined, unit: number): Partial<Record<K, number>> =>
  /^\d{1,17}$/.test(text ?? '') ? ({ [key]: Number(text) * unit } as Record<K, number>) : {};

/** As in NTP (RFC 5905, 8): the offset from the midpoint of the request, accurate to half the round-trip time. */
const measureClock = async (transport: SshTransport, timeoutMs: number): Promise<Pick<HostMeasures, 'clockOffsetMs' | 'clockUncertaintyMs'>> => {
  const asked = Date.now();
  const { stdout } = await askHost(transport, { script: 'date +%s%N', as: 'login', timeoutMs });
  const answered = Date.now();
  const theirs = /^\d{10,20}$/.test(stdout.trim()) ? Number(stdout.trim().slice(0, -6)) : undefined;
  if (theirs === undefined) return {};
  return { clockOffsetMs: Math.round(theirs - (asked + answered) / 2), clockUncertaintyMs: Math.ceil((answered - asked) / 2) };
};

const OUTPUT_CHARACTERS_MAX = 64 * 1024;

export interface Answer {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface Question {
  readonly script: string;
  readonly args?: readonly string[];
  readonly stdin?: string;
  readonly timeoutMs: number;
  /** Default root. */
  readonly as?: 'root' | 'login';
}

/** Runs our own short scripts on a host. Throws TransportFailed, and MachineUnreachable at the time limit. */
export const askHost = async (transport: SshTransport, question: Question): Promise<Answer> => {
  const said = { stdout: '', stderr: '' };
  const over = new AbortController();
  const timer = setTimeout(() => over.abort(new MachineUnreachable(`The host did not answer within ${question.timeoutMs} ms.`)), question.timeoutMs);
  const command: TransportCommand = {
    argv: ['sh', '-c', question.script, 'sh', ...(question.args ?? [])],
    stdin: input(question.stdin),
    onOutput: (stream, piece) => void (said[stream] = (said[stream] + Buffer.from(piece).toString('utf8')).slice(-OUTPUT_CHARACTERS_MAX)),
    signal: over.signal,
  };
  try {
    const exitCode = await (question.as === 'login' ? transport.execAsUser(command) : transport.exec(command));
    return { exitCode, ...said };
  } finally {
    clearTimeout(timer);
  }
};

/** Like askHost, but throws with the script's output if it fails. */
export const tellHost = async (transport: SshTransport, what: string, question: Question): Promise<string> => {
  const { exitCode, stdout, stderr } = await askHost(transport, question);
  if (exitCode !== 0) throw new Error(`${what} failed (exit code ${exitCode}): ${`${stdout}\n${stderr}`.trim().slice(-2000)}`);
  return stdout;
};

async function* input(text: string | undefined): AsyncGenerator<Uint8Array> {
  if (text !== undefined && text !== '') yield Buffer.from(text);
}

const codeOf = ({ unreachableCode }: TransportFailed): { code?: string } => (unreachableCode === undefined ? {} : { code: unreachableCode });

/** Converts transport errors to MachineUnreachable. */
export const reaching = async <T>(machineId: string, work: () => Promise<T>): Promise<T> => {
  try {
    return await work();
  } catch (problem) {
    if (problem instanceof TransportFailed) throw new MachineUnreachable(`The host of machine ${machineId} cannot be reached: ${problem.message}`, { cause: problem, ...codeOf(problem) });
    throw problem;
  }
};

/** Ignores that a host cannot be reached; throws all other errors. */
export const unlessUnreachable = (error: unknown): undefined => {
  if (problemOf(error) === undefined) throw error;
  return undefined;
};

/** Returns the first of these ports that is in use, with its process. Throws TransportFailed and MachineUnreachable. */
export const portTakenOn = async (host: RegisteredHost, transport: SshTransport, ports: readonly number[], timeoutMs = ASK_MS): Promise<PortTaken | undefined> => {
  if (ports.length === 0) return undefined;
  const listeners = await tellHost(transport, `Asking ${host.id} who listens`, { script: LISTENERS, args: ports.map(String), timeoutMs });
  const [, port, pid, name] = /^(\d+) (\d+) (.*)$/m.exec(listeners) ?? [];
  if (port === undefined) return undefined;
  return new PortTaken(host.address, Number(port), pid === '0' ? 'an unknown program' : `${name} (pid ${pid})`);
};

/** A server with much memory tests it for minutes before it starts. */
const RESTART_MS = 900_000;
const LOOK_EVERY_MS = 1_000;

/** Reboots the host cleanly, and returns when it is up again. */
export const restartHost = async (transport: SshTransport): Promise<void> => {
  const before = (await inspectHost(transport)).bootId;
  // The connection may be cut before the answer.
  await askHost(transport, { script: 'systemctl --no-block reboot', timeoutMs: ASK_MS }).catch(unlessUnreachable);
  const deadline = performance.now() + RESTART_MS;
  for (;;) {
    const look = await inspectHost(transport).catch(unlessUnreachable);
    if (look !== undefined && look.bootId !== before && (await isUp(transport))) return;
    if (performance.now() > deadline) throw new MachineUnreachable(`The host did not come back within ${RESTART_MS / 1000} s of its restart.`);
    await transport.close();
    await delay(LOOK_EVERY_MS);
  }
};

/** Its services were started, or have failed to (`degraded`). */
const isUp = async (transport: SshTransport): Promise<boolean> => {
  const answer = await askHost(transport, { script: 'systemctl is-system-running', timeoutMs: ASK_MS }).catch(unlessUnreachable);
  return /^(running|degraded)$/m.test(answer?.stdout ?? '');
};

/**
 * Ends everything that runs for a machine, as root. `sh -c SCRIPT sh SECONDS`: services are asked to stop and have that long.
 * Units stay, and do not start again by themselves.
 */
export const END_EVERYTHING = `set -u
rm -f ${ROOT_DIRECTORY}/wanted/*
units=$(ls /etc/systemd/system 2> /dev/null | grep -x 'holdfast-.*[.]service')
if [ -n "$units" ]; then
  timeout "$1" systemctl --quiet stop $units || systemctl --quiet kill --signal=KILL $units
  systemctl --quiet stop $units
fi
systemctl --quiet kill --signal=KILL holdfast-commands.slice 2> /dev/null
${REMOVE_ADDRESS}
# What has left its unit still is the account's.
if uid=$(id -u ${ACCOUNT} 2> /dev/null); then
  for round in 1 2 3 4 5 6 7 8 9 10; do
    left=
    for process in /proc/[0-9]*; do
      [ "$(stat -c %u "$process" 2> /dev/null)" = "$uid" ] || continue
      grep -q '^State:.*[ZX]' "$process/status" 2> /dev/null && continue
      left=yes
      kill -KILL "\${process#/proc/}" 2> /dev/null
    done
    [ -n "$left" ] || exit 0
    sleep 0.2
  done
  echo 'Processes of the account ${ACCOUNT} do not end.' >&2
  exit 1
fi
exit 0`;

/** Packages that engines and endpoints bring, as extended regular expressions of their names. */
const packagesIn = (recipes: readonly PackageRecipe[]): string =>
  withTools(recipes).flatMap(({ packagings }) => packagings.flatMap(({ leading, companions }) => [leading, ...companions])).join('|').replaceAll('#', '[0-9]+');
const unitsIn = (recipes: readonly PackageRecipe[]): string => withTools(recipes).flatMap(({ units }) => units).join(' ');
/** Holdfast's account, and system accounts that the packages create and do not remove. */
const accountsIn = (recipes: readonly PackageRecipe[]): string => [ACCOUNT, ...new Set(withTools(recipes).flatMap(({ accounts = [] }) => accounts))].join(' ');
const APT = 'apt-get -q -y -o DPkg::Lock::Timeout=300';

/**
 * Removes a machine from its host, as root, the marker last. Idempotent. Removes the packages that Holdfast installed and their unused
 * dependencies; keeps packages that were there before or that others have installed.
 */
export const giveBackScript = (recipes: readonly PackageRecipe[]): string => `set -u
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
rm -f /etc/systemd/system/holdfast-*.service /etc/systemd/system/multi-user.target.wants/holdfast-*.service /run/holdfast-services.lock /run/holdfast-access.lock
${REMOVE_LEASES}
${REMOVE_SYSTEM_SETTINGS}
systemctl daemon-reload
systemctl --quiet reset-failed 'holdfast-*' 2> /dev/null
rm -rf ${ROOT_DIRECTORY}/data ${ROOT_DIRECTORY}/wanted
before=${ROOT_DIRECTORY}/before
if [ -f $before/packages ]; then
  installed() { dpkg-query --show --showformat='\${db:Status-Status} \${Package}\\n' | sed -n 's/^\\(installed\\|config-files\\) //p' | sort -u; }
  new() { installed | comm -13 $before/packages -; }
  ours=$(new | grep -xE '${packagesIn(recipes)}')
  # Packages that others have installed meanwhile may depend on gpg, and would be removed with it.
  if [ "$(apt-get -s purge gpg 2> /dev/null | grep -c '^Purg')" != 1 ]; then ours=$(echo "$ours" | grep -vx gpg); fi
  if [ -n "$ours" ]; then
    ${APT} purge $ours || exit 1
    systemctl --quiet unmask ${unitsIn(recipes)}
  fi
  # What is only recommended or suggested by others came for ours alone.
  apt-get -s -o APT::AutoRemove::RecommendsImportant=false -o APT::AutoRemove::SuggestsImportant=false autoremove 2> /dev/null | sed -n 's/^Remv \\([^ ]*\\).*/\\1/p' | sort -u > $before/unneeded
  theirs=$(new | comm -12 - $before/unneeded)
  if [ -n "$ours" ] && [ -n "$theirs" ]; then ${APT} purge $theirs || exit 1; fi
fi
${REMOVE_SOURCES}
if grep -qs '^# holdfast' /usr/sbin/policy-rc.d; then rm -f /usr/sbin/policy-rc.d; fi
if [ -f $before/accounts ]; then
  for account in ${accountsIn(recipes)}; do
    if ! grep -qx "$account" $before/accounts && id -u "$account" > /dev/null 2>&1; then userdel "$account" || exit 1; fi
    if ! grep -qx "$account" $before/groups && getent group "$account" > /dev/null; then groupdel "$account" || exit 1; fi
  done
fi
${NO_LONGER_ADMIT}
rm -rf /usr/local/lib/holdfast
find ${ROOT_DIRECTORY} -mindepth 1 -maxdepth 1 ! -path ${MARKER_PATH} -exec rm -rf {} +
rm -f ${MARKER_PATH}
rmdir ${ROOT_DIRECTORY} 2> /dev/null
exit 0`;

/**
 * Facts of a host as KEY=VALUE lines, as the account that logs in. Reads only.
 * systemd is process 1 where /run/systemd/system exists: sd_booted(3).
 */
const INSPECT = `sed -n 's/^ID=/system=/p; s/^VERSION_ID=/version=/p' /etc/os-release 2> /dev/null
if [ -d /run/systemd/system ]; then echo systemd=yes; else echo systemd=no; fi
if [ "$(id -u)" = 0 ] || sudo -n true 2> /dev/null; then echo root=yes; else echo root=no; fi
place=/var/lib; [ ! -d ${ROOT_DIRECTORY} ] || place=${ROOT_DIRECTORY}
echo "disk=$(df -B1 --output=avail "$place" | tail -n 1)"
echo "cpus=$(nproc)"
echo "memory=$(sed -n 's/^MemTotal: *\\([0-9]*\\) kB/\\1/p' /proc/meminfo)"
echo "boot=$(cat /proc/sys/kernel/random/boot_id) $(sed 's/.*) //' /proc/1/stat | cut -d " " -f 20)"
if [ -e ${MARKER_PATH} ]; then echo "marker=$(cat ${MARKER_PATH})"; fi`;

/** Lists TCP listeners, as root: `sh -c SCRIPT sh PORT...` prints lines of PORT PID NAME. PID is 0 if unknown. */
const LISTENERS = `for port in "$@"; do
  hex=$(printf %04X "$port")
  inode=$(cat /proc/net/tcp /proc/net/tcp6 2> /dev/null | while read -r _ address _ state _ _ _ _ _ inode _; do
    if [ "\${address##*:}" = "$hex" ] && [ "$state" = 0A ]; then echo "$inode"; break; fi
  done)
  [ -n "$inode" ] || continue
  pid=$(find /proc/[0-9]*/fd -lname "socket:\\[$inode\\]" 2> /dev/null | sed -n '1s|^/proc/\\([0-9]*\\)/.*|\\1|p')
  echo "$port \${pid:-0} $(cat "/proc/\${pid:-0}/comm" 2> /dev/null)"
done`;
