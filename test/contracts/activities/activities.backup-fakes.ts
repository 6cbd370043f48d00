import type { ActivityPorts } from '@holdfast/activities';
import { RepositoryFailed, type AttachedRepository, type BackupReading, type BackupRepository } from '@holdfast/domain';
import type { CopyingRepository, EngineBackups, EngineNode } from '@holdfast/domain';
import { pageOf } from '../../support/generated-archive.js';
import type { FakeWorld } from './activities.fakes.js';

/** Repositories and an engine's backups, in memory. The real ones have their own contracts. An object of the log is named by the time up to which it reaches. */
export class FakeBackups {
  /** Texts by `REPOSITORY/NAME`. */
  readonly objects = new Map<string, string>();
  /** By node name. */
  readonly nodes: Record<string, { restored?: string | undefined; admitsClients?: boolean }> = {};
  reading: BackupReading = {};
  isAway = false;
  /** Single repositories that are away, or do not answer for a while. */
  readonly awayIds = new Set<string>();
  hanging: { readonly id: string; readonly until: Promise<void> } | undefined;
  /** For copies. */
  isUnreadable = (_name: string): boolean => false;
  /** While it is set, a purge removes nothing. */
  lockedUntil: string | undefined;
  archiverProblem: string | undefined;
  /** Repositories refuse this access key. */
  revokedKeyId: string | undefined;

  constructor(
    private readonly world: FakeWorld,
    private readonly now: () => Date,
  ) {}

  readonly ports: ActivityPorts['backups'] = {
    repositories: { generateKey: async () => 'key', open: ({ clusterId, login }) => this.open(`${clusterId}/`, login.accessKeyId) },
    readings: { read: async () => this.reading, write: async (_, fields) => void (this.reading = { ...this.reading, ...fields }) },
    defaultFolder: '/backups',
  };

  /** Which machines have a repository's login, as `REPOSITORY/MACHINE`. */
  readonly attachments = new Set<string>();
  readonly driver: EngineBackups = {
    take: ({ node, repository, prefix, signal }) =>
      this.inWorkFolder(node, 'take', async () => ({ objects: [await repository.put(`${prefix}data`, { argv: ['true'] }, { signal })], isIncremental: false, consistentAt: this.now().toISOString(), dataBytes: 1, details: { node: node.name } })),
    verify: ({ node }) => this.inWorkFolder(node, 'verify', async () => 'It was checked.'),
    restore: async ({ node, chain }) => void (this.nodes[node.name] = { restored: chain[0].objects[0]?.name }),
    cleanUp: ({ machine }) => machine.removePath('work folder'),
    admitClients: async ({ name }, _, admitsClients) => void (this.nodes[name] = { admitsClients }),
    inspection: {
      show: async ({ node, at }) => {
        this.nodes[node.name] = { restored: at };
        return { source: 'repository', searched: '', moments: [] };
      },
      end: async ({ name }) => void (this.nodes[name] = {}),
    },
    log: {
      start: ({ name }) => this.world.enter(`archive on ${name}`),
      stop: async () => undefined,
      flush: async () => undefined,
      findProblem: async () => this.archiverProblem,
      restorableUntil: ({ consistentAt }, archived) => String([consistentAt, ...archived.map((name) => timeOfLog(name))].sort().at(-1)),
      condense: () => [],
      obsolete: ([oldest], archived) => archived.filter((name) => timeOfLog(name) < oldest.consistentAt),
    },
  };

  snapshot(): unknown {
    return { objects: [...this.objects.keys()], nodes: this.nodes };
  }

  private inWorkFolder<T>(node: EngineNode, call: string, work: () => Promise<T>): Promise<T> {
    return this.world.enter(call).then(work).finally(() => this.driver.cleanUp(node));
  }

  private open(root: string, keyId = ''): BackupRepository {
    const reached = async (): Promise<Map<string, string>> => {
      await this.world.gate?.('repository');
      if (root === `${this.hanging?.id}/`) await this.hanging?.until;
      if (this.isAway || this.awayIds.has(root.slice(0, -1))) throw new RepositoryFailed('repository-unreachable', 'It is away.');
      if (keyId === this.revokedKeyId) throw new RepositoryFailed('repository-refused', 'The key is revoked.');
      return this.objects;
    };
    const list = async (prefix: string): Promise<string[]> => [...(await reached()).keys()].flatMap((key) => (key.startsWith(root + prefix) ? key.slice(root.length) : [])).sort();
    const writeText = async (name: string, text: string): Promise<void> => void (await reached()).set(root + name, text);
    const remove = async (names: readonly string[]): Promise<undefined> => {
      for (const name of names) (await reached()).delete(root + name);
    };
    const listPage: BackupRepository['listPage'] = async (prefix, request) => pageOf(await list(prefix), prefix, request);
    const put: AttachedRepository['put'] = (name) => writeText(name, '').then(() => ({ name, bytes: 1, storedBytes: 1, checksum: '' }));
    const copyFrom: CopyingRepository['copyFrom'] = async (source, object) => {
      const name = typeof object === 'string' ? object : object.name;
      if ((await source.listPage(name, { skip: [], limit: 1 }))[0] !== name || this.isUnreadable(name)) throw new RepositoryFailed('object-missing', `${name} is gone.`);
      await writeText(name, '');
    };
    const attached: CopyingRepository = { program: '', listPage, put, copyFrom, get: async () => undefined };
    return {
      ...{ list, listPage, writeText, remove },
      check: async () => void (await reached()),
      readText: async (name) => String((await reached()).get(root + name)),
      purge: async (prefix) => this.lockedUntil ?? remove(await list(prefix)),
      protect: async () => (this.lockedUntil === undefined ? undefined : { uncovered: 0, lockedUntil: this.lockedUntil }),
      dropKey: async () => void (await reached()),
      removeUnfinished: async () => undefined,
      releaseRemoved: async () => undefined,
      downloadCommand: async () => '',
      attach: async ({ id }) => this.attachments.add(root + id) && attached,
      detach: async ({ id }) => void this.attachments.delete(root + id),
    };
  }
}

/** An object's name has no colons. */
const timeOfLog = (name: string): string => name.slice('log/'.length).replaceAll('_', ':');
