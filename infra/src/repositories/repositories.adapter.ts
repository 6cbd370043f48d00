import { execFile, spawn } from 'node:child_process';
import { createHash, randomBytes, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { constants, lchown, mkdir, mkdtemp, open, readdir, realpath, rmdir, writeFile, type FileHandle } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import {
  allKeysOf, confinesNodes, FIRST_KEY, RepositoryFailed, type BackupRepositories, type BackupRepository, type CopyingRepository,
  type ListPage, type Machine, type Protection,
} from '@holdfast/domain';
import { digestOf } from '../digest/index.js';
import { sendSignal } from '../processes/index.js';
import { findSoftware, unprivilegedUser } from '../toolchain/index.js';
import { quoteForShell } from '../scripts/index.js';
import type { Bucket } from './bucket.js';
import { ANSWER_BYTES_MAX, LISTING_BYTES_MAX, NAMES_MAX, readAtMost } from './limits.js';
import { pageInput } from './name-ranges.js';
import { authorize, placeOfNodes, type ServerShell } from './node-login.js';
import type { KnownLocks } from './object-lock.js';
import { checkedName, checkedPrefix, failure, modeOf, PROGRAM, programFailure, programFiles, readPlace, refuseLinkLocal, type Place } from './place.js';
import { Transfers } from './transfers.js';

export interface BackupRepositoriesOptions {
  readonly toolsDirectory: string;
  /** For Borg's cache, and for keys while they are in use. Under root the tools run as the unprivileged user, who must be able to reach it. */
  readonly workDirectory: string;
  /** The only repository that is created with this process's rights. All others are created by the unprivileged user. */
  readonly defaultFolder?: string;
  /** No repository but the default one is created in this folder. */
  readonly home?: string;
}

/** A file beside the clusters' folders. Distinguishes a purged repository from an empty mount point. */
export const MARKER = '.holdfast-repository';
/** How the names of Holdfast's objects begin. Whatever else lies in a cluster's folder is somebody else's, and is never purged. */
const OWN_PREFIXES = ['base/', 'log/', 'check-'];
const CALL_MS = 5 * 60_000;
const REMOVAL_MS = 60 * 60_000;
/** For each tool that runs on the control plane. */
const MEMORY_KIB_MAX = 2 * 2 ** 20;
const COMMAND_MS = 60_000;

/** By the address of a cluster's objects. */
const knownLocks = new Map<string, KnownLocks>();

/** `open` throws RepositoryFailed for a malformed location, login or key. */
export const createBackupRepositories = (options: BackupRepositoriesOptions): BackupRepositories => ({
  generateKey: async () => {
    const { binDirectory } = await findSoftware('age', 'any', options.toolsDirectory);
    const { stdout } = await promisify(execFile)(join(binDirectory, 'age-keygen'), { timeout: CALL_MS });
    return stdout.replaceAll(/^#.*/gm, '').trim();
  },
  open: (access) => new Repository(readPlace(access), resolve(options.toolsDirectory), resolve(options.workDirectory), options),
});

class Repository implements BackupRepository {
  private readonly folder: string;
  private readonly address: string;
  private readonly isOnThisComputer: boolean;
  private readonly isBucket: boolean;
  private readonly cache: string;

  constructor(
    private readonly place: Place,
    private readonly tools: string,
    private readonly work: string,
    private readonly own: Pick<BackupRepositoriesOptions, 'defaultFolder' | 'home'>,
  ) {
    this.folder = `${place.base}/${place.clusterId}`;
    this.address = `${place.location.endpoint ?? ''}/${this.folder}`;
    this.isOnThisComputer = place.location.url.startsWith('/');
    this.isBucket = place.location.kind === 's3';
    this.cache = join(work, `cache-${digestOf([place.clusterId, place.location.url]).slice(0, 16)}`);
  }

  async check({ mustExist = false } = {}): Promise<void> {
    if (this.isOnThisComputer && !mustExist) await this.prepareFolder();
    if (this.isBucket) await this.inBucket('Opening the bucket', (bucket) => bucket.list('check-'));
    else if (!mustExist) await this.run('Preparing', 'create');
    // The Borg repositories of the present key may be missing beside those of a former one.
    else if (this.place.location.kind === 'borg' && this.place.keyId !== undefined) await this.run('Preparing', 'extend');
    const name = `check-${randomUUID()}`;
    await this.writeText(name, name);
    await this.readText(name);
    await this.remove([name]);
    if (confinesNodes(this.place.login)) await this.checkNodes();
  }

  async list(prefix: string): Promise<readonly string[]> {
    checkedPrefix(prefix);
    if (this.isBucket) return this.inBucket('Listing', (bucket) => bucket.list(prefix));
    const names = (await this.run('Listing', 'list', prefix)).split('\n', NAMES_MAX + 2).slice(0, -1);
    if (names.length > NAMES_MAX) throw failure(this.place.location, 'repository-unreachable', 'Listing', `The response is longer than ${NAMES_MAX} names`);
    return names;
  }

  readonly listPage: ListPage = async (prefix, request) => {
    checkedPrefix(prefix);
    if (this.isBucket) return this.inBucket('Listing', (bucket) => bucket.listPage(prefix, request));
    return (await this.run('Listing', 'page', prefix, pageInput(request))).split('\n').slice(0, -1);
  };

  async writeText(name: string, text: string): Promise<void> {
    await this.run(`Storing ${name}`, 'write', checkedName(name), text);
  }

  async readText(name: string): Promise<string> {
    return this.run(`Reading ${name}`, 'read', checkedName(name));
  }

  async remove(names: readonly string[]): Promise<void> {
    const lines = names.map((name) => `${checkedName(name)}\n`).join('');
    if (names.length === 0) return;
    if (this.isBucket) await this.inBucket('Removing objects', (bucket) => bucket.remove(names), REMOVAL_MS);
    else await this.run('Removing objects', 'remove', '', lines);
  }

  async dropKey(keyId: string): Promise<void> {
    if (this.place.location.kind === 'borg' && allKeysOf(this.place).some(({ id }) => id === keyId)) await this.run('Removing a key', 'drop', keyId);
  }

  async removeUnfinished(prefix: string): Promise<void> {
    checkedPrefix(prefix);
    // Borg drops an unfinished transaction at the next write.
    if (this.isBucket) await this.inBucket('Removing unfinished uploads', (bucket) => bucket.abortUploads(prefix));
    else if (this.place.location.kind === 'local') await this.run('Removing unfinished uploads', 'abort', prefix);
  }

  async protect(...args: Parameters<BackupRepository['protect']>): Promise<Protection | undefined> {
    return this.isBucket ? this.inBucket('Locking objects', (bucket) => bucket.protect(...args), REMOVAL_MS) : undefined;
  }

  async releaseRemoved(idPrefix: string, machineIds: readonly string[]): Promise<void> {
    if (this.place.location.kind === 'borg' && this.isOnThisComputer) await this.run('Releasing locks', 'release', checkedName(idPrefix), machineIds.join('\n'));
  }

  async purge(prefix: string): Promise<string | undefined> {
    checkedPrefix(prefix);
    // Borg lists only the archives of the cluster's own two repositories.
    const prefixes = prefix === '' && this.place.location.kind !== 'borg' ? OWN_PREFIXES : [prefix];
    const lockedUntil = this.isBucket ? await this.inBucket('Purging', (bucket) => bucket.purge(prefixes), REMOVAL_MS) : void (await this.run('Purging', 'purge', prefix));
    if (lockedUntil !== undefined) return lockedUntil;
    for (const each of prefixes) {
      const [left] = await this.listPage(each, { skip: [], limit: 1 });
      if (left !== undefined) throw failure(this.place.location, 'repository-refused', 'Purging', `${left} is still there; a machine may still be writing`);
    }
    if (prefix !== '') return undefined;
    if (this.place.ssh !== undefined && confinesNodes(this.place.login)) await authorize(this.place, 'none', this.shell);
    knownLocks.delete(this.address);
    await removeFolder(this.cache);
    if (this.isOnThisComputer) await rmdir(this.folder).catch(ignoring('ENOENT', 'ENOTEMPTY'));
    return undefined;
  }

  async downloadCommand(name: string): Promise<string> {
    const { location, ssh, clusterId } = this.place;
    const found = (await this.run(`Finding ${name}`, 'find', checkedName(name))).trim();
    if (location.kind === 'borg') {
      const [keyId = '', stored = ''] = found.split(/\s/);
      const repository = `${stored.includes('@stream-') ? 'streams' : 'files'}${keyId === FIRST_KEY ? '' : `-${keyId}`}`;
      const archive = `${location.url.replace(/\/$/, '')}/${clusterId}/${repository}::${stored}`;
      const line = this.place.keyId === undefined ? 'cat' : `sed -n ${allKeysOf(this.place).findIndex(({ id }) => id === keyId) + 1}p`;
      const program = location.remotePath === undefined ? '' : ` --remote-path ${quoteForShell([location.remotePath])}`;
      return `BORG_PASSCOMMAND='${line} backup.key' borg extract${program} --stdout ${quoteForShell([archive])}`;
    }
    const decode = 'age -d -i backup.key | zstd -d';
    if (this.isBucket) return `curl -fsS ${quoteForShell([await this.inBucket('Signing a URL', (bucket) => bucket.sign(name))])} | ${decode}`;
    return `${ssh ? `ssh -p ${quoteForShell([ssh.port, `${ssh.user}@${ssh.host}`])} ` : ''}cat ${quoteForShell([`${this.folder}/${name}`])} | ${decode}`;
  }

  async attach(machine: Machine): Promise<CopyingRepository> {
    await refuseLinkLocal(this.place);
    return attach(await placeOfNodes(this.place, 'only', this.shell), machine, this.listPage);
  }

  detach(machine: Machine): Promise<void> {
    return detach(this.place, machine);
  }

  private readonly shell: ServerShell = (doing, script) => this.run(doing, 'shell', this.place.clusterId, script);

  /** Over SSH it is enough that their key works, since the server knows it only with its forced command. */
  private async checkNodes(): Promise<void> {
    const at = (place: Place): Repository => new Repository(place, this.tools, this.work, this.own);
    const asNode = at(await placeOfNodes(this.place, 'add', this.shell));
    const [name, tested] = [`check-${randomUUID()}`, `check-${randomUUID()}`];
    const neighbourId = `cl-${randomBytes(8).toString('hex')}-00000000`;
    const neighbour = at({ ...this.place, clusterId: neighbourId });
    try {
      await asNode.run("Storing with the nodes' login", 'write', name, name);
      await asNode.run("Reading with the nodes' login", 'read', name);
      await asNode.run("Listing with the nodes' login", 'list', 'log/none/');
      // An archiver asks so before each upload.
      await asNode.run("Looking for a missing object with the nodes' login", 'find', tested).catch(ignoring('object-missing'));
      if (!this.isBucket) return;
      // The repository's own login may be limited to this cluster too.
      await neighbour.writeText(tested, tested).catch(ignoring('repository-refused'));
      const excess = await asNode.inBucket("Testing the nodes' login", (bucket) => bucket.findExcessRight({ name: tested, neighbourId }));
      if (excess !== undefined) throw new RepositoryFailed('repository-refused', `The nodes cannot be confined in ${this.place.location.url}. ${excess}.`);
    } finally {
      await this.remove([name, tested]);
      if (this.isBucket) await neighbour.remove([tested]).catch(ignoring('repository-refused'));
    }
  }

  /** The SDK is large, so it is loaded on first use. */
  private async inBucket<T>(doing: string, use: (bucket: Bucket) => Promise<T>, limitMs = CALL_MS): Promise<T> {
    await refuseLinkLocal(this.place);
    const known = knownLocks.get(this.address) ?? (new Map() as KnownLocks);
    knownLocks.set(this.address, known);
    return (await import('./bucket.js')).withBucket(this.place, known, doing, limitMs, use);
  }

  private async prepareFolder(): Promise<void> {
    const { defaultFolder, home } = this.own;
    try {
      if (defaultFolder !== undefined && this.place.base === resolve(defaultFolder)) {
        for (const folder of [join(this.place.base, MARKER), this.folder]) await makeToolsOwnFolder(folder);
      } else if (home !== undefined && (await withoutLinks(this.folder)).startsWith(`${await withoutLinks(home)}/`)) {
        throw new Error("It is inside Holdfast's home. Choose a folder outside it.");
      }
    } catch (problem) {
      throw failure(this.place.location, (problem as NodeJS.ErrnoException).code === 'ENOSPC' ? 'repository-full' : 'repository-refused', 'Creating the folder', String(problem));
    }
  }

  /** Runs the program on this computer, from a folder that exists for this call only. */
  private async run(doing: string, action: string, name = '', input = ''): Promise<string> {
    await refuseLinkLocal(this.place);
    const files = await programFiles(this.place, (software) => findSoftware(software, 'any', this.tools), 'control-plane', this.cache);
    if (this.place.location.kind === 'borg') await makeToolsOwnFolder(this.cache);
    const folder = await makeCallFolder(this.work);
    try {
      // From a file: a pipe would also end when this process dies, and half a text would be stored.
      for (const [file, text] of Object.entries({ ...files, input })) {
        await writeFile(join(folder, file), text, { mode: modeOf(file) });
        await handOver(join(folder, file));
      }
      await handOver(folder);
      const { isDone, stdout, stderr } = await runIn(folder, [action, name], ['remove', 'purge', 'drop'].includes(action) ? REMOVAL_MS : CALL_MS);
      if (!isDone) throw programFailure(this.place, `${doing} from the control plane`, stderr);
      return stdout;
    } finally {
      await removeFolder(folder);
    }
  }
}

const attach = async (place: Place, machine: Machine, listPage: ListPage): Promise<CopyingRepository> => {
  const folder = folderOn(machine, place);
  const files = await programFiles(place, (software) => machine.ensureSoftware(software, 'any'), machine.id);
  // Of the files themselves: two calls at once, around a change of the key or the login, may leave some of each.
  const script = 'umask 077; mkdir -p "$0" && cd "$0" && cat "$@" 2> /dev/null | sha256sum';
  const installed = await machine.run({ argv: ['sh', '-c', script, folder, ...Object.keys(files)], timeoutMs: COMMAND_MS });
  if (!installed.stdout.startsWith(createHash('sha256').update(Object.values(files).join('')).digest('hex'))) {
    for (const [file, text] of Object.entries(files)) await machine.writeFile(`${folder}/${file}`, text, { mode: modeOf(file) });
  }
  return new Transfers(place, machine, `${folder}/${PROGRAM}`, listPage);
};

const detach = async (place: Place, machine: Machine): Promise<void> => {
  await machine.run({ argv: ['sh', '-c', `{ [ ! -e "$0/${PROGRAM}" ] || "$0/${PROGRAM}" detach; } && rm -rf "$0"`, folderOn(machine, place)], timeoutMs: COMMAND_MS });
};

/** Independent of the login, so that scripts keep their path when it changes. */
const folderOn = (machine: Machine, { clusterId, location: { kind, url, endpoint } }: Place): string =>
  join(machine.dataDirectory, 'repositories', digestOf({ clusterId, kind, url, endpoint }).slice(0, 16));

const runIn = async (folder: string, args: readonly string[], limitMs: number): Promise<{ isDone: boolean; stdout: string; stderr: string }> => {
  const env = { PATH: '/usr/local/bin:/usr/bin:/bin', HOME: folder };
  const child = spawn('sh', ['-c', `ulimit -d ${MEMORY_KIB_MAX}; exec bash "$0" "$@" < input`, join(folder, PROGRAM), ...args], { cwd: folder, env, detached: true, stdio: ['ignore', 'pipe', 'pipe'], ...unprivilegedUser() });
  let cutOff: string | undefined;
  const kill = (reason: string): string => {
    if (cutOff === undefined && child.pid !== undefined) sendSignal(-child.pid, 'SIGKILL');
    return (cutOff ??= reason);
  };
  const read = (stream: AsyncIterable<Buffer>, bytesMax: number): Promise<string> => readAtMost(stream, bytesMax).then(String, (problem: unknown) => kill(String(problem)));
  const timer = setTimeout(() => kill(`No response within ${limitMs / 60_000} minutes.`), limitMs);
  const bytesMax = args[0] === 'list' || args[0] === 'page' ? LISTING_BYTES_MAX : ANSWER_BYTES_MAX;
  const ended = Promise.all([read(child.stdout, bytesMax), read(child.stderr, ANSWER_BYTES_MAX), once(child, 'close')]);
  const [stdout, stderr] = await ended.finally(() => clearTimeout(timer));
  return { isDone: child.exitCode === 0 && cutOff === undefined, stdout, stderr: cutOff ?? stderr };
};

/** Also removes the folders, and with them the keys, that killed processes have left. */
const makeCallFolder = async (work: string): Promise<string> => {
  await (await openOrCreate(work, 0o755)).close();
  for (const entry of await readdir(work)) {
    if (Number(/^call-(\d+)-/.exec(entry)?.[1]) < Date.now() - 2 * REMOVAL_MS) await removeFolder(join(work, entry));
  }
  return mkdtemp(join(work, `call-${Date.now()}-`));
};

/** An existing folder keeps its owner. */
const makeToolsOwnFolder = async (folder: string): Promise<void> => (await openOrCreate(folder, 0o700, unprivilegedUser())).close();

/** New parents can be entered by everybody, whatever the umask. Works through descriptors, so a link that replaces a new folder is not followed. */
const openOrCreate = async (folder: string, mode: number, owner?: { uid: number; gid: number }): Promise<FileHandle> => {
  const existing = await open(folder, constants.O_DIRECTORY).catch(ignoring('ENOENT'));
  if (existing) return existing;
  const parent = await openOrCreate(dirname(folder), 0o755);
  const path = `/proc/self/fd/${parent.fd}/${basename(folder)}`;
  let made: FileHandle | undefined;
  try {
    await mkdir(path, mode).catch(ignoring('EEXIST'));
    made = await open(path, constants.O_DIRECTORY | constants.O_NOFOLLOW);
    await made.chmod(mode);
    if (owner) await made.chown(owner.uid, owner.gid);
    return made;
  } catch (problem) {
    await made?.close();
    throw Object.assign(problem as Error, { message: (problem as Error).message.replace(path, folder) });
  } finally {
    await parent.close();
  }
};

/** The path need not exist. */
const withoutLinks = async (path: string): Promise<string> => (await realpath(path).catch(ignoring('ENOENT'))) ?? join(await withoutLinks(dirname(path)), basename(path));

/** Unlike Node's `rm`, this one does not follow a link that the folder's owner swaps in meanwhile. */
const removeFolder = (folder: string): Promise<unknown> => promisify(execFile)('rm', ['-rf', '--', folder], { timeout: CALL_MS });

const handOver = async (path: string): Promise<void> => {
  const user = unprivilegedUser();
  if (user) await lchown(path, user.uid, user.gid);
};

const ignoring = (...codes: string[]) => (problem: unknown): undefined => {
  if (!codes.includes(String((problem as NodeJS.ErrnoException).code))) throw problem;
};
