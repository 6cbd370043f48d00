import { allKeysOf, RepositoryFailed, type AttachedRepository, type BackupRepositories, type BackupRepository, type RepositoryAccess } from '@holdfast/domain';
import type { CopyingRepository, Machine } from '@holdfast/domain';
import { pageOf } from '../../../support/generated-archive.js';
import type { Host } from '../../world/host.js';
import type { World } from '../../world/world.js';

/** One cluster's objects in one repository. */
export class Folder {
  readonly objects = new Map<string, unknown>();
  /** The machines that have its login and key. */
  readonly attached = new Set<Host>();

  /** Those with which it was opened to be written. */
  readonly keys: Set<string>;

  constructor(readonly access: RepositoryAccess) {
    this.keys = new Set([access.key]);
  }

  names(prefix: string): string[] {
    return [...this.objects.keys()].filter((name) => name.startsWith(prefix)).sort();
  }

  read<T>(name: string): T {
    if (!this.objects.has(name)) throw new RepositoryFailed('object-missing', `The object ${name} does not exist.`);
    return this.objects.get(name) as T;
  }
}

/** Repositories without object lock. */
export class Repositories implements BackupRepositories {
  /** By the path of their program. */
  readonly folders = new Map<string, Folder>();

  constructor(private readonly world: World) {}

  async generateKey(): Promise<string> {
    return `backup-key-${this.world.nextId()}`;
  }

  /** Where a machine's program reads and writes. That of a later era has another folder for the log. */
  placeOf({ program }: AttachedRepository): { folder: Folder; logPrefix: string } {
    const [path = '', era] = program.split('-era-');
    return { folder: this.folders.get(path)!, logPrefix: era === undefined ? 'log/' : `log/era-${era}/` };
  }

  open(access: RepositoryAccess): BackupRepository {
    const { world } = this;
    const program = `${access.location.url}/${access.clusterId}`;
    const folder = this.folders.get(program) ?? new Folder(access);
    this.folders.set(program, folder);
    const check = async (): Promise<void> => {
      if (!allKeysOf(access).some(({ key }) => folder.keys.has(key))) throw new RepositoryFailed('object-damaged', 'The objects have another key.');
      folder.keys.add(access.key);
    };
    const listPage: BackupRepository['listPage'] = async (prefix, request) => pageOf(folder.names(prefix), prefix, request);
    const remove = async (names: readonly string[]): Promise<undefined> => {
      for (const name of names) folder.objects.delete(name);
    };
    const copyOn =
      (machine: Machine): CopyingRepository['copyFrom'] =>
      async (source, object) => {
        const name = typeof object === 'string' ? object : object.name;
        world.command(machine);
        if (!folder.objects.has(name)) folder.objects.set(name, this.placeOf(source).folder.read(name));
      };
    const notSimulated = (): Promise<never> => Promise.reject(new Error('Simulated machines run no pipelines.'));
    return {
      check,
      listPage,
      remove,
      list: async (prefix) => folder.names(prefix),
      writeText: async (name, text) => void folder.objects.set(name, text),
      readText: async (name) => folder.read<string>(name),
      purge: async (prefix) => remove(folder.names(prefix)),
      downloadCommand: notSimulated,
      // Objects appear at once, and nothing is locked.
      removeUnfinished: async () => undefined,
      dropKey: async () => undefined,
      releaseRemoved: async () => undefined,
      protect: async () => undefined,
      detach: async (machine) => void folder.attached.delete(world.command(machine)),
      async attach(machine) {
        await check();
        folder.attached.add(world.command(machine));
        return { program, listPage, copyFrom: copyOn(machine), put: notSimulated, get: async ({ name }) => void folder.read(name) };
      },
    };
  }
}
