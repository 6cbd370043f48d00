import type { CaptureTrait } from '@holdfast/domain';

const CAVEATS = [
  'The binary log has the password hashes of the application, the administrator and the users that it creates.',
  'Consumers must resume by GTID, and must not turn on semi-synchronous replication.',
  'Each node keeps its log for 3 days, less when its disk is short of room, and a new node has none from before its copy. ' +
    'A consumer that is further behind gets an error, and needs a new snapshot.',
];

const NOT_IN_GROUPS = 'Holdfast supports change data capture only with one primary: resuming on another member of a group is not tested.';

/** @param more caveats of one server */
const captureWith =
  (...more: readonly string[]): CaptureTrait =>
  ({ mode }) =>
    mode === 'multi-primary' ? { whyNot: NOT_IN_GROUPS } : { source: 'binary-log', survivesFailover: true, caveats: [...CAVEATS, ...more] };

export const MARIADB_CAPTURE = captureWith('Snapshots can read the databases that exist now. After creating another, enable capture again.');
export const MYSQL_CAPTURE = captureWith();
