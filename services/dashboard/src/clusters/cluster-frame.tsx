import { Alert, Button, Menu, Text } from '@mantine/core';
import { IconAlertTriangle, IconHelpCircle, IconHistory, IconPlus } from '@tabler/icons-react';
import { Link as RouterLink, Navigate, Outlet, useLocation } from '@tanstack/react-router';
import { lazy, Suspense, useState, type ReactNode } from 'react';
import type { Cluster } from '../api/client.js';
import { TerminalMenu } from '../nodes/terminal-offer.js';
import { OperationButton, OperationItem } from '../operations/operation-controls.js';
import { RunningOperation, useOperation } from '../operations/operation.js';
import { ActionsOff, MoreMenu, useSession } from '../parts/controls.js';
import { plural, showTime, Time } from '../parts/format.js';
import { Loaded, Page, useParameter, useUrlState } from '../parts/page.js';
import type { ClusterTab } from '../routes.js';
import { Advice } from './advice.js';
import { ClusterContext, ClusterState, engineTitle, useClusterQuery } from './cluster.js';
import { ConnectButton } from './connect.js';
import { EngineIcon } from './engine-icon.js';
import { ExportItem } from './export-item.js';
import { Labels } from './labels.js';
import { SafetySummary } from './safety.js';
import { siteRoleOf } from './standby.js';
import { offersOf, type Offer } from './wishes.js';
import { modeOf } from './modes.js';

const TimeSlider = lazy(async () => ({ default: (await import('./time-slider.js')).TimeSlider }));

/** What all tabs of a cluster share: its heading, what is wrong with it, the running operation, and the time slider. */
export const ClusterFrame = ({ tabs }: { tabs: readonly ClusterTab[] }): ReactNode => {
  const name = useParameter('cluster');
  const [{ at }] = useUrlState();
  const { pathname } = useLocation();
  const [wantsSlider, setWantsSlider] = useState(false);
  const tab = tabs.findLast(({ path }) => `${pathname}/`.startsWith(`/clusters/${name}${path}`));
  const showsPast = tab?.showsPast === true && at !== undefined;
  const present = useClusterQuery(name);
  const past = useClusterQuery(name, showsPast ? at : undefined);
  const shown = (showsPast ? past : present).data;
  const operationId = present.data?.operation?.id;
  const operation = useOperation(operationId ?? '', useSession().permissions.includes('operation.read') && operationId !== undefined).data;
  const isStuck = operation?.stuck !== undefined;
  if (tab?.needsServers && present.data?.status === 'deleted' && at === undefined) return <Navigate to={`/clusters/${name}`} replace />;
  return (
    <Loaded query={present} lines={8}>
      {(cluster) => (
        <ActionsOff value={at === undefined ? undefined : 'Actions are disabled while you view the past.'}>
          <Page
            title={cluster.name}
            trail={[['Clusters', '/']]}
            state={
              <span role="status">{showsPast ? 'as it was' : <ClusterState status={cluster.status} health={cluster.health?.state} isStuck={isStuck} />}</span>
            }
            description={<><EngineIcon engine={cluster.engine} size={20} /> {describe(shown ?? cluster)}<Labels labels={(shown ?? cluster).labels} /></>}
            actions={
              <>
                <Button variant="default" leftSection={<IconHistory size={16} />} aria-expanded={wantsSlider || at !== undefined} onClick={() => setWantsSlider(!wantsSlider)}>History</Button>
                {cluster.status !== 'deleted' && <TerminalMenu cluster={cluster} />}
                {cluster.status !== 'deleted' && <Actions cluster={cluster} />}
              </>
            }
          >
            {(wantsSlider || at !== undefined) && <Suspense><TimeSlider cluster={cluster} isFollowed={showsPast} /></Suspense>}
            {at === undefined && <SafetySummary cluster={cluster} operation={operation} />}
            {!showsPast && <HealthAlert cluster={cluster} isStuck={isStuck} />}
            {!showsPast && cluster.operation && <RunningOperation key={cluster.operation.id} id={cluster.operation.id} />}
            <nav className="tabs" aria-label="Cluster">
              {tabsOf(cluster, tabs).map(({ path, label, needsServers }) => !(needsServers && cluster.status === 'deleted' && at === undefined) && (
                <RouterLink key={path} to={`/clusters/${name}${path}`} search={{ at }} resetScroll={false} activeOptions={{ exact: path === '/', includeSearch: false }}>{label}</RouterLink>
              ))}
            </nav>
            {showsPast ? <Loaded query={past}>{(then) => <ClusterContext value={then}><Outlet /></ClusterContext>}</Loaded> : <ClusterContext value={cluster}><Outlet /></ClusterContext>}
          </Page>
        </ActionsOff>
      )}
    </Loaded>
  );
};

const tabsOf = ({ peers, standby }: Cluster, tabs: readonly ClusterTab[]): ClusterTab[] =>
  tabs.filter(({ notForPeers, notForStandbys }) => !(notForPeers && peers) && !(notForStandbys && standby));

const describe = (cluster: Cluster): string =>
  [
    engineTitle(cluster),
    cluster.standby ? undefined : modeOf(cluster).title,
    siteRoleOf(cluster),
    cluster.nodes.length > 1 && plural(cluster.nodes.length, 'node'),
    [...new Set([cluster.provider, cluster.region])].join(', '),
  ]
    .filter(Boolean)
    .join(' · ');

const Actions = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const { addNode, backUp, delete: deletion, ...others } = offersOf(cluster);
  return (
    <>
      {cluster.standby === undefined && <OperationButton {...backUp} />}
      <OperationButton {...addNode} leftSection={<IconPlus size={16} />} />
      <ConnectButton cluster={cluster} />
      <MoreMenu label="More actions" size={36}>
        {Object.values(others).filter(({ isAbsent }: Offer) => !isAbsent).map((offer) => <OperationItem key={offer.wish.command} {...offer} />)}
        <ExportItem cluster={cluster} />
        <Menu.Divider />
        <OperationItem {...deletion} />
      </MoreMenu>
    </>
  );
};

/** Says since when, and by which evidence, the cluster is not known to be healthy. */
const HealthAlert = ({ cluster, cluster: { health, maintenance, status, upgrade, deleteAt }, isStuck }: { cluster: Cluster; isStuck: boolean }): ReactNode => (
  <>
    {health !== undefined && health.state !== 'healthy' && status !== 'deploying' && status !== 'deleting' && (
      <Alert
        color={health.state === 'degraded' ? 'orange' : 'gray'}
        icon={health.state === 'degraded' ? <IconAlertTriangle /> : <IconHelpCircle />}
        title={`${health.state === 'degraded' ? 'Degraded' : 'Health unknown'}${health.since === undefined ? '' : ` since ${showTime(health.since)}`}`}
      >
        <Text>{health.evidence}</Text>
        {isStuck && <Text mt={4}>The operation below is stuck, and blocks repairs. Fix its cause, then choose Resolve to retry, skip or undo it.</Text>}
        {!isStuck && health.advice !== undefined && <Text mt={4}><Advice cluster={cluster}>{health.advice}</Advice></Text>}
      </Alert>
    )}
    {upgrade && <Alert role="status" py="xs">The upgrade from {upgrade.from} to {upgrade.to} is not finished: see the Maintenance tab.</Alert>}
    {deleteAt !== undefined && <Alert color="yellow" role="status" py="xs">This clone will be deleted at <Time at={deleteAt} exact />.</Alert>}
    {maintenance && status !== 'deleted' && (
      <Alert color="yellow" role="status" py="xs">
        <b>In maintenance until <Time at={maintenance.until} exact />.</b> Automatic failover and repair are paused. {maintenance.by}: {maintenance.reason}
      </Alert>
    )}
  </>
);
