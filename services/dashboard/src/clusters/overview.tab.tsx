import { Button, SimpleGrid, Stack } from '@mantine/core';
import { Link as RouterLink } from '@tanstack/react-router';
import { lazy, Suspense, type ReactNode } from 'react';
import type { Cluster } from '../api/client.js';
import { useBackups } from '../backups/backups.js';
import { CostItems, showCost, showMachine } from '../clouds/cost.js';
import { isCloud } from '../clouds/providers.js';
import { useLag } from '../nodes/samples.js';
import { titleOfKind } from '../operations/declarations.js';
import { OperationButton } from '../operations/operation-controls.js';
import { OperationState, useOperations } from '../operations/operation.js';
import { Copyable, useSession } from '../parts/controls.js';
import { plural, Time } from '../parts/format.js';
import { showLabels } from '../parts/grammar.js';
import { DataTable, Empty, Facts, Link, Loaded, Row, Section, useUrlState } from '../parts/page.js';
import { useAllowlist, useCluster } from './cluster.js';
import { Connect } from './connect.js';
import { Copies } from './copies.js';
import { AutoFailoverRow, ProtectionRow, RetentionLevelRow } from './settings-rows.js';
import { Sites } from './sites.js';
import { Topology } from './topology.js';
import { isReplica, offersOf } from './wishes.js';
import { modeOf } from './modes.js';

const Charts = lazy(async () => ({ default: (await import('../nodes/charts.js')).Charts }));

export const OverviewTab = (): ReactNode => {
  const cluster = useCluster();
  const [{ at }] = useUrlState();
  const lag = useLag(cluster, at);
  const { permissions } = useSession();
  if (cluster.released) return <Released servers={cluster.released} />;
  if (cluster.status === 'deleted') return <Deleted cluster={cluster} />;
  return (
    <>
      <Sites cluster={cluster} />
      <Connect key={cluster.id} cluster={cluster} />
      <Section title="Topology" description={describeNodes(cluster)}>
        {cluster.nodes.length > 0 && <Topology cluster={cluster} lagOf={lag.of} />}
      </Section>
      {cluster.nodes.length > 0 && <Suspense><Charts cluster={cluster} /></Suspense>}
      <SimpleGrid cols={{ base: 1, lg: 2 }} style={{ alignItems: 'start' }}>
        <Stack>
          <Copies cluster={cluster} />
          {at === undefined && permissions.includes('operation.read') && <RecentOperations cluster={cluster} />}
        </Stack>
        <Stack>
          <Controls cluster={cluster} at={at} />
          <Section title="Details">
            <Facts>
              {{
                ...(isCloud(cluster.provider) ? cloudFactsOf(cluster) : { Size: cluster.plan }),
                'Host labels': cluster.hostLabels && showLabels(cluster.hostLabels),
                Zones: cluster.zones !== undefined && `At least ${cluster.zones}`,
                Created: <Time at={cluster.requestedAt} exact />,
                ID: <Copyable text={cluster.id} what="the id" />,
              }}
            </Facts>
          </Section>
          {cluster.cost && cluster.cost.items.length > 0 && (
            <Section title="Cost" description={showCost(cluster.cost)}><CostItems cost={cluster.cost} /></Section>
          )}
        </Stack>
      </SimpleGrid>
    </>
  );
};

const cloudFactsOf = ({ nodes, region }: Cluster): Record<string, ReactNode> => {
  const machines = nodes.flatMap(({ cloud }) => cloud ?? []);
  return {
    Size: machines.length > 0 && [...new Set(machines.map(showMachine))].map((size) => <div key={size}>{size}</div>),
    Region: [...new Set(machines.map((machine) => machine.region))].join(', ') || region,
  };
};

const describeNodes = ({ nodes, replication, engine, mode, peers, standby }: Cluster): string => {
  if (standby !== undefined) return `Each node replicates ${standby.source.name}, and serves only reads.`;
  const count = (role: string): number => nodes.filter((node) => node.role === role).length;
  const roles = [...new Set(nodes.map(({ role }) => role))].sort().map((role) => plural(count(role), role.replace('-', ' ')).replace('primarys', 'primaries'));
  const hasReplicas = nodes.some(isReplica) && !modeOf({ engine, mode }).agreesOnCommits;
  const how = hasReplicas ? `, ${replication === 'sync' ? 'synchronous' : 'asynchronous'} replication` : '';
  return nodes.length === 0 ? 'No nodes yet.' : `${roles.join(', ')}${how}${peers?.report === undefined ? '' : ` · ${peers.report}`}`;
};

const Controls = ({ cluster, at }: { cluster: Cluster; at: string | undefined }): ReactNode => {
  const allow = useAllowlist(cluster, at).data?.allow;
  const goTo = (tab: string, label: string): ReactNode => <Button variant="default" renderRoot={(props) => <RouterLink to={`/clusters/${cluster.name}/${tab}`} search={{ at }} {...props} />}>{label}</Button>;
  return (
    <Section title="Controls">
      <div className="rows">
        <ProtectionRow />
        <AutoFailoverRow />
        <Row title="Access" description={allow === undefined ? '…' : allow.length === 0 ? 'Every address may connect.' : `Only from ${allow.length > 3 ? `${allow.length} addresses and ranges` : allow.join(', ')}.`}>
          {goTo('security', 'Edit allowlist')}
        </Row>
        <RetentionLevelRow />
        {cluster.peers === undefined && cluster.standby === undefined && (
          <>
            <Row title="Migration" description="Import a database from another server.">{goTo('migration', 'Migrate database')}</Row>
            <Row title="Resync" description="Find replicas that differ, and rebuild them."><OperationButton {...offersOf(cluster).resync} /></Row>
          </>
        )}
      </div>
    </Section>
  );
};

const RECENT = 4;

const RecentOperations = ({ cluster }: { cluster: Cluster }): ReactNode => (
  <Section title="Recent operations" actions={<Link to={`/clusters/${cluster.name}/operations`}>All operations</Link>}>
    <Loaded query={useOperations({ cluster: cluster.id, limit: RECENT })} lines={2}>
      {({ items }) => (
        <DataTable
          label="Recent operations"
          rows={items}
          keyOf={({ id }) => id}
          columns={{ Operation: ({ id, kind }) => <Link to={`/operations/${id}`}>{titleOfKind(kind)}</Link>, State: ({ state }) => <OperationState state={state} />, Started: ({ acceptedAt }) => <Time at={acceptedAt} /> }}
        />
      )}
    </Loaded>
  </Section>
);

const Released = ({ servers }: { servers: NonNullable<Cluster['released']> }): ReactNode => (
  <Section title="This cluster was released" description="Holdfast no longer manages its servers or backups.">
    <Empty title="It runs without Holdfast.">{servers.map(({ name, address }) => `${name} (${address})`).join(', ')}</Empty>
  </Section>
);

const Deleted = ({ cluster }: { cluster: Cluster }): ReactNode => (
  <Section title="This cluster is deleted" description={<>Its machines were destroyed on <Time at={cluster.changedAt} exact />.</>}>
    <Loaded query={useBackups(cluster.id)} lines={2}>
      {({ keptUntil, restorable }) =>
        restorable.length === 0 ? (
          <Empty title="It has no backup, so it cannot be restored." />
        ) : (
          <Empty title="You can still restore it." action={<OperationButton variant="filled" wish={{ command: 'clusters undelete', verb: 'Undelete', cluster }} />}>
            {keptUntil !== undefined && <>Restorable until <Time at={keptUntil} exact />, with its name, topology and passwords.</>}
            {cluster.peers && ` ${cluster.peers.restoreGives}`}
          </Empty>
        )
      }
    </Loaded>
  </Section>
);
