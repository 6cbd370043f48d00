import type { CaptureTrait } from '@holdfast/domain';

/** The first version whose replicas can copy logical slots. */
export const FAILOVER_SLOTS_SINCE = 17;

const EVERY_VERSION = [
  'With the replication protocol, that login can also copy all files of the server and drop unused slots: guard it like a backup.',
  'A slot retains WAL up to max_slot_wal_keep_size. Beyond that it is invalidated, and its consumer needs a new snapshot.',
];

const WITH_FAILOVER_SLOTS = [
  'Consumers get a change only after the replicas have it, and may get it twice after a switchover or failover.',
  'Replicas turn hot_standby_feedback on, so their long queries delay vacuum on the primary.',
];

const WITHOUT_THEM = [
  `Before PostgreSQL ${FAILOVER_SLOTS_SINCE}, slots exist only on the primary. ` +
    'A failover loses them, and a switchover needs --allow-data-loss. Consumers then need a new snapshot.',
];

export const CHANGE_CAPTURE: CaptureTrait = ({ version }) => {
  const survivesFailover = Number.parseInt(version, 10) >= FAILOVER_SLOTS_SINCE;
  return { source: 'slots', survivesFailover, caveats: [...EVERY_VERSION, ...(survivesFailover ? WITH_FAILOVER_SLOTS : WITHOUT_THEM)] };
};
