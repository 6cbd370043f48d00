import { RepositoryFailed, type AttachedRepository, type LogArchiving } from '@holdfast/domain';
import { WrongNodeState } from '../../../../engines/src/kit/node-errors.js';
import { Member } from '../group/member.js';
import type { Change } from '../../world/data.js';
import type { Server } from '../../world/server.js';
import type { World } from '../../world/world.js';
import type { Folder, Repositories } from './repositories.js';

const INTERVAL_MS = 20_000;

/** The log as far as it was written then. Its name is that time. */
interface Segment {
  readonly log: readonly Change[];
  readonly length: number;
}

const timeOf = (name: string): number => Number(name.split('/').at(-1));

/** Archives the logs of writable servers. */
export class Archive {
  readonly archivers = new Map<Server, { folder: Folder; logPrefix: string; lastAt: number }>();
  /** Ids only grow, so one from each tick dates all changes. */
  private readonly marks: { at: number; id: number }[] = [];

  constructor(
    private readonly world: World,
    private readonly repositories: Repositories,
  ) {
    world.onTick.unshift(() => {
      this.marks.push({ at: Date.now(), id: world.nextId() });
      for (const [server, { lastAt }] of this.archivers) if (Date.now() - lastAt >= INTERVAL_MS) this.push(server);
    });
  }

  /** Changes with a lower id were made up to this time. */
  firstIdAfter(time: string): number {
    const atMs = Date.parse(time);
    return this.marks.find(({ at }) => at > atMs)?.id ?? Infinity;
  }

  rollForward(base: readonly Change[], repository: AttachedRepository, at: string): Change[] {
    const { folder, logPrefix } = this.repositories.placeOf(repository);
    const name = folder.names(logPrefix).find((each) => Number(each.slice(logPrefix.length)) >= Date.parse(at));
    if (name === undefined) throw new RepositoryFailed('object-missing', `The archived log does not reach ${at}.`);
    const { log, length } = folder.read<Segment>(name);
    if (log[base.length - 1]?.id !== base.at(-1)?.id) throw new RepositoryFailed('object-damaged', `${name} does not continue the backup.`);
    const end = this.firstIdAfter(at);
    return [...base, ...log.slice(base.length, length).filter(({ id }) => id < end)];
  }

  readonly driver: LogArchiving = {
    start: async (node, _, repository) => {
      this.world.connect(node);
      const server = this.world.manage(node);
      this.archivers.set(server, { lastAt: Date.now(), ...this.archivers.get(server), ...this.repositories.placeOf(repository) });
    },
    stop: async (node) => void this.archivers.delete(this.world.manage(node)),
    flush: async (node) => {
      if (!this.push(this.world.connect(node))) throw new WrongNodeState(node.name, 'it does not archive its log.');
    },
    findProblem: async (node) => (this.archivers.has(this.world.connect(node)) ? undefined : `${node.name} does not archive its log.`),
    restorableUntil: ({ consistentAt }, archived) => new Date(Math.max(Date.parse(consistentAt), ...archived.map(timeOf))).toISOString(),
    obsolete: (backups, archived) => archived.filter((name) => backups.every(({ consistentAt }) => timeOf(name) < Date.parse(consistentAt))),
    condense: () => [],
  };

  private push(server: Server): boolean {
    const archiver = this.archivers.get(server);
    if (archiver === undefined || !server.answers || server.role !== 'primary' || server.data === undefined) return false;
    // Every member with a majority stores the group's log here, and not only one.
    if (server instanceof Member && !server.takesWrites) return false;
    const { log } = server.data;
    archiver.lastAt = Date.now();
    archiver.folder.objects.set(`${archiver.logPrefix}${Date.now()}`, { log, length: log.length } satisfies Segment);
    return true;
  }
}
