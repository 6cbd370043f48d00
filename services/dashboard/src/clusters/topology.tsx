import './topology.css';
import { Group, Text } from '@mantine/core';
import { useElementSize } from '@mantine/hooks';
import type { ReactNode } from 'react';
import type { Cluster, ClusterNode } from '../api/client.js';
import { inWords } from '../parts/format.js';
import { Link } from '../parts/page.js';
import { NodeState } from './cluster.js';
import { endpointRolesOf } from './endpoint.js';
import { isPrimary, isReplica, roleOf } from './wishes.js';

const WIDTH = 208;
const HEIGHT = 76;
const ROW = HEIGHT + 14;
/** Between an address and a node, and between a primary and its replicas, where the lag is written. */
const NEAR = 40;
const FAR = 142;
/** Where the picture would have to shrink more, the nodes are shown as a list. */
const ZOOM_MIN = 0.75;
/** Left and right together, as in topology.css. The measured width includes it. */
const PADDING = 24;

interface Point {
  readonly x: number;
  readonly y: number;
}

interface Edge {
  readonly from: Point;
  readonly to: Point;
  readonly kind: 'clients' | 'async' | 'sync' | 'broken';
  readonly label?: string | undefined;
}

/** From left to right: the read-write address, primaries, their replicas, the read-only address. Each shard is a band; a group is one column. */
const placeNodes = ({ nodes, endpoint }: Cluster): { places: Map<string, Point>; rows: number } => {
  const left = endpoint === undefined ? 0 : WIDTH + NEAR;
  const places = new Map<string, Point>();
  let rows = 0;
  for (const shard of [...new Set(nodes.map((node) => node.shard))].sort((one, other) => Number(one) - Number(other))) {
    const band = nodes.filter((node) => node.shard === shard);
    const columns = [band.filter((node) => !isReplica(node)), band.filter(isReplica)];
    const height = Math.max(...columns.map(({ length }) => length));
    columns.forEach((column, index) => column.forEach(({ name }, row) => places.set(name, { x: left + index * (WIDTH + FAR), y: (rows + row + (height - column.length) / 2) * ROW })));
    rows += height;
  }
  return { places, rows };
};

const replicationOf = (cluster: Cluster, replica: ClusterNode, lag: string | undefined): Pick<Edge, 'kind' | 'label'> => {
  const { condition = 'healthy' } = replica.health ?? {};
  if (condition === 'lagging') return { kind: 'broken', label: lag === undefined ? 'lagging' : `lagging: ${lag}` };
  if (condition !== 'healthy' && condition !== 'unknown') return { kind: 'broken', label: '✕ not streaming' };
  if (replica.status !== 'active') return { kind: 'clients', label: replica.status === 'stopped' ? undefined : 'not replicating yet' };
  return { kind: cluster.replication, label: replica.health === undefined ? undefined : condition === 'unknown' || lag === undefined ? 'lag unknown' : lag };
};

/** The nodes and addresses of a cluster, with the lag on each line of replication. The Nodes tab has the same as a table. */
export const Topology = ({ cluster, lagOf }: { cluster: Cluster; lagOf: (node: ClusterNode) => string | undefined }): ReactNode => {
  const { nodes, endpoint } = cluster;
  const { places, rows } = placeNodes(cluster);
  const right = Math.max(0, ...[...places.values()].map(({ x }) => x));
  const middle = ((rows - 1) * ROW) / 2;
  const [readWrite, readOnly] = [{ x: 0, y: middle }, { x: right + WIDTH + NEAR, y: middle }];
  const edge = (from: Point | undefined, to: Point | undefined, look: Pick<Edge, 'kind' | 'label'>): Edge[] => (from && to ? [{ from, to, ...look }] : []);
  const primaryOf = ({ shard }: ClusterNode): string => nodes.find((node) => isPrimary(node) && node.shard === shard)?.name ?? '';
  const readers = (endpoint?.readOnlyNodes ?? []).filter((name) => endpoint?.withheldNodes?.includes(name) !== true);
  const edges = [
    ...edge(readWrite, places.get(endpoint?.readWriteNode ?? ''), { kind: 'clients' }),
    ...readers.flatMap((name) => edge(places.get(name), readOnly, { kind: 'clients' })),
    // Each node of a standby replicates the source.
    ...(cluster.standby ? [] : nodes.filter(isReplica)).flatMap((node) => edge(places.get(primaryOf(node)), places.get(node.name), replicationOf(cluster, node, lagOf(node)))),
  ];
  const size = { width: (endpoint === undefined ? right : readOnly.x) + WIDTH, height: Math.max(0, (rows - 1) * ROW + HEIGHT) };
  const writes = cluster.standby ? 'Read-write after a switch' : 'Read-write';
  const { ref, width } = useElementSize();
  const zoom = width === 0 ? 1 : Math.min(1, (width - PADDING) / size.width);
  return (
    <div className="topology" ref={ref} data-stacked={zoom < ZOOM_MIN || undefined}>
      <div style={zoom < ZOOM_MIN ? {} : { ...size, zoom }}>
        <svg {...size} aria-hidden>{edges.map((each, index) => <Line key={index} {...each} />)}</svg>
        {endpoint && <Address at={readWrite} title={writes} address={`${endpoint.host}:${endpoint.readWritePort}`} />}
        {nodes.map((node) => (
          <Card key={node.id} at={places.get(node.name) ?? readWrite} kind={isReplica(node) ? 'replica' : 'primary'}>
            <Link to={`/clusters/${cluster.name}/nodes/${node.name}`} fw={600} c="inherit" truncate="start">{node.name}</Link>
            <Group gap={4} justify="space-between" wrap="nowrap">
              <Text size="xs" c="dimmed" truncate>
                {node.shard === undefined ? inWords(roleOf(node)) : `${isPrimary(node) ? 'Primary' : 'Replica'} ${node.shard}`}
              </Text>
              <NodeState node={node} short />
            </Group>
            {endpointRolesOf(endpoint, node.name) && <Text size="xs" truncate>{endpointRolesOf(endpoint, node.name)}</Text>}
          </Card>
        ))}
        {endpoint && <Address at={readOnly} title="Read-only" address={`${endpoint.host}:${endpoint.readOnlyPort}`} />}
      </div>
    </div>
  );
};

const Card = ({ at, kind, children }: { at: Point; kind: string; children: ReactNode }): ReactNode => (
  <div className="topology-card" data-kind={kind} style={{ width: WIDTH, height: HEIGHT, translate: `${at.x}px ${at.y}px` }}>{children}</div>
);

const Address = ({ at, title, address }: { at: Point; title: string; address: string }): ReactNode => (
  <Card at={at} kind="address">
    <Text fw={600}>{title}</Text>
    <Text size="xs" c="dimmed" ff="monospace" truncate title={address}>{address}</Text>
  </Card>
);

const Line = ({ from, to, kind, label }: Edge): ReactNode => {
  const [x1, y1, x2, y2] = [from.x + WIDTH, from.y + HEIGHT / 2, to.x, to.y + HEIGHT / 2];
  const bend = x1 + NEAR / 2;
  const path = `M${x1} ${y1}C${bend} ${y1} ${bend} ${y2} ${x1 + NEAR} ${y2}H${x2}`;
  return (
    <g data-kind={kind}>
      <path d={path} />
      {kind === 'sync' && <path d={path} className="topology-gap" />}
      {kind !== 'clients' && <polygon points={`${x2},${y2} ${x2 - 8},${y2 - 5} ${x2 - 8},${y2 + 5}`} />}
      {label !== undefined && <text x={x2 - 12} y={y2 + (y2 > y1 ? 18 : -9)} textAnchor="end">{label}</text>}
    </g>
  );
};
