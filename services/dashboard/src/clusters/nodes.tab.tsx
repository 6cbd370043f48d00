import { Badge, Stack, Text } from '@mantine/core';
import type { ReactNode } from 'react';
import type { Cluster, ClusterNode } from '../api/client.js';
import { Lag, Load, useLag } from '../nodes/samples.js';
import { OperationButton, OperationItem } from '../operations/operation-controls.js';
import { Copyable, MoreMenu } from '../parts/controls.js';
import { inWords, Time } from '../parts/format.js';
import { DataTable, Link, Section, useUrlState } from '../parts/page.js';
import { NodeState, useCluster, useClusterQuery } from './cluster.js';
import { Size } from './size.js';
import { isReplica, nodeOffersOf, roleOf } from './wishes.js';
import { modeOf } from './modes.js';

export const NodesTab = (): ReactNode => {
  const cluster = useCluster();
  return (
    <>
      <Nodes cluster={cluster} />
      <Size cluster={cluster} />
    </>
  );
};

const Nodes = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const [{ at }] = useUrlState();
  const present = useClusterQuery(cluster.name).data;
  const lag = useLag(cluster, at);
  const changeOf = ({ id, role }: ClusterNode): string | undefined => {
    const now = present?.nodes.find((node) => node.id === id)?.role;
    return at === undefined || now === role ? undefined : now === undefined ? 'removed since' : `now ${inWords(now).toLowerCase()}`;
  };
  return (
    <Section title="Nodes">
      <DataTable
        label="Nodes"
        rows={cluster.nodes.toSorted((one, other) => (one.shard ?? 0) - (other.shard ?? 0) || one.ordinal - other.ordinal)}
        keyOf={({ id }) => id}
        columns={{
          Name: ({ name }) => <Link to={`/clusters/${cluster.name}/nodes/${name}`} fw={600} style={{ whiteSpace: 'nowrap' }}>{name}</Link>,
          Role: (node) => (
            <>
              <Badge component="span" color={isReplica(node) ? 'gray' : 'indigo'} variant={isReplica(node) ? 'light' : 'filled'}>{inWords(roleOf(node))}</Badge>
              {node.priority && <Badge component="span" color="gray" variant="light">{node.priority === 'never' ? 'Never promoted' : 'Preferred'}</Badge>}
              {changeOf(node) !== undefined && <Text size="xs" c="dimmed">{changeOf(node)}</Text>}
            </>
          ),
          ...(modeOf(cluster).hasShardPrimaries && { Shard: ({ shard, slots }: ClusterNode) => `${shard}${slots === undefined ? '' : ` (${slots} slots)`}` }),
          State: (node) => <StateWithEvidence node={node} />,
          ...(cluster.peers
            ? { Reports: ({ health }: ClusterNode) => health?.peer?.detail ?? '–' }
            : { Lag: (node: ClusterNode) => (isReplica(node) || node.role === 'member' ? <Lag samples={lag} node={node} /> : '–') }),
          Load: (node) => <Load samples={lag} node={node} />,
          Address: ({ address, port, name }) =>
            address === undefined ? '–' : <div style={{ width: 'max-content' }}><Copyable text={`${address}:${port}`} what={`the address of ${name}`} /></div>,
          ...(cluster.nodes.some(({ host }) => host !== undefined) && { Host: (node: ClusterNode) => <HostOf node={node} /> }),
          Size: ({ plan, cloud }) => (
            <div style={{ whiteSpace: 'nowrap' }}>{cloud?.size ?? plan}{cloud && <Text size="xs" c="dimmed">{cloud.region}</Text>}</div>
          ),
          Actions: (node) => <NodeActions cluster={cluster} node={node} />,
        }}
      />
    </Section>
  );
};

const HostOf = ({ node: { host = '–', zone } }: { node: ClusterNode }): ReactNode => (
  <>
    {host}
    {zone !== undefined && <Text size="xs" c="dimmed" w="max-content">Zone {zone}</Text>}
  </>
);

const StateWithEvidence = ({ node }: { node: ClusterNode }): ReactNode => (
  <Stack gap={2} align="flex-start" maw={300}>
    <NodeState node={node} />
    {node.health?.evidence !== undefined && <Text size="xs" c="dimmed">{node.health.evidence} {node.health.since !== undefined && <>Since <Time at={node.health.since} exact />.</>}</Text>}
    {node.maintenance && <Text size="xs" c="dimmed">In maintenance until <Time at={node.maintenance.until} exact />.</Text>}
  </Stack>
);

/** The operations on a node, for its row and its page. */
export const NodeActions = ({ cluster, node }: { cluster: Cluster; node: ClusterNode }): ReactNode => {
  const { promote, others } = nodeOffersOf(cluster, node);
  return (
    <>
      {promote && <OperationButton {...promote} size="xs" aria-label={`Promote ${node.name}`} />}
      <MoreMenu label={`Actions of ${node.name}`}>{others.map((offer) => <OperationItem key={offer.wish.command} {...offer} />)}</MoreMenu>
    </>
  );
};
