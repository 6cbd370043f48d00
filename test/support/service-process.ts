import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { WORKER_NODE_OPTIONS } from '@holdfast/infra/processes';
import { eventually } from './api-client.js';
import { freePort } from './free-ports.js';
import { REPOSITORY_ROOT } from './repository-root.js';

const PATIENCE_MS = 90_000;

export interface Readiness {
  readonly status: number;
  readonly parts?: readonly { readonly name: string; readonly ok: boolean; readonly detail: string }[];
}

/** A service that is started as a container would start it: by itself, and stopped by a signal. Needs a build. */
export class ServiceProcess {
  private static readonly started: ServiceProcess[] = [];
  log = '';
  private readonly exit: Promise<unknown>;

  private constructor(
    private readonly child: ChildProcess,
    readonly url: string,
  ) {
    this.exit = once(child, 'close');
    for (const output of [child.stdout, child.stderr]) output?.on('data', (piece: Buffer) => (this.log += piece.toString()));
    ServiceProcess.started.push(this);
  }

  static async start(name: 'api' | 'worker' | 'projector', env: NodeJS.ProcessEnv, build = REPOSITORY_ROOT): Promise<ServiceProcess> {
    const port = await freePort();
    const listen = name === 'api' ? { HOLDFAST_API_PORT: String(port) } : { HOLDFAST_MONITORING_ADDRESS: `127.0.0.1:${port}` };
    // By this directory the runner finds what a killed suite has left.
    const options = { cwd: tmpdir(), env: { ...env, ...listen } };
    const argv = [...(name === 'worker' ? WORKER_NODE_OPTIONS : []), join(build, 'services', name, 'dist', 'main.js')];
    return new ServiceProcess(spawn(process.execPath, argv, options), `http://127.0.0.1:${port}`);
  }

  static async killAll(): Promise<void> {
    await Promise.all(ServiceProcess.started.splice(0).map((service) => service.end('SIGKILL')));
  }

  get pid(): number | undefined {
    return this.child.pid;
  }

  async readiness(): Promise<Readiness> {
    const response = await fetch(`${this.url}/readyz`);
    return { ...((await response.json()) as object), status: response.status };
  }

  ready(): Promise<this> {
    return this.until('it is ready', async () => ((await this.readiness()).status === 200 ? this : undefined));
  }

  async says(text: string): Promise<void> {
    await this.until(`it logs "${text}"`, async () => this.log.includes(text) || undefined);
  }

  signal(signal: NodeJS.Signals): void {
    this.child.kill(signal);
  }

  /** Returns the exit code, once the process has ended. */
  async end(signal: NodeJS.Signals): Promise<number | null> {
    this.child.kill(signal);
    await this.exit;
    return this.child.exitCode;
  }

  private until<T>(what: string, attempt: () => Promise<T | undefined>): Promise<T> {
    return eventually(what, PATIENCE_MS, attempt).catch((error: unknown) => {
      throw new Error(`${String(error)}\n${this.log.slice(-3_000)}`);
    });
  }
}

/** Writes a second build of the worker. Its workflows record another marker, so neither build can replay the other's histories. */
export const writeOtherBuild = (folder: string): void => {
  mkdirSync(folder);
  for (const same of ['node_modules', 'domain', 'activities', 'infra', 'engines']) symlinkSync(join(REPOSITORY_ROOT, same), join(folder, same));
  for (const own of ['services/worker', 'workflows/dist']) cpSync(join(REPOSITORY_ROOT, own), join(folder, own), { recursive: true });
  for (const bundle of ['workflow-bundle.js', 'workflow-bundle.encrypting.js'].map((name) => join(folder, 'workflows', 'dist', name))) {
    const code = readFileSync(bundle, 'utf8');
    const changed = code.replace(`patched)('version-0.2')`, `patched)('another-build')`);
    if (changed === code) throw new Error(`${bundle} no longer has the marker that this test changes.`);
    writeFileSync(bundle, changed);
  }
};
