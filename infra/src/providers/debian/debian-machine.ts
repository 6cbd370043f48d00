import { posix } from 'node:path';
import {
  CommandFailed,
  sameAddresses,
  type AddOn,
  type Command,
  type CommandResult,
  type FencingOptions,
  type LogPlace,
  type Machine,
  type MachineAddresses,
  type MachineMetrics,
  type MachineUsage,
  type MovingAddress,
  type ServiceLogLine,
  type ServiceSpec,
  type ServiceStatus,
} from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';
import { DebianAddress } from './debian-address.js';
import { diskTrafficIn } from './disk-traffic.js';
import { DebianFirewall } from './debian-firewall.js';
import { DebianFiles } from './debian-files.js';
import { DebianLeases } from './debian-leases.js';
import { DATA_DIRECTORY, type Transport } from './transport.js';
import { DebianServices } from './debian-services.js';
import { DebianSoftware, type PackageOffers } from './debian-software.js';
import { DebianUpdates } from './debian-updates.js';
import { PinnedSoftware } from './pinned-software.js';
import { EXCHANGE_EXIT_CODES, EXCHANGE_PATH } from './machine-scripts.js';
import type { PackageSettings } from './package-recipes.js';
import { machineToken } from './fencing.js';
import { capture, MachineRunner, outputTail } from './machine-runner.js';

export const METRICS: string = readScript(import.meta.url, 'scripts/metrics.sh');
const ASK_MS = 60_000;

export interface MachineNetwork {
  readonly addresses: MachineAddresses;
  /** Default: the address moves by ARP. */
  readonly movingAddressOf?: (handle: Machine) => MovingAddress;
}

/**
 * Any Debian or Ubuntu machine with systemd, reached over a transport: a container, a cloud server, a server over SSH. Commands
 * and services run as an unprivileged account that owns the data directory.
 */
export class DebianMachine implements Machine {
  readonly dataDirectory = DATA_DIRECTORY;
  readonly address: string;
  readonly addresses: MachineAddresses;
  readonly firewall: DebianFirewall;
  readonly leases: DebianLeases;
  readonly updates: DebianUpdates;
  private readonly pinned: PinnedSoftware;
  readonly movingAddress: MovingAddress;
  private readonly files: DebianFiles;
  private readonly services: DebianServices;

  private constructor(
    readonly id: string,
    private readonly network: MachineNetwork,
    private readonly runner: MachineRunner,
    private readonly software: DebianSoftware,
    private readonly fencingToken?: bigint,
  ) {
    this.addresses = network.addresses;
    this.address = network.addresses.clients;
    this.files = new DebianFiles(runner, fencingToken);
    this.services = new DebianServices(runner, fencingToken);
    this.firewall = new DebianFirewall(runner, software, fencingToken);
    this.leases = new DebianLeases(runner, software, this.addresses, fencingToken);
    this.pinned = new PinnedSoftware(runner, software, fencingToken);
    this.updates = new DebianUpdates(runner, software.settings.recipes, this.pinned, fencingToken);
    this.movingAddress = network.movingAddressOf?.(this) ?? new DebianAddress(runner, fencingToken);
  }

  static over(transport: Transport, id: string, place: string | MachineNetwork, packages: PackageSettings, offers?: PackageOffers): DebianMachine {
    const runner = new MachineRunner(id, transport, packages.recipes);
    const network = typeof place === 'string' ? { addresses: sameAddresses(place) } : place;
    return new DebianMachine(id, network, runner, new DebianSoftware(runner, packages, offers));
  }

  /** The same machine over the same connection. See `Provider.get`. */
  withFencingToken(fencing: FencingOptions): DebianMachine {
    const token = machineToken(fencing);
    return token === this.fencingToken ? this : new DebianMachine(this.id, this.network, this.runner, this.software, token);
  }

  /** Creates the account, folders and scripts. Runs automatically at first use. Throws MachineUnreachable. */
  prepare(): Promise<void> {
    return this.runner.prepare();
  }

  async assertFencingToken(): Promise<void> {
    if (this.fencingToken !== undefined) await this.runNothing(this.fencingToken);
  }

  ping(): Promise<void> {
    return this.runNothing();
  }

  /** See `ShortCommands.hasLiveSession`. */
  hasLiveSession(): Promise<boolean> {
    return this.runner.short.hasLiveSession();
  }

  /** Runs in `/`, since the data directory cannot be entered while its disk is missing. */
  private async runNothing(fencingToken?: bigint): Promise<void> {
    const argv = ['true'] as const;
    const { exitCode, stderr } = await capture(this.runner, { argv, fencingToken, as: 'account', cwd: '/', isShort: true, timeoutMs: ASK_MS });
    if (exitCode !== 0) throw new CommandFailed(this.id, argv, exitCode, stderr);
  }

  exec(command: Command): Promise<CommandResult> {
    const { argv, stdin, env, cwd, timeoutMs, signal, onOutput, isShort } = command;
    return capture(
      this.runner,
      {
        argv: [...argv],
        fencingToken: this.fencingToken,
        as: 'account',
        timeoutMs,
        cwd: this.files.absolute(cwd ?? '.'),
        ...(stdin === undefined ? isShort && { isShort } : { input: stdin }),
        ...(env === undefined ? {} : { env }),
        ...(signal === undefined ? {} : { signal }),
      },
      onOutput,
    );
  }

  async run(command: Command): Promise<CommandResult> {
    const result = await this.exec(command);
    if (result.exitCode !== 0) throw new CommandFailed(this.id, command.argv, result.exitCode, outputTail(result));
    return result;
  }

  writeFile(path: string, content: string | Uint8Array, options?: { mode?: number }): Promise<void> {
    return this.files.write(path, content, options?.mode);
  }

  upload(path: string, source: AsyncIterable<Uint8Array>, options?: { mode?: number; signal?: AbortSignal }): Promise<void> {
    return this.files.upload(path, source, options?.mode, options?.signal);
  }

  download(path: string): AsyncIterable<Uint8Array> {
    return this.files.download(path);
  }

  readFile(path: string): Promise<string> {
    return this.files.read(path);
  }

  fileExists(path: string): Promise<boolean> {
    return this.files.exists(path);
  }

  removePath(path: string): Promise<void> {
    return this.files.remove(path);
  }

  async ensureSoftware(software: string, version: string, addOn?: AddOn): Promise<{ binDirectory: string }> {
    if (addOn !== undefined) return { binDirectory: await this.software.ensureAddOn(software, version, addOn) };
    return { binDirectory: (await this.pinned.ensure(software, version)) ?? (await this.software.ensure(software, version)) };
  }

  unpackSoftware(software: string, version: string, folder: string): Promise<void> {
    return this.software.download(software, version, folder);
  }

  downloadSoftware(software: string, version: string): Promise<void> {
    return this.software.download(software, version);
  }

  ensureService(spec: ServiceSpec): Promise<void> {
    return this.services.ensure(spec);
  }

  stopService(name: string, options: Parameters<Machine['stopService']>[1]): Promise<void> {
    return this.services.stop(name, options);
  }

  reloadService(name: string): Promise<void> {
    return this.services.reload(name);
  }

  removeService(name: string): Promise<void> {
    return this.services.remove(name);
  }

  serviceStatus(name: string): Promise<ServiceStatus> {
    return this.services.status(name);
  }

  serviceLog(name: string, lines: number): Promise<string[]> {
    return this.services.log(name, lines);
  }

  readServiceLog(name: string, place: LogPlace): Promise<ServiceLogLine[]> {
    return this.services.readLog(name, place);
  }

  exchange(socketPath: string, text: string, timeoutMs: number): Promise<string> {
    return exchangeOnMachine(this.runner, this.files.absolute(socketPath), text, timeoutMs, this.fencingToken);
  }

  async metrics(): Promise<MachineMetrics> {
    const argv = ['sh', '-c', METRICS, 'sh', DATA_DIRECTORY] as const;
    const { exitCode, stdout, stderr } = await capture(this.runner, { argv, as: 'account', isShort: true, timeoutMs: ASK_MS });
    const lines = stdout.trim().split('\n');
    if (exitCode !== 0 || lines.length !== 11) throw new CommandFailed(this.id, ['metrics'], exitCode, stderr || stdout);
    return withoutReserve(metricsFrom(lines), Number(lines[10]));
  }

  async usage(): Promise<MachineUsage> {
    const argv = ['sh', '-c', METRICS, 'sh', DATA_DIRECTORY, 'usage'] as const;
    const { exitCode, stdout, stderr } = await capture(this.runner, { argv, as: 'account', isShort: true, timeoutMs: ASK_MS });
    if (exitCode !== 0) throw new CommandFailed(this.id, ['usage'], exitCode, stderr || stdout);
    return usageFrom(stdout);
  }
}

/** Servers are sized for what a member of the control plane leaves them when it leads, as it may at any time. Usage is that of the whole machine. */
export const withoutReserve = (metrics: MachineMetrics, reservedBytes: number): MachineMetrics => {
  const memoryTotalBytes = Math.max(0, metrics.memoryTotalBytes - reservedBytes);
  return { ...metrics, memoryTotalBytes, memoryAvailableBytes: Math.min(metrics.memoryAvailableBytes, memoryTotalBytes) };
};

export const usageFrom = (output: string): MachineUsage => {
  const lines = output.trim().split('\n');
  const metrics = metricsFrom(lines);
  const traffic = { ...networkBytesIn(output, (name) => name !== 'lo'), ...diskTrafficIn(output, Number(lines[11])) };
  return { ...metrics, memoryUsedBytes: metrics.memoryTotalBytes - metrics.memoryAvailableBytes, cpuSeconds: Number(lines[10]), ...traffic };
};

/** Sums the counters of /proc/net/dev over the chosen interfaces. */
export const networkBytesIn = (text: string, isCounted: (name: string) => boolean): Pick<MachineUsage, 'receivedBytes' | 'sentBytes'> => {
  const counted = [...text.matchAll(/^ *([^\s:]+): *(\d+)(?: +\d+){7} +(\d+)/gm)].filter(([, name = '']) => isCounted(name));
  const sum = (field: number): number => (counted.length === 0 ? NaN : counted.reduce((bytes, line) => bytes + Number(line[field]), 0));
  return { receivedBytes: sum(2), sentBytes: sum(3) };
};

export const metricsFrom = (lines: readonly string[]): MachineMetrics => {
  const number = (at: number): number => Number(lines[at]);
  const [total, limit] = [number(2), limitOf(lines[4])];
  const memoryTotalBytes = Math.min(total, limit);
  const underLimit = limit < total ? limit - number(5) + number(6) : Number.POSITIVE_INFINITY;
  const [quota = 'max', period = 'max'] = (lines[8] ?? '').split(' ');
  const allowed = Number(quota) > 0 && Number(period) > 0 ? Number(quota) / Number(period) : Number.POSITIVE_INFINITY;
  return {
    diskTotalBytes: number(0),
    diskFreeBytes: number(1),
    memoryTotalBytes,
    memoryAvailableBytes: Math.max(0, Math.min(number(3), underLimit, memoryTotalBytes)),
    cpuCount: Math.max(1, Math.min(number(7), Math.ceil(allowed))),
    loadAverage1m: number(9),
  };
};

const limitOf = (text: string | undefined): number => (text === undefined || text === 'max' ? Number.POSITIVE_INFINITY : Number(text));

/** A longer answer means that something else listens there. */
const ANSWER_BYTES_MAX = 16 * 1024 * 1024;
/** Added to the caller's limit for the connection to the machine. */
const AROUND_MS = 30_000;

/** See `Machine.exchange`. */
const exchangeOnMachine = async (runner: MachineRunner, path: string, text: string, timeoutMs: number, fencingToken?: bigint): Promise<string> => {
  const pieces: Buffer[] = [];
  let errors = '';
  const exitCode = await runner.run({
    argv: ['perl', EXCHANGE_PATH, posix.dirname(path), posix.basename(path), String(timeoutMs), String(ANSWER_BYTES_MAX)],
    fencingToken,
    as: 'account',
    isShort: true,
    input: text,
    timeoutMs: timeoutMs + AROUND_MS,
    onOutput: (stream, piece) => {
      if (stream === 'stdout') pieces.push(Buffer.from(piece));
      else errors += Buffer.from(piece).toString('utf8');
    },
  });
  switch (exitCode) {
    case 0:
      return Buffer.concat(pieces).toString('utf8');
    case EXCHANGE_EXIT_CODES.timeout:
      throw Object.assign(new Error(`No complete response within ${timeoutMs} ms.`), { code: 'ETIME' });
    case EXCHANGE_EXIT_CODES.tooLong:
      throw new Error(`The response is longer than ${ANSWER_BYTES_MAX} bytes.`);
    case EXCHANGE_EXIT_CODES.missing:
      throw Object.assign(new Error(`${path}: ${errors.trim()}`), { code: 'ENOENT' });
    case EXCHANGE_EXIT_CODES.refused:
      throw Object.assign(new Error(`${path}: ${errors.trim()}`), { code: 'ECONNREFUSED' });
    default:
      throw new Error(`${path} on ${runner.machineId}: ${errors.trim() || `exit code ${exitCode}`}`);
  }
};
