import type { FieldDesign, Form, Situation } from './form.js';
import { BORROW_SERVERS, CLOUD_SIZE, HOSTS, isOnCloud, SINGLE_COPY, SIZE, SWITCHOVER_LOSS } from './shared-fields.js';

const ROLLING = {
  allowDowntime: { label: 'Accept downtime', hint: 'Needed where no other node can take over, as with a single node.' },
  allowDataLoss: SWITCHOVER_LOSS,
} satisfies Record<string, FieldDesign>;

const VERSION: FieldDesign = { label: 'New major version' };
const OFFLINE: FieldDesign = {
  label: 'Upgrade offline',
  hint: 'On the same machines, while the cluster is down. It needs no spare machines, and no keys on tables.',
  when: ({ mode }) => !mode.hasShardPrimaries,
  isMain: true,
};
const keepsMachines = ({ input, mode }: Situation): boolean => input['offline'] === true || mode.hasShardPrimaries || mode.agreesOnCommits;

export const MAINTENANCE_FORMS: Readonly<Record<string, Form>> = {
  'clusters reboot': { intro: ({ mode }) => `Reboots all nodes, one at a time${mode.peers ? '' : ', with a single switchover'}.`, fields: ROLLING },
  'clusters update': { intro: 'Installs the newest minor version and security updates, one node at a time, and reboots where needed.', fields: ROLLING },
  'drills switchover': { intro: 'Makes a replica the primary while a probe writes, and records for how long writes paused.' },
  'drills failover': { intro: 'Stops the primary once a replica has all its writes, fails over, and records for how long writes were unavailable.' },
  'clusters set-replication': {
    intro: 'Changes whether writes need a replica, while the cluster keeps serving.',
    fields: {
      to: { label: 'Replication', choices: { sync: 'Synchronous', async: 'Asynchronous' } },
      preview: { label: 'Accept an untested combination', hint: 'For a version on which synchronous replication was not tested.' },
    },
  },
  'clusters resize': {
    intro: (now) =>
      `Choose another size${isOnCloud(now) ? ' or disk' : ''} for every node, to see the plan.${now.mode.peers ? '' : ' The cluster keeps its address.'}`,
    needsOneOf: ['plan', 'size', 'disk'],
    fields: {
      plan: { ...SIZE, hint: ({ cluster }) => `The present size is ${cluster.plan}.` },
      size: CLOUD_SIZE.size,
      disk: { ...CLOUD_SIZE.disk, hint: 'For each node, such as 200GB or 1TB.' },
      newNodes: {
        label: 'Replace the nodes',
        hint: 'Otherwise they are changed in place where possible. A smaller disk needs new nodes.',
        when: ({ mode }) => !mode.serversPlaceData,
      },
      ...ROLLING,
    },
  },
  'clusters upgrade': {
    intro: 'Moves the cluster to a newer major version, at the same address. The plan says whether you can roll back.',
    fields: {
      version: VERSION,
      offline: OFFLINE,
      accept: { label: 'Accepted risks', hint: 'The names of amber checks, one per line.' },
      oneWay: { label: 'Do not replicate back', hint: 'You cannot roll back afterwards.', when: (now) => !keepsMachines(now) },
      borrowServers: { ...BORROW_SERVERS, when: (now) => BORROW_SERVERS.when(now) && !keepsMachines(now) },
      allowSingleCopy: { ...SINGLE_COPY, when: (now) => !isOnCloud(now) && !keepsMachines(now) },
      withoutBackup: { label: 'Continue without a backup from the last hour', hint: 'There is then no way back.', when: keepsMachines },
      checkOnly: { label: 'Only check and measure', hint: 'No server stops.', when: keepsMachines },
      ...ROLLING,
      ...HOSTS,
      ...CLOUD_SIZE,
    },
  },
  'clusters upgrade --rehearse': {
    intro: 'Tries the upgrade on a temporary copy from the backups. This cluster is not changed.',
    fields: { version: VERSION, offline: OFFLINE, backup: { label: 'Backup', pick: 'backup', fallback: 'The latest data' }, ...HOSTS, ...CLOUD_SIZE },
  },
  'clusters upgrade --roll-back': {
    intro: 'Switches back to the old version, with all writes made since the upgrade.',
    fields: { allowSingleCopy: SINGLE_COPY },
  },
  'clusters upgrade --finish': { intro: 'Keeps the version that serves now, and destroys the other nodes. You cannot switch back afterwards.' },
};
