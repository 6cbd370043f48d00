// Names and limits that the command line needs in order to start. They are here so that its list commands need not load the whole domain.

/** Each role has the permissions of those before it. */
export const ROLES = ['viewer', 'operator', 'admin', 'owner'] as const;

/** No cluster can break approve-settings: see approval/held-requests.ts. */
export const POLICIES = ['require-allowlist', 'require-backups', 'require-sync', 'approve-settings', 'require-confined-nodes'] as const;

/** In the order in which recurring drills run. A restore comes last, since it may take hours. */
export const DRILL_KINDS = ['switchover', 'failover', 'restore'] as const;
export type DrillKind = (typeof DRILL_KINDS)[number];

/** The operation that runs each drill. */
export const DRILL_OPERATIONS = {
  switchover: 'drill-switchover',
  failover: 'drill-failover',
  restore: 'drill-restore',
} as const satisfies Record<DrillKind, string>;

/** The longest retention of backups. */
export const POLICY_MAX = { days: 366, daily: 366, weekly: 260, monthly: 240, yearly: 100 };

/** Their steps take no writes only because a standby takes none. */
export const BESIDE_SOURCE: readonly string[] = ['configure-standby', 'detach-standby'];

/** Clients wait for these, although the cluster gets their writes only afterwards. */
export const TAKING_OVER: readonly string[] = ['switch-site', 'cut-over-migration'];

/** Whether the operation makes its cluster; its input is then a DeployClusterInput. */
export const makesCluster = (kind: string): boolean =>
  ['deploy-cluster', 'restore-backup', 'clone-cluster', 'undelete-cluster', 'create-standby'].includes(kind) || isRehearsal(kind);

/** Whether the cluster that it makes is a copy which it also removes. */
export const isRehearsal = (kind: string): boolean => ['rehearse-upgrade', 'rehearse-schema-change'].includes(kind);
