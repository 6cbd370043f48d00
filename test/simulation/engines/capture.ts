import { LOGINS, type CaptureJob, type CaptureObjects, type CapturePublication, type CaptureSlot, type ChangeCapture } from '@holdfast/domain';
import type { World } from '../world/world.js';
import { commit, dataAt } from './catalogue.js';

export const CAPTURE_LOGIN = `logins/${LOGINS.cdc.user}`;
export const SLOT = 'slot/';
const PUBLICATION = 'publication/';

const entriesOf = ({ publications, slots }: CaptureObjects): Record<string, object> =>
  Object.fromEntries([...publications.map((each) => [PUBLICATION + each.name, each]), ...slots.map((each) => [SLOT + each.name, each])]);

/** Slots are replicated, like the failover slots of PostgreSQL 17. No consumer connects. */
export const changeCapture = (world: World): ChangeCapture => {
  const remove = ({ primary }: CaptureJob, keys: readonly string[]): Promise<void> =>
    commit(world, world.connect(primary), Object.fromEntries(keys.map((key) => [key, undefined])));
  return {
    async whyNot({ primary }, { slots }) {
      const data = dataAt(world, primary);
      const taken = slots.find(({ name, plugin }) => (data.get<CaptureSlot>(SLOT + name)?.plugin ?? plugin) !== plugin);
      return taken && `The slot ${taken.name} has another plugin.`;
    },

    async enable({ primary }, logins, wanted) {
      await commit(world, world.connect(primary), { [CAPTURE_LOGIN]: logins, ...entriesOf(wanted) });
      return {};
    },

    drop: async (job, objects) => remove(job, Object.keys(entriesOf(objects))),
    disable: async (job, objects) => remove(job, [CAPTURE_LOGIN, ...Object.keys(entriesOf(objects)), ...dataAt(world, job.primary).keys(SLOT)]),

    async read(primary) {
      const data = dataAt(world, primary);
      return {
        publications: data.keys(PUBLICATION).map((key) => data.get<CapturePublication>(key)!),
        slots: data.keys(SLOT).map((key) => ({ ...data.get<CaptureSlot>(key)!, isActive: false, retainedBytes: 0, isLost: false, survivesFailover: true })),
      };
    },
  };
};
