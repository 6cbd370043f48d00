import { spawn } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, delimiter, join } from 'node:path';
import { inflateRawSync } from 'node:zlib';
import type { Json } from './api-client.js';
import { condaProgram, goRoot } from './conda-programs.js';
import { installMissing } from './debian-packages.js';
import { prepareGo } from './go-module.js';
import { buildRelease } from './release.js';
import type { TestStack } from './test-stack.js';

const SOURCE = 'holdfast.invalid/holdfast/holdfast';
const HEADER = `terraform {\n  required_providers {\n    holdfast = { source = "${SOURCE}" }\n  }\n}\n`;
const RUN_MS = 600_000;

type Environment = Readonly<Record<string, string>>;

export interface Run {
  readonly exitCode: number;
  /** Both streams. */
  readonly text: string;
  /** The same on one line, since messages are wrapped. */
  readonly said: string;
}

/** Real OpenTofu, or the program that HOLDFAST_TEST_TERRAFORM names, with the release's archive installed as the guide says. It runs without a PATH, and so without Go. */
export class OpenTofu {
  private constructor(
    private readonly program: string,
    private readonly home: string,
    readonly archive: string,
  ) {}

  static async install(): Promise<OpenTofu> {
    const program = process.env['HOLDFAST_TEST_TERRAFORM'] ?? (await condaProgram('tofu', 'opentofu=1.11'));
    const home = mkdtempSync(join(tmpdir(), 'holdfast-tofu-'));
    await Promise.all([prepareGo(), installMissing({ zip: 'zip', unzip: 'unzip' })]);
    const root = await goRoot();
    const go = { GOROOT: root, PATH: `${join(root, 'bin')}${delimiter}${process.env['PATH'] ?? ''}`, GOTOOLCHAIN: 'local' };
    const archive = await buildRelease(join(home, 'release'), ['provider', '--platform', `linux_${process.arch === 'x64' ? 'amd64' : process.arch}`], go);
    const mirror = join(home, '.terraform.d/plugins', SOURCE);
    mkdirSync(mirror, { recursive: true });
    copyFileSync(archive, join(mirror, basename(archive)));
    return new OpenTofu(program, home, archive);
  }

  /** An initialised folder whose provider has the CLI's variables. */
  async workspace(name: string, stack: TestStack, env: Environment = {}): Promise<Workspace> {
    const folder = join(this.home, name);
    mkdirSync(folder);
    const workspace = new Workspace(this.program, folder, {
      ...{ HOME: this.home, TMPDIR: tmpdir(), CHECKPOINT_DISABLE: '1' },
      ...{ TF_INPUT: '0', TF_CLI_ARGS: '-no-color', TF_LOG: 'debug', TF_LOG_PROVIDER: 'trace', TF_LOG_PATH: join(folder, 'run.log') },
      ...{ HOLDFAST_API_URL: stack.api.url, HOLDFAST_TOKEN_FILE: stack.configuration.tokenFile, ...env },
    });
    workspace.write('');
    await workspace.succeeds('init');
    return workspace;
  }

  remove(): void {
    rmSync(this.home, { recursive: true, force: true });
  }
}

export class Workspace {
  private plans = 0;
  private printed = '';

  constructor(
    private readonly program: string,
    readonly folder: string,
    private readonly env: Environment,
  ) {}

  write(configuration: string): void {
    writeFileSync(join(this.folder, 'main.tf'), configuration.includes('required_providers') ? configuration : `${HEADER}${configuration}\n`);
  }

  /** Replaces a piece of the configuration, which must be there. */
  edit(from: string | RegExp, to: string): void {
    const before = readFileSync(join(this.folder, 'main.tf'), 'utf8');
    const after = before.replace(from, () => to);
    if (after === before) throw new Error(`The configuration has no ${String(from)}.`);
    this.write(after);
  }

  start(argv: readonly string[], env: Environment = {}): { readonly interrupt: () => void; readonly ended: Promise<Run> } {
    const child = spawn(this.program, argv, { cwd: this.folder, env: { ...this.env, ...env }, stdio: ['ignore', 'pipe', 'pipe'], timeout: RUN_MS });
    let text = '';
    for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', (piece: string) => (text += piece));
    const ended = new Promise<Run>((resolve, reject) => {
      child.once('error', reject).once('close', (code) => {
        this.printed += text;
        resolve({ exitCode: code ?? -1, text, said: text.replaceAll(/\s+/g, ' ') });
      });
    });
    return { interrupt: () => void child.kill('SIGINT'), ended };
  }

  /** Throws unless the command exits with the code. */
  async exits(exitCode: number, argv: readonly string[], env: Environment = {}): Promise<Run> {
    const run = await this.start(argv, env).ended;
    if (run.exitCode !== exitCode) throw new Error(`tofu ${argv.join(' ')} exited with ${run.exitCode}, not ${exitCode}:\n${run.text}`);
    return run;
  }

  async succeeds(...argv: string[]): Promise<string> {
    return (await this.exits(0, argv)).said;
  }

  async fails(...argv: string[]): Promise<string> {
    return (await this.exits(1, argv)).said;
  }

  /** Throws unless the plan is empty. */
  async plansNothing(env: Environment = {}): Promise<string> {
    return (await this.exits(0, ['plan', '-detailed-exitcode'], env)).said;
  }

  /** Throws if the plan is empty. Its file is kept. */
  async plan(env: Environment = {}): Promise<{ readonly file: string; readonly said: string }> {
    const file = `${(this.plans += 1)}.plan`;
    return { file, said: (await this.exits(2, ['plan', '-detailed-exitcode', `-out=${file}`], env)).said };
  }

  /** Applies a saved plan, and throws unless the next plan is empty. Returns what the first plan said. */
  async converge(env: Environment = {}): Promise<string> {
    const { file, said } = await this.plan(env);
    await this.exits(0, ['apply', file], env);
    await this.plansNothing(env);
    return said;
  }

  /** The first instance of a resource in the state file, with its `status` and `attributes`. */
  instance(address: string): Json | undefined {
    const file = join(this.folder, 'terraform.tfstate');
    const { resources = [] } = (existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {}) as { resources?: Json[] };
    const addressOf = ({ mode, type, name }: Json): string => `${String(mode) === 'data' ? 'data.' : ''}${String(type)}.${String(name)}`;
    return resources.find((resource) => addressOf(resource) === address)?.['instances']?.[0];
  }

  /** The kinds of places that hold the text: `output`, `log`, `state` and `plan`. */
  placesOf(text: string): string[] {
    const read = (pattern: RegExp): Buffer[] =>
      readdirSync(this.folder)
        .filter((name) => pattern.test(name))
        .map((name) => readFileSync(join(this.folder, name)));
    const places = { output: [this.printed], log: read(/\.log$/), state: read(/\.tfstate/), plan: read(/\.plan$/).flatMap(unzipped) };
    return Object.entries(places).flatMap(([place, contents]) => (contents.some((content) => content.includes(text)) ? [place] : []));
  }
}

/** The entries of a plan file, which is a zip archive. */
const unzipped = (archive: Buffer): Buffer[] => {
  const end = archive.lastIndexOf('PK\x05\x06', undefined, 'latin1');
  const entries: Buffer[] = [];
  for (let at = archive.readUInt32LE(end + 16); at < end;) {
    const header = archive.readUInt32LE(at + 42);
    const start = header + 30 + archive.readUInt16LE(header + 26) + archive.readUInt16LE(header + 28);
    entries.push(inflateRawSync(archive.subarray(start, start + archive.readUInt32LE(at + 20))));
    at += 46 + archive.readUInt16LE(at + 28) + archive.readUInt16LE(at + 30) + archive.readUInt16LE(at + 32);
  }
  return entries;
};
