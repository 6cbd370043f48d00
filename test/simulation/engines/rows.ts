import { RowsRefused, type RowRestorer, type RowsJob } from '@holdfast/domain';
import type { World } from '../world/world.js';
import { commit, dataAt } from './catalogue.js';

/** Keys of the catalogue, each followed by a comparison's id. */
export const STAGED = 'staged rows of ';
export const RESTORED = 'restored rows of ';
const WORK_MS = 1_500;

/** Every table has lost one row. The stage and the mark of its restore are replicated, as the real ones are. */
export const rowRestorer = (world: World): RowRestorer => {
  const write = async ({ primary, signal }: RowsJob, changes: Readonly<Record<string, unknown>>): Promise<void> => {
    await world.spend(WORK_MS, signal);
    await commit(world, world.connect(primary), changes);
  };
  const requireStaged = ({ primary, id }: RowsJob): void => {
    if (dataAt(world, primary).get(STAGED + id) === undefined) throw new RowsRefused('comparison-lost', 'The primary no longer has the rows.');
  };
  const mark = async (job: RowsJob, isRestored: true | undefined): Promise<void> => {
    requireStaged(job);
    await write(job, { [RESTORED + job.id]: isRestored });
  };
  return {
    async compare(job, { server }, names) {
      world.command(server.machine);
      await write(job, { [STAGED + job.id]: true });
      return names.map((name) => ({ name, isDropped: false, added: 0, notes: [], details: {} }));
    },
    async narrow(job, { server }, tables) {
      world.command(server.machine);
      requireStaged(job);
      return tables;
    },
    async survey(job) {
      requireStaged(job);
      const restored = dataAt(world, job.primary).get(RESTORED + job.id) === true ? 1 : 0;
      return { counts: { missing: 1, changed: 0, conflict: 0, later: 0, restored, skipped: 0 }, samples: [] };
    },
    restore: async (job) => mark(job, true),
    undo: async (job) => mark(job, undefined),
    discard: async (job) =>
      write(
        job,
        Object.fromEntries(
          dataAt(world, job.primary)
            .keys(STAGED)
            .map((key) => [key, undefined]),
        ),
      ),
  };
};
