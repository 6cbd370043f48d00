import { CLOUD_CHOICES } from '../../clouds/providers.js';
import { BUCKET, BUCKET_OF_COPY } from './bucket-fields.js';
import type { FieldDesign, Form } from './form.js';
import { ACCOUNT, BORROW_SERVERS, CLOUD_SIZE, HOSTS, PLACEMENT, PRIVATE, REGION, SINGLE_COPY, SIZE, WITHOUT_UNREACHABLE } from './shared-fields.js';

const TIME: FieldDesign = {
  label: 'Point in time',
  hint: 'Includes every commit up to this time, and none after it.',
  fallback: 'the latest data',
  pick: 'time',
  when: ({ mode }) => !mode.peers,
  refusals: ['time-not-restorable'],
};

const BACKUP: FieldDesign = { label: 'Backup', pick: 'backup', fallback: 'Automatic', refusals: ['unknown-backup'] };

const FROM_SECOND: FieldDesign = {
  label: 'Read from the second repository',
  hint: 'It may lack the newest data.',
  refusals: ['no-copy', 'first-repository-away'],
};

export const NAME: FieldDesign = { label: 'Name of the new cluster', hint: '3 to 63 lower-case letters, digits and hyphens.', refusals: ['name-in-use'] };

const STRICTER = {
  allow: { label: 'Allowlist', hint: 'One address or range per line. Only if the source is open to all; by default, as the source.' },
  replication: { label: 'Replication', choices: { sync: 'Synchronous' }, fallback: 'as the source' },
} satisfies Record<string, FieldDesign>;

export const NEW_CLUSTER = {
  nodes: { label: 'Nodes', fallback: 'as many as the source had' },
  plan: SIZE,
  provider: {
    label: 'Provider',
    choices: {
      ...{ local: 'This host', docker: 'Docker', ssh: 'Your own servers, over SSH' },
      ...{ hetzner: 'Hetzner Cloud, in preview', digitalocean: 'DigitalOcean, in preview', aws: 'Amazon Web Services, in preview' },
    },
    fallback: ({ cluster }) => cluster.provider,
    resets: CLOUD_CHOICES,
    isMain: true,
  },
  account: ACCOUNT,
  region: REGION,
  private: PRIVATE,
  ...CLOUD_SIZE,
  ...PLACEMENT,
  ...BUCKET_OF_COPY,
  lockUsers: { label: 'Lock my own database users', hint: 'Otherwise their passwords open both clusters.' },
  noBackups: { label: 'Do not back up the new cluster', hint: 'Otherwise it is backed up to the default repository immediately, then daily.' },
  ...STRICTER,
} satisfies Record<string, FieldDesign>;

export const BACKUP_FORMS: Readonly<Record<string, Form>> = {
  'backups create': {
    intro: 'Takes a backup now. It is kept until you delete it, or for 15 days after the cluster is deleted.',
    fields: {
      to: { label: 'Repository', choices: { s3: 'S3', borg: 'Borg', local: 'Folder' }, fallback: 'The first of these that is configured' },
      incremental: {
        label: 'Incremental',
        hint: 'Stores only the changes since the last backup. Where that is not possible, as before PostgreSQL 17, a full backup is taken.',
        when: ({ engine }) => engine.hasIncrementalBackups,
      },
    },
  },
  'backups verify': {
    intro: 'Restores the backup in a sandbox, starts it and checks it.',
    fields: { backup: { ...BACKUP, fallback: 'The latest' }, fromSecond: { label: 'Verify its copy in the second repository', refusals: ['no-copy'] } },
  },
  'drills restore': {
    intro: 'Restores a backup in a sandbox, checks it, and records how long that took. Clients are not affected.',
    fields: { backup: { ...BACKUP, fallback: 'The latest' }, fromSecond: { label: 'Restore its copy in the second repository', refusals: ['no-copy'] } },
  },
  'backups delete': {
    intro: 'Permanently deletes this backup.',
    fields: {
      backup: { ...BACKUP, fallback: 'Choose a backup' },
      withDependents: { label: 'Also delete the incremental backups that build on it', refusals: ['backup-needed'] },
    },
  },
  'backups rotate-key': { intro: 'Encrypts new backups with a new key. Existing ones can still be restored. Save the recovery file again afterwards.' },
  'backups restore': {
    intro: 'Creates a new cluster from the backups. This cluster is not changed.',
    fields: { name: NAME, at: TIME, backup: BACKUP, fromSecond: FROM_SECOND, ...NEW_CLUSTER },
  },
  'clusters clone': {
    intro: ({ mode }) => `Creates a new cluster ${mode.peers ? 'from a new backup' : 'with a copy of the data'}. This cluster keeps serving.`,
    fields: {
      name: NAME,
      at: { ...TIME, fallback: 'now' },
      deleteAfterMs: { label: 'Delete it after', hint: 'Such as 2d, counted from when it is ready.', fallback: 'never', isMain: true },
      ...NEW_CLUSTER,
    },
  },
  'backups in-place': {
    intro: 'Replaces this cluster’s data and keeps its addresses. The current data is preserved until you accept or revert the restore.',
    fields: {
      at: TIME,
      backup: BACKUP,
      fromSecond: FROM_SECOND,
      borrowServers: BORROW_SERVERS,
      allowSingleCopy: { ...SINGLE_COPY, when: ({ input }) => input['borrowServers'] === true },
      ...HOSTS,
      ...CLOUD_SIZE,
    },
  },
  'backups revert': {
    intro: 'Switches back to the data from before the restore. The current data is preserved until you accept that.',
    fields: { withoutSilent: WITHOUT_UNREACHABLE, allowSingleCopy: SINGLE_COPY },
  },
  'backups accept': { intro: 'Keeps the current data, and permanently deletes the data that it replaced.' },
  'backups inspect': {
    intro: 'Starts a read-only copy at a point in time, so that you can find the right time to restore.',
    fields: {
      at: { label: TIME.label, hint: TIME.hint, pick: 'time', refusals: TIME.refusals },
      forwardMs: { label: 'Step forward by' },
      backMs: { label: 'Step back by' },
      backup: BACKUP,
      forMs: { label: 'Keep the copy for', hint: 'At most 24 hours.', fallback: '1 hour' },
    },
  },
  'backups end-inspection': { intro: 'Removes the read-only copy. The backups are not changed.' },
  'clusters undelete': {
    intro: 'Restores the cluster with its name, topology, passwords and backup schedules.',
    fields: {
      ...{ account: ACCOUNT, private: PRIVATE, ...CLOUD_SIZE, ...PLACEMENT, ...BUCKET, ...STRICTER },
      fromSecond: FROM_SECOND,
      noBackups: { label: 'Do not resume backups', hint: 'Its backup schedules are not restored.' },
    },
  },
};
