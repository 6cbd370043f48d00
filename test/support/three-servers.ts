// Holdfast on three containers, made by `control-plane spread` from a package of the last build. Needs root, and not jest.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import { promisify } from 'node:util';
import { releaseOf } from '@holdfast/infra/configuration';
import { MEMBER, MEMBER_PORTS, type MemberStatus } from '@holdfast/infra/member';
import { copyNode, ensureMemberPrograms } from '@holdfast/infra/toolchain';
import { allEnded, waitFor } from '@holdfast/infra/waiting';
import { readContexts } from '../../services/cli/src/login/contexts-file.js';
import { releaseName } from '../../services/cli/src/spread/software.js';
import { isolatedEnvironment } from '../../services/cli/src/stack/stack-places.js';
import { TestApi, type Answer, type Json } from './api-client.js';
import { NO_CLOUDS } from './cloud-endpoints.js';
import { emulateWatchdog, WATCHDOG_PIPE, type EmulatedWatchdog } from './emulated-watchdog.js';
import { toolsDirectory } from './event-store-server.js';
import { freePorts } from './free-ports.js';
import { outputOf, type Ended } from './installed-package.js';
import { REPOSITORY_ROOT } from './repository-root.js';
import { startSshContainers, type SshContainers, type SshServerOptions } from './ssh-containers.js';

const COMMAND_MS = 900_000;
const WAIT_MS = 240_000;
const CONNECT_MS = 3_000;
const ASSEMBLE = "(await import('./scripts/lib/assemble-package.mjs')).assemblePackage('.', process.argv[1])";

const run = async (program: string, ...argv: readonly string[]): Promise<string> =>
  (await promisify(execFile)(program, argv, { cwd: REPOSITORY_ROOT, timeout: COMMAND_MS })).stdout.trim();

/** With hard links, unless the folders are on two file systems. */
export const copyFolder = (from: string, to: string): Promise<string> => run('sh', '-c', 'cp -alT "$0" "$1" 2> /dev/null || cp -aT "$0" "$1"', from, to);

export interface SceneOptions {
  /** Is preinstalled on the servers. */
  readonly engine?: string;
  /** Of each server; default `4g`. */
  readonly memory?: string;
  /** For the command line, and through it for the members. */
  readonly env?: NodeJS.ProcessEnv;
}

export interface CommandOptions {
  readonly env?: NodeJS.ProcessEnv;
  /** The folder of another package. */
  readonly program?: string;
  /** The command is killed when it has printed this. */
  readonly killAt?: string;
}

export class ThreeServers {
  /** Of the members. */
  addresses: string[] = [];
  readonly watchdogs = new Map<string, EmulatedWatchdog>();
  recipient = '';
  token = '';
  authority = '';
  private readonly users = new Map<string, string>();
  private programs = '';

  private constructor(
    readonly containers: SshContainers,
    readonly folder: string,
    readonly env: NodeJS.ProcessEnv,
    private readonly options: SceneOptions,
  ) {}

  /** Holdfast runs on three servers, which are also its registered hosts. */
  static async start(options: SceneOptions = {}): Promise<ThreeServers> {
    const scene = await ThreeServers.prepare(options);
    return scene.orStop(async () => {
      scene.addresses = await allEnded([1, 2, 3].map(() => scene.addServer()));
      await scene.json(...scene.spreading());
      scene.logIn();
      await scene.addHosts();
    });
  }

  /** Makes the package and the keys, but no server. */
  static async prepare(options: SceneOptions = {}): Promise<ThreeServers> {
    const folder = mkdtempSync(join(tmpdir(), 'three-'));
    chmodSync(folder, 0o755);
    const [api = 0, temporal = 0, temporalUi = 0, eventStore = 0] = await freePorts(4);
    const own = { HOLDFAST_TOOLS: toolsDirectory(), HOLDFAST_CONFIG_DIR: join(folder, 'config'), ...NO_CLOUDS, ...options.env };
    const env = { ...isolatedEnvironment(join(folder, 'home'), { api, temporal, temporalUi, eventStore }), ...own };
    const scene = new ThreeServers(await startSshContainers(), folder, env, options);
    return scene.orStop(async () => {
      scene.programs = await ensureMemberPrograms(toolsDirectory(), console.error);
      if (!existsSync(join(REPOSITORY_ROOT, 'services/dashboard/dist/index.html'))) await run(process.execPath, 'scripts/build-dashboard.mjs');
      await run(process.execPath, '--input-type=module', '--eval', ASSEMBLE, scene.program);
      await copyNode(dirname(scene.program), join(folder, 'scratch'), console.error);
      writeFileSync(scene.keyFile, scene.containers.privateKey, { mode: 0o600 });
      scene.recipient = await run('sh', '-c', '"$0" -o "$1" && "$0" -y "$1"', join(scene.programs, 'bin/age-keygen'), scene.identityFile);
    });
  }

  get program(): string {
    return join(this.folder, 'release/program');
  }

  get keyFile(): string {
    return join(this.folder, 'ssh-key');
  }

  /** Decrypts Holdfast's own backups. */
  get identityFile(): string {
    return join(this.folder, 'holdfast.key');
  }

  get urls(): string[] {
    return this.addresses.map((address) => `https://${address}:${MEMBER_PORTS.gateway}`);
  }

  /** Sends each request to the first gateway that accepts a connection, and to another if that one reaches no active member. */
  get api(): TestApi {
    return new AnyGateway(this);
  }

  /** Returns the address of another server. Unless it `isPlain`, it already has what `spread` would upload, and shares those pages of memory. */
  async addServer({ isPlain = false, volumes = [], ...options }: SshServerOptions & { readonly isPlain?: boolean } = {}): Promise<string> {
    const { engine, memory = '4g' } = this.options;
    const opt = mkdtempSync(join(this.folder, 'opt-'));
    chmodSync(opt, 0o755);
    if (!isPlain) await this.preload(opt);
    const preinstalled = engine === undefined ? {} : { preinstalled: engine };
    const { address, user } = await this.containers.start({ memory, ...preinstalled, volumes: [`${opt}:/opt`, ...volumes], ...options });
    this.users.set(address, user);
    this.watchdogs.set(address, await emulateWatchdog(this.containers, address));
    return address;
  }

  /** The words of the command that spreads Holdfast over these servers. */
  spreading(hosts: readonly string[] = this.addresses): string[] {
    const options = ['--key', this.keyFile, '--recipient', this.recipient, '--watchdog', WATCHDOG_PIPE, '--yes'];
    return ['control-plane', 'spread', ...hosts.map((host) => this.loginOf(host)), ...options];
  }

  /** From now on, `cli` and `api` use the context that `spread` has made. */
  logIn(): void {
    const { current, contexts } = readContexts(this.env);
    const context = contexts.find(({ name }) => name === current);
    this.env['HOLDFAST_CONTEXT'] = current;
    this.token = context?.login?.token ?? '';
    this.authority = readFileSync(join(this.folder, 'config', `${current}.crt`), 'utf8');
    setDefaultCACertificates([...getCACertificates(), this.authority]);
  }

  async addHosts(addresses: readonly string[] = this.addresses): Promise<void> {
    await allEnded(addresses.map((address) => this.json('hosts', 'add', this.loginOf(address), '--key', this.keyFile)));
  }

  cli(...argv: readonly string[]): Promise<Ended> {
    return this.command(argv);
  }

  /** Throws unless the command succeeds. */
  async json(...argv: readonly string[]): Promise<Json> {
    return JSON.parse(outputOf(await this.cli(...argv, '--json'))) as Json;
  }

  /** HOLDFAST_TEST_VERBOSE shows the messages as they come. */
  async command(argv: readonly string[], { env, program = this.program, killAt }: CommandOptions = {}): Promise<Ended> {
    const words = ['--disable-warning=ExperimentalWarning', join(program, 'services/cli/dist/main.js'), ...argv];
    const child = spawn(process.execPath, words, { cwd: this.folder, env: { ...this.env, ...env }, stdio: ['ignore', 'pipe', 'pipe'], timeout: COMMAND_MS });
    const printed = { out: '', err: '' };
    child.stdout.setEncoding('utf8').on('data', (text: string) => (printed.out += text));
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      printed.err += text;
      if (process.env['HOLDFAST_TEST_VERBOSE']) process.stderr.write(`${new Date().toISOString()} ${text}`);
      if (killAt !== undefined && printed.err.includes(killAt)) child.kill('SIGKILL');
    });
    await once(child, 'close');
    return { exitCode: child.exitCode ?? 137, ...printed };
  }

  /** As a member with a majority sees them, if there is one. Empty if no server answers. */
  async statuses(): Promise<MemberStatus[]> {
    let seen: MemberStatus[] = [];
    for (const address of this.addresses) {
      const [answer] = await Promise.allSettled([this.containers.inside(address, `${MEMBER.programs}/member`, 'status')]);
      if (answer.status === 'fulfilled') seen = JSON.parse(answer.value) as MemberStatus[];
      if (seen.some(({ hasEtcd }) => hasEtcd)) break;
    }
    return seen;
  }

  /** Waits for an active member, and returns its address. */
  active(): Promise<string> {
    return this.activeWhen(() => true);
  }

  /** Like `active`, but also waits until no member has a problem. */
  whole(): Promise<string> {
    return this.activeWhen((statuses) => statuses.every(({ problems }) => problems.length === 0));
  }

  async move(address: string): Promise<void> {
    await this.json('control-plane', 'move', address);
  }

  /** The ends of all members' logs. */
  async evidence(): Promise<string> {
    const script = `for u in etcd store gateway services; do journalctl -q -o cat -n 15 -u holdfastcp-$u; done; tail -n 12 ${MEMBER.home}/log/*`;
    const logsOf = (address: string) => this.containers.inside(address, 'sh', '-c', `(${script}) 2>&1 | cut -c -400`).catch(String);
    return (await Promise.all(this.addresses.map(async (address) => `--- ${address}\n${await logsOf(address)}`))).join('\n');
  }

  async stop(): Promise<void> {
    await Promise.all([...this.watchdogs.values()].map((watchdog) => watchdog.stop()));
    await this.containers.stop();
    await run('rm', '-rf', this.folder);
  }

  private loginOf(host: string): string {
    return `${this.users.get(host) ?? 'root'}@${host}`;
  }

  private async preload(opt: string): Promise<void> {
    const folder = join(opt, basename(MEMBER.programs));
    mkdirSync(folder);
    await copyFolder(this.programs, join(folder, basename(this.programs)));
    await copyFolder(dirname(this.program), join(folder, releaseName(releaseOf(this.program))));
  }

  private activeWhen(holds: (statuses: readonly MemberStatus[]) => boolean): Promise<string> {
    const look = async (): Promise<string | undefined> => {
      const statuses = await this.statuses();
      return holds(statuses) ? statuses.find(({ isActive }) => isActive)?.address : undefined;
    };
    const onTimeout = async () => new Error(`The members are not ready: ${JSON.stringify(await this.statuses())}\n${await this.evidence()}`);
    return waitFor(look, { timeoutMs: WAIT_MS, intervalMs: 1_000, onTimeout });
  }

  private async orStop(work: () => Promise<void>): Promise<this> {
    try {
      await work();
      return this;
    } catch (error) {
      const evidence = await this.evidence();
      await this.stop();
      throw new Error(`${String(error)}\n${evidence}`, { cause: error });
    }
  }
}

class AnyGateway extends TestApi {
  constructor(private readonly scene: ThreeServers) {
    super(scene.urls[0] ?? '', scene.token);
  }

  override async request(...request: Parameters<TestApi['request']>): Promise<Answer> {
    const first = await Promise.any(this.scene.urls.map(connected));
    const answer = await new TestApi(first, this.token).request(...request);
    if (answer.body['code'] !== 'control-plane-moving') return answer;
    const [second] = await Promise.allSettled([Promise.any(this.scene.urls.filter((url) => url !== first).map(connected))]);
    return second.status === 'fulfilled' ? new TestApi(second.value, this.token).request(...request) : answer;
  }
}

const connected = async (url: string): Promise<string> => {
  const socket = connect({ host: new URL(url).hostname, port: MEMBER_PORTS.gateway });
  await once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_MS) }).finally(() => socket.destroy());
  return url;
};
