import { describeEngine } from '../../clusters/engines.js';
import { NAME, NEW_CLUSTER } from './backup-forms.js';
import type { FieldDesign, Form, Situation } from './form.js';
import { HOSTS, SWITCHOVER_LOSS } from './shared-fields.js';

const canDelay = ({ cluster }: Situation): boolean => describeEngine(cluster.engine)?.standby === 'delayable';
const sourceOf = ({ cluster }: Situation): string => cluster.standby?.source.name ?? 'its source';

const DELAY: FieldDesign = { label: 'Delay', when: canDelay, isMain: true };
const { provider, account, region, size, disk, plan, hosts, zones, endpoint, address, addressOn, allow } = NEW_CLUSTER;

export const STANDBY_FORMS: Readonly<Record<string, Form>> = {
  'standbys create': {
    intro: 'Creates a read-only cluster that follows this one, and can take its place. Put it at another site, or delay it to undo mistakes.',
    fields: {
      name: { ...NAME, label: 'Name of the standby' },
      ...{ provider, account, region, size, disk },
      hostLabels: { ...HOSTS.hostLabels, hint: 'One name=value per line. They choose the site.', example: 'site=west', isMain: true },
      delayMs: { ...DELAY, hint: 'It receives each commit at once, and applies it this much later. At most 7 days.', fallback: 'none' },
      nodes: { label: 'Nodes', fallback: 'as many as this cluster' },
      ...{ plan, private: NEW_CLUSTER.private, hosts, zones, endpoint, address, addressOn, allow },
      noBackups: { label: 'Do not back it up after a switch', hint: 'Otherwise it is backed up to the default repository once it takes over.' },
      version: false,
    },
  },
  'standbys configure': {
    intro: ({ input }) =>
      input['resume'] === true
        ? 'The standby goes on, and applies the commits that it was stopped before.'
        : 'Sets when the standby applies the commits that it has received. What it has applied cannot be taken back.',
    needsOneOf: ['delayMs', 'stopAt', 'resume'],
    fields: {
      delayMs: { ...DELAY, hint: 'At most 7 days; 0 ends the delay.' },
      stopAt: { label: 'Stop just before', hint: 'It applies every commit before this time, and no other.', pick: 'past-time', when: canDelay, isMain: true },
      resume: false,
    },
  },
  'standbys switch': {
    intro: (now) =>
      now.input['force'] === true
        ? `Takes the writes over without ${sourceOf(now)}. Use this only if its site is lost or cut off: the plan says which writes are lost.`
        : `Takes the writes over from ${sourceOf(now)}, which becomes a standby. No acknowledged write is lost.`,
    fields: { force: false, allowDataLoss: { ...SWITCHOVER_LOSS, when: ({ engine, input }) => engine.hasUnloggedTables && input['force'] !== true } },
  },
  'standbys detach': { intro: (now) => `Makes this standby a cluster of its own that takes writes. It can never follow ${sourceOf(now)} again.` },
};
