import { Alert, Button, NativeSelect, SimpleGrid, Stack, Text, TextInput } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import { answer, api, hasCode, type Cluster, type Schemas } from '../api/client.js';
import { useLive, useServerEvents } from '../api/live.js';
import { Advice, showMs } from '../databases/queries.js';
import { Name, QueryText } from '../databases/server-text.js';
import { useChanges, type Changes } from '../nodes/change-marks.js';
import { Chart, DiskCharts, RANGES, showCount, Stroke } from '../nodes/charts.js';
import { useRefusal, useSession } from '../parts/controls.js';
import { fromLocalInput, showBytes, toLocalInput } from '../parts/format.js';
import { DataTable, Loaded, Section, useUrlState } from '../parts/page.js';

type History = Schemas['LoadHistory'];
type Metric = History['metric'];
type Item = History['items'][number];

/** With the line for all others, as many as a chart has colours. */
const LINES = 5;
const ROWS = 20;
const RELOAD_MS = 60_000;

/** What all charts of the section show. */
interface View {
  readonly cluster: Cluster;
  readonly node: string | undefined;
  readonly to: string | undefined;
  readonly rangeMs: number;
  readonly changes: Changes;
}

/** The load of a cluster over a range of time, with Holdfast's own events. */
export const LoadHistory = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const [{ range = '1h', until, node, by }, change] = useUrlState();
  const rangeMs = (RANGES[range] ?? RANGES['1h'])?.[1] ?? 0;
  const to = until === undefined || Number.isNaN(Date.parse(until)) ? undefined : until;
  const changes = useChanges(cluster, to, rangeMs);
  const [refusal, { permissions }] = [useRefusal('query.read'), useSession()];
  const view = { cluster, node, to, rangeMs, changes };
  const order = ORDERS.find(({ value }) => value === by) ?? ORDERS[0];
  const actions = (
    <>
      <NativeSelect
        size="xs"
        label="Nodes"
        value={node ?? ''}
        data={[{ value: '', label: 'All' }, ...cluster.nodes.map(({ name }) => name)]}
        onChange={({ target }) => change({ node: target.value })}
      />
      <NativeSelect
        size="xs"
        label="Range"
        value={range}
        data={Object.entries(RANGES).map(([value, [label]]) => ({ value, label }))}
        onChange={({ target }) => change({ range: target.value })}
      />
      <TextInput
        size="xs"
        label="Until (empty for now)"
        type="datetime-local"
        defaultValue={to && toLocalInput(to).slice(0, 16)}
        onChange={({ target }) => change({ until: fromLocalInput(target.value) })}
      />
    </>
  );
  return (
    <Section title="History of load" description={changes.problem ?? 'Flags mark operations, failovers and changed settings.'} actions={actions}>
      <Stack gap="xl">
        {!permissions.includes('query.read') && <Text c="dimmed">{refusal}</Text>}
        {permissions.includes('query.read') && (
          <>
            <Part view={view} metric={order.value}>
              <NativeSelect
                size="xs"
                w="fit-content"
                aria-label="Figure of the statements"
                value={order.value}
                data={ORDERS}
                onChange={({ target }) => change({ by: target.value })}
              />
            </Part>
            <Part view={view} metric="waits" />
            <SimpleGrid cols={{ base: 1, lg: 2 }} spacing="xl">
              <Part view={view} metric="databases" />
              <Part view={view} metric="tables" />
            </SimpleGrid>
          </>
        )}
        {permissions.includes('cluster.metrics') && <DiskCharts {...view} />}
      </Stack>
    </Section>
  );
};

const ORDERS = [
  { value: 'time', label: 'Statements by time' },
  { value: 'calls', label: 'Statements by calls' },
  { value: 'latency', label: 'Mean time of statements' },
] as const;

type Columns = Readonly<Record<string, (item: Item) => ReactNode>>;

const figure = (value: number | undefined, show: (value: number) => string): ReactNode => (
  <span style={{ whiteSpace: 'nowrap' }}>{value === undefined ? '–' : show(value)}</span>
);
const showSmall = (value: number): string => (value < 10 ? String(Number(value.toPrecision(2))) : showCount(value));
const nameOf = ({ name }: Item): ReactNode => (name === undefined ? 'All others' : <Name>{name}</Name>);

const STATEMENT: Columns = {
  Statement: ({ id, text }) => (id === 'other' ? 'All others' : <QueryText text={text} />),
  'Total time': ({ totalMs }) => figure(totalMs, showMs),
  'Mean time': ({ meanMs }) => figure(meanMs, showMs),
  Calls: ({ calls }) => figure(calls, (count) => count.toLocaleString('en')),
  Database: ({ database }) => <Name>{database}</Name>,
  User: ({ user }) => <Name>{user}</Name>,
};
const SIZE: Columns = {
  Size: ({ bytes }) => figure(bytes, showBytes),
  Growth: ({ growthBytes }) => figure(growthBytes, (bytes) => `${bytes < 0 ? '−' : '+'}${showBytes(Math.abs(bytes))}`),
};

const PARTS: Readonly<Record<Metric, { title: string; show: (value: number) => string; columns: Columns }>> = {
  time: { title: 'Statement time, in seconds per second', show: showSmall, columns: STATEMENT },
  calls: { title: 'Calls per second', show: showSmall, columns: STATEMENT },
  latency: { title: 'Mean time of a call', show: showMs, columns: STATEMENT },
  waits: {
    title: 'Active sessions by wait',
    show: showSmall,
    columns: { Wait: nameOf, 'Average sessions': ({ meanSessions }) => figure(meanSessions, showSmall) },
  },
  databases: { title: 'Size of databases', show: showBytes, columns: { Database: nameOf, ...SIZE } },
  tables: { title: 'Size of tables', show: showBytes, columns: { Table: nameOf, Database: ({ database }) => <Name>{database}</Name>, ...SIZE } },
};

/** A chart of the largest items, with a table as its legend. */
const Part = ({ view: { cluster, node, to, rangeMs, changes }, metric, children }: { view: View; metric: Metric; children?: ReactNode }): ReactNode => {
  const [limit, setLimit] = useState(LINES);
  const query = useLive({
    key: ['load', cluster.id, metric, node, to, rangeMs, limit],
    load: async ({ signal }) => {
      const endMs = to === undefined ? Date.now() : Date.parse(to);
      const asked = { metric, node, to, from: new Date(endMs - rangeMs).toISOString(), limit: String(limit) };
      return { endMs, ...(await answer(api.GET('/v1/clusters/{cluster}/load', { params: { path: { cluster: cluster.id }, query: asked }, signal }))) };
    },
    isVolatile: true,
  });
  useServerEvents('sampled', () => {
    if (to === undefined && query.isSuccess && !query.isFetching && Date.now() - query.dataUpdatedAt > RELOAD_MS) void query.refetch();
  });
  const { title, show, columns } = PARTS[metric];
  if (hasCode(query.error, 'not-an-sql-engine')) return null;
  return (
    <Stack gap="xs" miw={0}>
      {children}
      <Loaded query={query}>
        {({ times, items, notes, unit, endMs }) => (
          <Stack gap="xs" miw={0}>
            <Chart
              kind={{ title, show, isBytes: unit === 'bytes' }}
              series={items.map(({ series }, look) => ({ label: `Line ${look + 1}`, values: series, look }))}
              rounds={times.map((time) => ({ atMs: Date.parse(time) }))}
              {...{ rangeMs, endMs, changes }}
            />
            {notes.map((note) => (
              <Alert key={note} color="yellow" role="note">
                <Advice text={note} />
              </Alert>
            ))}
            {items.length === 0 && notes.length === 0 && <Text c="dimmed">Nothing is recorded for this period.</Text>}
            {items.length > 0 && (
              <DataTable label={title} rows={items} keyOf={({ id }) => id} columns={{ Line: (item) => <Line look={items.indexOf(item)} />, ...columns }} />
            )}
            {(items.length > LINES || limit > LINES) && (
              <Button size="compact-xs" variant="subtle" w="fit-content" onClick={() => setLimit(limit === LINES ? ROWS : LINES)}>
                Show the top {limit === LINES ? ROWS : LINES}
              </Button>
            )}
          </Stack>
        )}
      </Loaded>
    </Stack>
  );
};

const Line = ({ look }: { look: number }): ReactNode => (
  <span style={{ whiteSpace: 'nowrap' }}>
    <Stroke look={look} />
    {look + 1}
  </span>
);
