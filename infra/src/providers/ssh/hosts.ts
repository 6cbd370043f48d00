import { isIP } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import {
  HostRefused, ipAddressOf, judgeHost, MachineUnreachable, PortTaken, type ExpectedMachine, type HostCheck, type HostMeasures, type HostProblem,
  type HostRegistry, type RegisteredHost,
} from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';
import { onePiece } from '../debian/short-commands.js';
import { TransportFailed, type TransportCommand } from '../debian/transport.js';
import { blockedLeasePort, blockedTcpPort, ownAddressTowards } from './direct-route.js';
import { parseMarker, type HostMarker } from './host-marker.js';
import { hasName, nameMoved, resolveBySystem, resolveHost, type NameResolver } from './host-names.js';
import { DEFAULT_SSH_LIMITS, SshConnectFailed, SshTransport, type SshLimits, type SshTarget } from './ssh-transport.js';

/** Connections to the hosts of a registry, one transport for each, and their checks. */
export class SshHosts {
  private readonly transports = new Map<string, SshTransport>();

  constructor(
    readonly registry: HostRegistry,
    private readonly limits: SshLimits = DEFAULT_SSH_LIMITS,
    private readonly resolve: NameResolver = resolveBySystem,
  ) {}

  /** Connects at first use. Pins the host key, or verifies it against the pinned one. */
  to(host: RegisteredHost): SshTransport {
    // A host that was removed and added again may have another login.
    const key = JSON.stringify([host.id, host.user, host.keyReference, host.ipAddress, host.jump]);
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
  async check(given: RegisteredHost, expected?: ExpectedMachine, agreedKey?: string): Promise<HostCheck> {
    const { host, problems } = await this.resolved(given);
    // Over a new connection: one that is open already proves neither key nor login.
    const transport = this.connectionTo(host, agreedKey);
    try {
      const hasAddress = problems.length === 0 || (host.assignment ?? host.ipAddress) !== undefined;
      const found = hasAddress ? await checkOver(host, transport, expected ?? (await this.machineOf(host))) : { problems: [], measured: {} };
      const check = { ...found, problems: [...problems, ...found.problems] };
      await this.registry.recordCheck(host.id, check);
      return check;
    } finally {
      await transport.close();
    }
  }

  /** A free host follows its name. One in use keeps its address. */
  private async resolved(host: RegisteredHost): Promise<{ host: RegisteredHost; problems: HostProblem[] }> {
    if (!hasName(host)) return { host, problems: [] };
    const { ipAddress, problem } = await resolveHost(host, this.resolve);
    if (problem !== undefined) return { host, problems: [problem] };
    if (host.assignment !== undefined) return { host, problems: (host.ipAddress ?? ipAddress) === ipAddress ? [] : [nameMoved(host, ipAddress)] };
    await this.registry.pinAddress(host.id, ipAddress);
    return { host: { ...host, ipAddress }, problems: [] };
  }

  /**
   * Measures an unassigned host, and says why it cannot be used now. Reuses the existing connection and records nothing.
   * Does not connect to a host that was never checked, because its key is not pinned yet.
   */
  async lookNow(host: RegisteredHost, ports: readonly number[], timeoutMs: number): Promise<{ measured: HostMeasures; reason?: string | undefined }> {
    const unchecked = { measured: {}, reason: `It has not been checked yet. Check it: holdfast hosts check ${host.id}.` };
    if (host.check === undefined) return unchecked;
    if (hasName(host)) {
      const { ipAddress, problem } = await resolveHost(host, this.resolve);
      if (problem !== undefined) return { measured: {}, reason: problem.detail };
      if ((host.ipAddress ?? ipAddress) !== ipAddress) return { measured: {}, reason: nameMoved(host, ipAddress).detail };
      if (host.fingerprint === undefined) return unchecked;
    }
    const { problems, measured } = await checkOver(host, this.to(host), undefined, timeoutMs);
    if (problems.length > 0) return { measured, reason: whyUnusable(host, problems) };
    const blocked = host.jump === undefined ? undefined : await blockedTcpPort(ipAddressOf(host), ports);
    const taken = await portTakenOn(host, this.to(host), ports, timeoutMs).then(messageOf, (error: unknown) => problemOrThrow(error).detail);
    return { measured, reason: blocked?.detail ?? taken };
  }

  private async machineOf({ assignment }: RegisteredHost): Promise<ExpectedMachine | undefined> {
    return assignment === undefined ? undefined : { machineId: assignment.machineId, owner: await this.registry.owner() };
  }

  async close(): Promise<void> {
    await Promise.all([...this.transports.values()].map((transport) => transport.close()));
    this.transports.clear();
  }

  private connectionTo(host: RegisteredHost, agreedKey?: string): SshTransport {
    const { id: hostId, jump } = host;
    const address = ipAddressOf(host);
    // The accepted key is that of the jump host or that of the host.
    let agreedForHost = agreedKey;
    const through: SshTarget | undefined = jump && {
      ...{ hostId, address: jump.address, port: jump.port, user: jump.user },
      // A rotation gives it a secret of its own.
      privateKey: async () => this.registry.privateKey((await this.registry.find(hostId))?.jump ?? jump),
      acceptHostKey: (fingerprint) => {
        if (fingerprint === agreedKey) agreedForHost = undefined;
        return this.registry.pinJumpKey(hostId, fingerprint, agreedKey);
      },
    };
    return new SshTransport(
      {
        ...{ hostId, address, port: host.port, user: host.user },
        privateKey: () => this.registry.privateKey(host),
        acceptHostKey: (fingerprint) => this.registry.pinKey(hostId, fingerprint, agreedForHost),
        ...(through && { jump: through, ownAddress: () => ownAddressTowards(address) }),
      },
      this.limits,
    );
  }
}

const checkOver = async (host: RegisteredHost, transport: SshTransport, expected: ExpectedMachine | undefined, timeoutMs = ASK_MS): Promise<HostCheck> => {
  try {
    const { measured } = await inspectHost(transport, timeoutMs, host.dataDirectory);
    // On a host in use, the port belongs to its lease server.
    const blocked = host.jump === undefined || measured.marker !== undefined ? undefined : await blockedLeasePort(transport, ipAddressOf(host), timeoutMs);
    return { problems: [...judgeHost(measured, expected, host), ...(blocked ? [blocked] : [])], measured };
  } catch (error) {
    if (error instanceof HostRefused) throw error;
    return { problems: [problemOrThrow(error)], measured: {} };
  }
};

/** For plans and steps, which members of any project read. A marker names a cluster that may be another project's. */
export const whyUnusable = ({ id }: RegisteredHost, problems: readonly HostProblem[]): string =>
  problems.map(({ code, detail }) => (code === 'host-taken' ? `It carries the marker of another machine. See: holdfast hosts check ${id}.` : detail)).join(' ');

const problemOrThrow = (error: unknown): HostProblem => {
  const problem = problemOf(error);
  if (problem === undefined) throw error;
  return problem;
};

const messageOf = (problem: Error | undefined): string | undefined => problem?.message;

const INSPECT = readScript(import.meta.url, 'scripts/inspect.sh');
const LISTENERS = readScript(import.meta.url, 'scripts/listeners.sh');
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
export const inspectHost = async (transport: SshTransport, timeoutMs = ASK_MS, dataDirectory = ''): Promise<HostLook> => {
  const { stdout } = await askHost(transport, { script: INSPECT, args: [dataDirectory], as: 'login', timeoutMs });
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
  ...(said.has('shared') && { sharesAccount: true }),
  ...figure('diskFreeBytes', said.get('disk'), 1),
  ...figure('cpuCount', said.get('cpus'), 1),
  ...figure('memoryBytes', said.get('memory'), 1024),
  ...path('dataMount', said.get('mount')),
  ...path('unmounted', said.get('unmounted')),
  ...networksIn(said.get('networks') ?? ''),
});

const path = <K extends string>(key: K, text = ''): Partial<Record<K, string>> => (/^\/[ -~]{0,500}$/.test(text) ? ({ [key]: text } as Record<K, string>) : {});

const networksIn = (text: string): Pick<HostMeasures, 'networks'> => {
  const networks = [...text.matchAll(/(\S+)\/(\d+)/g)].filter(([, base = '', bits]) => Number(bits) <= ({ 4: 32, 6: 128 }[isIP(base)] ?? -1));
  return networks.length === 0 ? {} : { networks: networks.map(([network]) => network) };
};

const word = <K extends string>(key: K, text: string | undefined): Partial<Record<K, string>> => {
  const value = text?.replaceAll(/["']/g, '') ?? '';
  return /^[A-Za-z0-9._-]{1,40}$/.test(value) ? ({ [key]: value } as Record<K, string>) : {};
};

const figure = <K extends string>(key: K, text: string | undefined, unit: number): Partial<Record<K, number>> =>
  /^\d{1,17}$/.test(text ?? '') ? ({ [key]: Number(text) * unit } as Record<K, number>) : {};

/** As in NTP (RFC 5905, 8): the offset from the midpoint of the request, accurate to half the round-trip time. */
const measureClock = async (transport: SshTransport, timeoutMs: number): Promise<Pick<HostMeasures, 'clockOffsetMs' | 'clockUncertaintyMs'>> => {
  const asked = Date.now();
  const { stdout } = await askHost(transport, { script: 'echo "clock=$(date +%s%N)"', as: 'login', timeoutMs });
  const answered = Date.now();
  // The login's shell may print a greeting first.
  const nanoseconds = /clock=(\d{11,20})$/m.exec(stdout)?.[1];
  if (nanoseconds === undefined) return {};
  const theirs = Number(nanoseconds.slice(0, -6));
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
    stdin: onePiece(question.stdin),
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
  const taken = await listenerOn(host.id, transport, ports, timeoutMs);
  return taken && new PortTaken(ipAddressOf(host), taken.port, taken.program);
};

/** Like `portTakenOn`, for a server that is not registered. */
export const listenerOn = async (host: string, transport: SshTransport, ports: readonly number[], timeoutMs = ASK_MS) => {
  if (ports.length === 0) return undefined;
  const listeners = await tellHost(transport, `Listing the listening ports of ${host}`, { script: LISTENERS, args: ports.map(String), timeoutMs });
  const [, port, pid, name] = /^(\d+) (\d+) (.*)$/m.exec(listeners) ?? [];
  if (port === undefined) return undefined;
  return { port: Number(port), program: pid === '0' ? 'an unknown program' : `${name} (pid ${pid})` };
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
