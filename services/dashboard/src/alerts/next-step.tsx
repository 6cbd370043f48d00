// An alert's advice and command are written for a terminal. Here they become buttons and links where the dashboard does the same.
import type { ReactNode } from 'react';
import type { Schemas } from '../api/client.js';
import { Advice, namesCommand } from '../clusters/advice.js';
import { useClusterQuery } from '../clusters/cluster.js';
import { Copyable } from '../parts/controls.js';
import { Sentence } from '../parts/format.js';
import { Link } from '../parts/page.js';

type Alert = Schemas['Alert'];

/** The tab that does what a command does. */
const TABS: readonly (readonly [command: RegExp, label: string])[] = [
  [/ clusters findings /, 'Insights'],
  [/ clusters resize /, 'Nodes'],
  [/ backups (?:show|list|use-default) /, 'Backups'],
  [/ migrations show /, 'Migration'],
  [/ clusters (?:update|window show) /, 'Maintenance'],
  [/ clusters (?:renew-certificates|rotate-ca|enable-acme) /, 'Security'],
  [/ clusters (?:enable-pool|cdc show) /, 'Settings'],
];

/** The facts that tell where to go on. What the cluster's own page does is left out, since every alert stands under a link to it. */
export const nextStepOf = ({ command, cluster }: Alert): Record<string, ReactNode> => {
  const see = (to: string, label: string): Record<string, ReactNode> => ({ See: <Link to={to}>{label}</Link> });
  const operation = /(?:operations show|--operation) (\S+)/.exec(command)?.[1];
  if (operation !== undefined) return see(`/operations/${operation}`, 'The operation');
  const node = / nodes metrics (\S+)/.exec(command)?.[1];
  if (node !== undefined) return see(`/clusters/${cluster.name}/nodes/${node}`, `The charts of ${node}`);
  const tab = cluster.id === 'control-plane' ? undefined : TABS.find(([pattern]) => pattern.test(command))?.[1];
  if (tab !== undefined) return see(`/clusters/${cluster.name}/${tab.toLowerCase()}`, `${tab} of ${cluster.name}`);
  return / clusters (?:show|repair) /.test(command) ? {} : { Command: <Copyable text={command} what="the command" /> };
};

export const AlertAdvice = ({ alert }: { alert: Alert }): ReactNode =>
  alert.cluster.id !== 'control-plane' && namesCommand(alert.advice) ? <WithButtons alert={alert} /> : <Sentence>{alert.advice}</Sentence>;

const WithButtons = ({ alert: { advice, cluster } }: { alert: Alert }): ReactNode => {
  const { data } = useClusterQuery(cluster.id);
  return data === undefined ? <Sentence>{advice}</Sentence> : <Advice cluster={data}>{advice}</Advice>;
};
