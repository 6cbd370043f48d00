import { execFile, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { chmod, lchown, mkdir, mkdtemp, readdir, rm, rmdir, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { text as readAll } from 'node:stream/consumers';
import { promisify } from 'node:util';
import type { AttachedRepository, BackupRepositories, BackupRepository, Machine } from '@holdfast/domain';
import { digestOf } from '../digest/index.js';
import { sendSignal } from '../processes/index.js';
import { findSoftware, unprivilegedUser } from '../toolchain/index.js';
import { attach, detach } from './attached-repository.js';
import { checkedName, checkedPrefix, failure, modeOf, PROGRAM, programFailure, programFiles, quoted, readPlace, refuseLinkLocal, type Place } from './place.js';
import { MARKER } from './store-scripts.js';

export interface BackupRepositoriesOptions {
  readonly toolsDirectory: string;
  /** For Borg's cache, and for keys while they are in use. Under root the tools run as the unprivileged user, who must be able to reach it. */
  readonly workDirectory: string;
}

const CALL_MS = 5 * 60_000;
const REMOVAL_MS = 60 * 60_000;

/** `open` throws RepositoryFailed for a malformed location, login or key. */
export const createBackupRepositories = (options: BackupRepositoriesOptions): BackupRepositories => ({
  generateKey: async () => {
    const { binDirectory } = await findSoftware('age', 'any', options.toolsDirectory);
    const { stdout } = await promisify(execFile)(join(binDirectory, 'age-keygen'), { timeout: CALL_MS });
    return stdout.replaceAll(/^#.*/gm, '').trim();
  },
  open: (access) => new Repository(readPlace(access), resolve(options.toolsDirectory), resolve(options.workDirectory)),
});

class Repository implements BackupRepository {
  private readonly folder: string;
  private readonly isOnThisComputer: boolean;
  private readonly cache: string;

  constructor(
    private readonly place: Place,
    private readonly tools: string,
    private readonly work: string,
  ) {
    this.folder = `${place.base}/${place.clusterId}`;
    this.isOnThisComputer = place.location.url.startsWith('/');
    this.cache = join(work, `cache-${digestOf([place.clusterId, place.location.url]).slice(0, 16)}`);
  }

  async check(): Promise<void> {
    if (this.isOnThisComputer) await this.makeFolders();
    await this.run('Preparing', 'create');
    const name = `check-${randomUUID()}`;
    await this.writeText(name, name);
    await this.readText(name);
    await this.remove([name]);
  }

  async list(prefix: string): Promise<readonly string[]> {
    checkedPrefix(prefix);
    return (await this.run('Listing', 'list', prefix)).split('\n').slice(0, -1);
  }

  async writeText(name: string, text: string): Promise<void> {
    await this.run(`Storing ${name}`, 'write', checkedName(name), text);
  }

  async readText(name: string): Promise<string> {
    return this.run(`Reading ${name}`, 'read', checkedName(name));
  }

  async remove(names: readonly string[]): Promise<void> {
    const lines = names.map((name) => `${checkedName(name)}\n`).join('');
    if (names.length === 0) return;
    await this.run('Removing objects', 'remove', '', lines);
  }

  async purge(prefix: string): Promise<void> {
    checkedPrefix(prefix);
    await this.run('Purging', 'purge', prefix);
    const [left] = await this.list(prefix);
    if (left !== undefined) throw failure(this.place.location, 'repository-refused', 'Purging', `${left} is still there; a machine may still be writing`);
    if (prefix !== '') return;
    await rm(this.cache, { recursive: true, force: true });
    if (this.isOnThisComputer) await rmdir(this.folder).catch(ignoring('ENOENT'));
  }

  async downloadCommand(name: string): Promise<string> {
    const { location, ssh, clusterId } = this.place;
    const found = (await this.run(`Finding ${name}`, 'find', checkedName(name))).trim();
    if (location.kind === 'borg') {
      const archive = `${location.url.replace(/\/$/, '')}/${clusterId}/${found.includes('@stream-') ? 'streams' : 'files'}::${found}`;
      return `BORG_PASSCOMMAND='cat backup.key' borg extract --stdout ${quoted(archive)}`;
    }
    const decode = 'age -d -i backup.key | zstd -d';
    return `${ssh ? `ssh -p ${ssh.port} ${ssh.user}@${ssh.host} ` : ''}cat ${quoted(`${this.folder}/${name}`)} | ${decode}`;
  }

  async attach(machine: Machine): Promise<AttachedRepository> {
    await refuseLinkLocal(this.place);
    return attach(this.place, machine);
  }

  detach(machine: Machine): Promise<void> {
    return detach(this.place, machine);
  }

  private async makeFolders(): Promise<void> {
    try {
      for (const folder of [join(this.place.base, MARKER), this.folder]) await makeToolsOwnFolder(folder);
    } catch (problem) {
      throw failure(this.place.location, (problem as NodeJS.ErrnoException).code === 'ENOSPC' ? 'repository-full' : 'repository-refused', 'Creating the folder', String(problem));
    }
  }

  /** Runs the program on this computer, from a folder that exists for this call only. */
  private async run(doing: string, action: string, name = '', input = ''): Promise<string> {
    await refuseLinkLocal(this.place);
    const files = await programFiles(this.place, (software) => findSoftware(software, 'any', this.tools), this.cache);
    if (this.place.location.kind === 'borg') await makeToolsOwnFolder(this.cache);
    const folder = await makeCallFolder(this.work);
    try {
      // From a file: a pipe would also end when this process dies, and half a text would be stored.
      for (const [file, text] of Object.entries({ ...files, input })) {
        await writeFile(join(folder, file), text, { mode: modeOf(file) });
        await handOver(join(folder, file));
      }
      await handOver(folder);
      const { isDone, stdout, stderr } = await runIn(folder, [action, name], ['remove', 'purge'].includes(action) ? REMOVAL_MS : CALL_MS);
      if (!isDone) throw programFailure(this.place, `${doing} from the control plane`, stderr);
      return stdout;
    } finally {
      await rm(folder, { recursive: true, force: true });
    }
  }
}

const runIn = async (folder: string, args: readonly string[], limitMs: number): Promise<{ isDone: boolean; stdout: string; stderr: string }> => {
  const env = { PATH: '/usr/local/bin:/usr/bin:/bin', HOME: folder };
  const child = spawn('sh', ['-c', 'exec bash "$0" "$@" < input', join(folder, PROGRAM), ...args], { cwd: folder, env, detached: true, stdio: ['ignore', 'pipe', 'pipe'], ...unprivilegedUser() });
  let late = '';
  const timer = setTimeout(() => {
    late = `No answer came within ${limitMs / 60_000} minutes.`;
    if (child.pid !== undefined) sendSignal(-child.pid, 'SIGKILL');
  }, limitMs);
  const [stdout, stderr] = await Promise.all([readAll(child.stdout), readAll(child.stderr), once(child, 'close')]).finally(() => clearTimeout(timer));
  return { isDone: child.exitCode === 0, stdout, stderr: stderr + late };
};

/** Also removes the folders, and with them the keys, that killed processes have left. */
const makeCallFolder = async (work: string): Promise<string> => {
  await makeFolder(work, 0o755);
  for (const entry of await readdir(work)) {
    if (Number(/^call-(\d+)-/.exec(entry)?.[1]) < Date.now() - 2 * REMOVAL_MS) await rm(join(work, entry), { recursive: true, force: true });
  }
  return mkdtemp(join(work, `call-${Date.now()}-`));
};

/** An existing folder keeps its owner. */
const makeToolsOwnFolder = async (folder: string): Promise<void> => {
  if (await makeFolder(folder, 0o700)) await handOver(folder);
};

/** Reports whether the folder is new. New parents can be entered by everybody, whatever the umask. */
const makeFolder = async (folder: string, mode: number): Promise<boolean> => {
  const first = await mkdir(folder, { recursive: true });
  if (first === undefined) return false;
  for (let each = folder; each.length >= first.length; each = dirname(each)) await chmod(each, each === folder ? mode : 0o755);
  return true;
};

const handOver = async (path: string): Promise<void> => {
  const user = unprivilegedUser();
  if (user) await lchown(path, user.uid, user.gid);
};

const ignoring = (code: string) => (problem: unknown): void => {
  if ((problem as NodeJS.ErrnoException).code !== code) throw problem;
};
