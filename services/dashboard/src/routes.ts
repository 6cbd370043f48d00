import { IconArchive, IconBell, IconChecks, IconCloud, IconDatabase, IconHistory, IconListCheck, IconDevices, IconKey, IconServer, IconShieldQuestion, IconUsers, type Icon } from '@tabler/icons-react';
import type { ReactNode } from 'react';

export interface Screen {
  /** `$name` is a parameter; see `useParameter`. */
  readonly path: string;
  /** Imports the screen when it is first opened. */
  readonly load: () => Promise<() => ReactNode>;
}

export interface PageRoute extends Screen {
  /** Lists the page in the side bar and the palette. It is hidden from those who lack `permission`; `key` is pressed after `g`. */
  readonly navigation?: { readonly label: string; readonly icon: Icon; readonly section: 'Operate' | 'Team'; readonly permission?: string; readonly key?: string };
}

export interface ClusterTab extends Screen {
  readonly label: string;
  /** Whether the tab follows the time slider. The others show the present, and say so. */
  readonly showsPast?: true;
  /** Hides the tab of a deleted cluster. */
  readonly needsServers?: true;
  readonly notForPeers?: true;
  readonly notForStandbys?: true;
}

/** In the order of the side bar. */
export const PAGES: readonly PageRoute[] = [
  { path: '/', load: async () => (await import('./fleet/fleet.page.js')).FleetPage, navigation: { label: 'Clusters', icon: IconDatabase, section: 'Operate', key: 'f' } },
  { path: '/deploy', load: async () => (await import('./fleet/deploy.page.js')).DeployPage },
  { path: '/operations', load: async () => (await import('./operations/operations.page.js')).OperationsPage, navigation: { label: 'Operations', icon: IconListCheck, section: 'Operate', permission: 'operation.read', key: 'o' } },
  { path: '/operations/$operation', load: async () => (await import('./operations/operation.page.js')).OperationPage },

  { path: '/clusters/$cluster/nodes/$node', load: async () => (await import('./nodes/node.page.js')).NodePage },

  { path: '/manual', load: async () => (await import('./manual/manual.page.js')).ManualPage },

  // Pages of alerts.
  { path: '/alerts', load: async () => (await import('./alerts/alerts.page.js')).AlertsPage, navigation: { label: 'Alerts', icon: IconBell, section: 'Operate', permission: 'alert.read', key: 'a' } },

  // Pages of the audit trail and of approvals.
  { path: '/approvals', load: async () => (await import('./audit/approvals.page.js')).ApprovalsPage, navigation: { label: 'Approvals', icon: IconChecks, section: 'Operate', permission: 'proposal.read' } },
  { path: '/approvals/$proposal', load: async () => (await import('./audit/approvals.page.js')).ProposalPage },
  {
    path: '/what-if',
    load: async () => (await import('./fleet/what-if.page.js')).WhatIfPage,
    navigation: { label: 'What if', icon: IconShieldQuestion, section: 'Operate', permission: 'backup.read' },
  },
  {
    path: '/backup-defaults',
    load: async () => (await import('./backups/defaults.page.js')).BackupDefaultsPage,
    navigation: { label: 'Backup defaults', icon: IconArchive, section: 'Operate', permission: 'backup.read' },
  },
  {
    path: '/accounts',
    load: async () => (await import('./fleet/accounts.page.js')).AccountsPage,
    navigation: { label: 'Cloud accounts', icon: IconCloud, section: 'Operate', permission: 'account.read' },
  },
  { path: '/hosts', load: async () => (await import('./fleet/hosts.page.js')).HostsPage, navigation: { label: 'Hosts', icon: IconServer, section: 'Operate', permission: 'host.read' } },
  { path: '/audit', load: async () => (await import('./audit/audit.page.js')).AuditPage, navigation: { label: 'Audit', icon: IconHistory, section: 'Team', permission: 'audit.read' } },

  { path: '/members', load: async () => (await import('./people/members.page.js')).MembersPage, navigation: { label: 'Members', icon: IconUsers, section: 'Team', permission: 'member.read', key: 'm' } },
  { path: '/tokens', load: async () => (await import('./people/tokens.page.js')).TokensPage, navigation: { label: 'Tokens', icon: IconKey, section: 'Team', permission: 'token.read', key: 't' } },
  { path: '/device', load: async () => (await import('./people/device.page.js')).DevicePage },
  { path: '/sessions', load: async () => (await import('./people/tokens.page.js')).SessionsPage, navigation: { label: 'Sessions', icon: IconDevices, section: 'Team' } },
];

/** Below `/clusters/$cluster`, in the order of the tabs. */
export const CLUSTER_TABS: readonly ClusterTab[] = [
  { path: '/', label: 'Overview', showsPast: true, load: async () => (await import('./clusters/overview.tab.js')).OverviewTab },
  { path: '/nodes', label: 'Nodes', showsPast: true, needsServers: true, load: async () => (await import('./clusters/nodes.tab.js')).NodesTab },
  {
    ...{ path: '/databases', label: 'Databases', needsServers: true, notForPeers: true },
    load: async () => (await import('./databases/databases.tab.js')).DatabasesTab,
  },
  { path: '/insights', label: 'Insights', needsServers: true, load: async () => (await import('./insights/insights.tab.js')).InsightsTab },
  { path: '/logs', label: 'Logs', load: async () => (await import('./logs/logs.tab.js')).LogsTab },
  { path: '/backups', label: 'Backups', load: async () => (await import('./backups/backups.tab.js')).BackupsTab },

  {
    ...{ path: '/migration', label: 'Migration', notForPeers: true, notForStandbys: true },
    load: async () => (await import('./migration/migration.tab.js')).MigrationTab,
  },

  { path: '/maintenance', label: 'Maintenance', needsServers: true, load: async () => (await import('./maintenance/maintenance.tab.js')).MaintenanceTab },
  { path: '/drills', label: 'Drills', load: async () => (await import('./drills/drills.tab.js')).DrillsTab },
  { path: '/security', label: 'Security', showsPast: true, needsServers: true, load: async () => (await import('./clusters/security.tab.js')).SecurityTab },
  { path: '/operations', label: 'Operations', load: async () => (await import('./operations/operations.page.js')).OperationsTab },

  // Audit.
  { path: '/audit', label: 'Audit', load: async () => (await import('./audit/audit.page.js')).AuditTab },

  { path: '/settings', label: 'Settings', showsPast: true, needsServers: true, load: async () => (await import('./clusters/settings.tab.js')).SettingsTab },
];
