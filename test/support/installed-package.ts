// Holdfast as users get it: packed, installed into a prefix of its own, and run with nothing of the checkout.
import { execFile } from 'node:child_process';
import { chmodSync, chownSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { freePorts } from './free-ports.js';
import { REPOSITORY_ROOT } from './repository-root.js';

const COMMAND_MS = 1_200_000;
const NOBODY = 65_534;

export interface Ended {
  readonly exitCode: number;
  readonly out: string;
  readonly err: string;
}

interface Options {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
  readonly uid?: number;
  readonly gid?: number;
}

const run = (program: string, argv: readonly string[], options: Options): Promise<Ended> =>
  new Promise((resolve, reject) => {
    execFile(program, argv, { ...options, timeout: COMMAND_MS, maxBuffer: 64 * 1024 ** 2 }, (problem, out, err) => {
      const exitCode = problem === null ? 0 : problem.code;
      if (typeof exitCode === 'number') resolve({ exitCode, out, err });
      else reject(new Error(`${program} ${argv.join(' ')}: ${problem?.message}`));
    }).stdin?.end();
  });

/** Returns the standard output. Throws unless the command has succeeded. */
export const outputOf = ({ exitCode, out, err }: Ended): string => {
  if (exitCode !== 0) throw new Error(`The command ended with ${exitCode}:\n${out.slice(-4000)}\n${err.slice(-4000)}`);
  return out.trim();
};

/** Without what a test runner, npm or another installation has set. */
const plainEnvironment = (): NodeJS.ProcessEnv =>
  Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(?:HOLDFAST_|TEMPORAL_|XDG_|JEST_|npm_|NODE_(?:ENV|OPTIONS)$|PWD$)/.test(name)));

/** A folder that servers' users can enter. */
export const makeTrialFolder = (): string => {
  const folder = mkdtempSync(join(tmpdir(), 'pkg-'));
  chmodSync(folder, 0o755);
  return folder;
};

/** Runs `npm pack` in a checkout, and returns the archive's path. Suites take turns, since each assembles dist/ there. */
export const packArchive = async (checkout: string, folder: string): Promise<string> => {
  const argv = ['scripts/pack.mjs', 'npm', 'pack', '--silent', '--pack-destination', folder];
  return join(folder, outputOf(await run('flock', argv, { cwd: checkout, env: plainEnvironment() })));
};

/** Installs an archive or a git URL as `npm install --global` does. */
export const installPackage = async (source: string, prefix: string): Promise<void> => {
  outputOf(await run('npm', ['install', '--global', '--prefix', prefix, source], { cwd: dirname(prefix), env: plainEnvironment() }));
};

/** Makes an npm project in `project` that depends on an archive. */
export const installInProject = async (archive: string, project: string, ...options: string[]): Promise<void> => {
  mkdirSync(project);
  writeFileSync(join(project, 'package.json'), JSON.stringify({ private: true, type: 'module' }));
  outputOf(await run('npm', ['install', '--no-audit', ...options, archive], { cwd: project, env: plainEnvironment() }));
};

/** Runs Node.js in a user's project. */
export const nodeIn = (project: string, argv: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<Ended> =>
  run(process.execPath, argv, { cwd: project, env: { ...plainEnvironment(), ...env } });

/** Compiles files of a user's project. Only the compiler and the types of Node.js come from the checkout. */
export const compileIn = (project: string, ...argv: string[]): Promise<Ended> => {
  const types = ['--types', 'node', '--typeRoots', join(REPOSITORY_ROOT, 'node_modules/@types')];
  return nodeIn(project, [join(REPOSITORY_ROOT, 'node_modules/typescript/bin/tsc'), '--strict', '--target', 'es2022', ...types, ...argv]);
};

/** The space that a folder takes on the disk. */
export const megabytesOf = async (folder: string): Promise<number> =>
  Number.parseInt(outputOf(await run('du', ['-s', '--block-size=1000000', folder], { cwd: '/', env: process.env })));

/** Somebody who has a new home folder and free ports, and the command on the PATH. */
export class PackageUser {
  private constructor(
    readonly folder: string,
    private readonly options: Options,
  ) {}

  /** Under root, `unprivileged` is the user nobody. Root gets folders of its own, because its defaults are those of the whole computer. */
  static async create(folder: string, who: 'current' | 'unprivileged'): Promise<PackageUser> {
    const isRoot = process.getuid?.() === 0;
    const ids = isRoot && who === 'unprivileged' ? { uid: NOBODY, gid: NOBODY } : undefined;
    mkdirSync(folder, { mode: 0o755 });
    if (ids !== undefined) chownSync(folder, ids.uid, ids.gid);
    const [api, temporal, ui, store] = (await freePorts(4)).map(String);
    const ownFolders = { HOLDFAST_HOME: join(folder, 'state'), HOLDFAST_TOOLS: join(folder, 'tools'), NODE_COMPILE_CACHE: join(folder, 'cache') };
    const env = {
      ...plainEnvironment(),
      ...(isRoot && ids === undefined ? ownFolders : {}),
      ...{ HOME: folder, HOLDFAST_API_PORT: api, HOLDFAST_TEMPORAL_PORT: temporal, HOLDFAST_TEMPORAL_UI_PORT: ui, HOLDFAST_EVENT_STORE_PORT: store },
    };
    return new PackageUser(folder, { cwd: folder, env, ...ids });
  }

  get apiPort(): string {
    return this.options.env['HOLDFAST_API_PORT'] ?? '';
  }

  get tokenFile(): string {
    return join(this.options.env['HOLDFAST_HOME'] ?? join(this.folder, '.local/share/holdfast'), 'admin-token');
  }

  /** Runs the command of a prefix, on the system's Node.js if there is one. */
  holdfast(prefix: string, argv: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<Ended> {
    const PATH = [join(prefix, 'bin'), '/usr/local/bin', '/usr/bin', '/bin', '/usr/sbin', '/sbin', dirname(process.execPath)].join(':');
    return run('holdfast', argv, { ...this.options, env: { ...this.options.env, PATH, ...env } });
  }
}
