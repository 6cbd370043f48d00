// The installation on this computer, while `spread` converts it. Two copies of one store must never run, since each would fail over the same clusters.
import { createHash } from 'node:crypto';
import { existsSync, lstatSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CLUSTER_FOLD, CLUSTER_STREAM_PREFIX, HOUR_MS, readBackups, traitsOfProvider } from '@holdfast/domain';
import {
  asOwnerOfHome,
  embeddedStoreDirectory,
  hasMoved,
  movedStoreDirectory,
  ownerOfHome,
  readHomeFile,
  refuseWhileRecovering,
} from '@holdfast/infra/configuration';
import { HostLedger } from '@holdfast/infra/hosts';
import { MasterKeys } from '@holdfast/infra/secrets';
import { MEMBER } from '@holdfast/infra/member';
import { runProgram } from '@holdfast/infra/toolchain';
import type { CliContext } from '../context.js';
import { refuseDowngrade } from '../stack/downgrade.js';
import { runAlone } from '../stack/processes.js';
import { ownVariables, serviceEnvironment, uninstallService } from '../stack/service.js';
import { scheduleFile, withStorage } from '../stack/stack-places.js';
import { Stack } from '../stack/stack.js';
import { refused, type Schedule } from '../system/own-backup.js';
import { requirePaths } from './checks.js';
import type { Roster } from './roster.js';
import { failed, type Login, type Server } from './server.js';
import { initialSettings, refuseOwnDatabase, type Settings } from './settings.js';
import { archiveOf } from './software.js';

/** What all members' homes have in common, beside what the roster says. One `worker-host` makes the alert on failed backups one for all. */
export const SHARED_FILES = ['keys', 'worker-host', 'admin-token', 'audit'];
const LOCK_MS = 180_000;

export class Source {
  private constructor(private readonly stack: Stack) {}

  /** Returns undefined if this computer has no installation. Throws CliFailure. */
  static find({ env, repository, say }: CliContext): Source | undefined {
    const { isService } = new Stack(env, repository);
    if (isService && process.getuid?.() !== 0)
      throw refused('needs-root', 'Holdfast runs as a service here, which only root can convert. Repeat the command as root.');
    const stack = new Stack({ ...env, ...(isService && serviceEnvironment()) }, repository, say);
    refuseOwnDatabase(stack.places.env);
    return existsSync(embeddedStoreDirectory(stack.places.home)) || hasMoved(stack.places.home) ? new Source(stack) : undefined;
  }

  get home(): string {
    return this.stack.places.home;
  }

  get isRetired(): boolean {
    return hasMoved(this.home);
  }

  get settings(): Settings {
    const schedule = readHomeFile(this.home, scheduleFile(this.stack.places));
    return initialSettings(this.stack.places.env, schedule === undefined ? undefined : (JSON.parse(schedule) as Schedule));
  }

  get inheritance(): Pick<Roster, 'source' | 'installation' | 'storePassword'> {
    const { installation, databaseUrl } = this.stack.places.configuration;
    return { source: this.identity, installation, storePassword: new URL(databaseUrl).password };
  }

  isSourceOf({ id, source }: Roster): boolean {
    const note = embeddedStoreDirectory(this.home);
    return this.isRetired && existsSync(note) ? this.asOwner(() => readFileSync(note, 'utf8')).includes(id) : source === this.identity;
  }

  /** The registered hosts, with the keys that are pinned for them. */
  async logins(): Promise<Login[]> {
    if (this.isRetired) return [];
    refuseWhileRecovering(this.home);
    refuseDowngrade(this.stack.places);
    if (ownerOfHome(this.home) === undefined) await this.stack.startPart('event-store');
    else if ((await this.stack.part('event-store')?.status())?.state !== 'running')
      throw refused('not-running', `Start the installation in ${this.home} first: ./holdfast up`);
    const hosts = await withStorage(this.stack.places, ({ store }) => new HostLedger(store).registered());
    return hosts.flatMap(({ address, ipAddress = address, port, user, fingerprint }) =>
      [address, ipAddress].map((host) => ({ host, port, user, fingerprint })),
    );
  }

  /** Throws CliFailure if clusters or their backups would be out of the members' reach. */
  async check(context: CliContext, servers: readonly Server[]): Promise<void> {
    if (this.isRetired) return;
    const left = this.stack.isService ? ownVariables() : [];
    if (left.length > 0) context.sayOnce(`Warning: members take only Holdfast's own settings, so they will run without ${left.join(', ')}.`);
    await withStorage(this.stack.places, async ({ store }) => {
      for (const stream of await store.listStreams(CLUSTER_STREAM_PREFIX)) {
        const cluster = (await store.readState(stream, CLUSTER_FOLD))?.state;
        if (cluster === undefined || cluster.status === 'absent') continue;
        const { repositories, backups } = await readBackups(store, cluster.id);
        const used = repositories.filter(({ id, isRetired }) => isRetired !== true || backups.some(({ repositoryId }) => repositoryId === id));
        const folders = used.map(({ location }) => location.url).filter((url) => url.startsWith('/'));
        if (cluster.status === 'deleted') {
          if (backups.length > 0 && folders.length > 0) context.sayOnce(`The backups of the deleted cluster ${cluster.name} stay in ${folders.join(', ')}.`);
        } else if (traitsOfProvider(cluster.provider).isOnWorkerHost) {
          const remedy = 'Delete it, or leave this installation as it is and start an empty one: --new';
          throw refused('bound-to-computer', `The cluster ${cluster.name} is on provider ${cluster.provider}, which only this computer reaches. ${remedy}`);
        } else {
          await requirePaths(
            servers,
            folders,
            `It holds backups of ${cluster.name}. Mount it on all three, or use another repository and delete those backups.`,
          );
        }
      }
    });
  }

  /** Stops the installation for good. A file takes the place of the store's folder, so that older versions cannot start either. */
  async retire({ id, members }: Roster): Promise<void> {
    const store = embeddedStoreDirectory(this.home);
    await this.stack.stop();
    await runAlone(this.home, LOCK_MS, async () => {
      if (!this.isRetired) {
        if ((await this.stack.part('event-store')?.status())?.pid !== undefined) throw failed('command-failed', `The store in ${this.home} is still running.`);
        this.asOwner(() => renameSync(store, movedStoreDirectory(this.home)));
      }
      const note = `This installation has moved to ${members.map(({ host }) => host).join(', ')} (${id}).\n`;
      if (!existsSync(store)) this.asOwner(() => writeFileSync(store, note, { flush: true }));
    });
    await this.run('sync', this.home);
  }

  /** The copy is physical, since the events' positions contain transaction ids. */
  async copyStore(to: Server): Promise<void> {
    const folder = movedStoreDirectory(this.home);
    const { uid, gid } = lstatSync(folder);
    const runAs = process.getuid?.() === 0 ? (ownerOfHome(this.home) ?? { uid, gid }) : undefined;
    await to.run('Copying the store', ['unpack', MEMBER.store, 'go='], archiveOf(['--exclude=./postmaster.*', '-C', join(folder, 'data'), '.'], runAs));
  }

  /** The keys go too: on a shared server, they may belong to the database's account. */
  async discard(): Promise<void> {
    if (this.stack.isService) await uninstallService();
    const others = ['keys', 'admin-token', 'worker-host', 'installation', 'temporal', 'repositories'].map((name) => join(this.home, name));
    await this.run('rm', '-rf', '--', movedStoreDirectory(this.home), scheduleFile(this.stack.places), ...others);
  }

  private get identity(): string {
    return createHash('sha256').update('source').update(MasterKeys.loadPlain(this.stack.places.configuration).first).digest('hex');
  }

  private asOwner<T>(work: () => T): T {
    return asOwnerOfHome(this.home, `${this.home}/`, work);
  }

  private async run(...argv: [string, ...string[]]): Promise<void> {
    const { exitCode, text } = await runProgram(argv, { timeoutMs: HOUR_MS, cwd: '/', runAs: ownerOfHome(this.home) });
    if (exitCode !== 0) throw failed('command-failed', `${argv[0]} failed in ${this.home}: ${text.trim()}`);
  }
}
