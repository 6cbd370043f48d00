import { HOUR_MS } from '@holdfast/domain/grammar';
import 'uplot/dist/uPlot.min.css';
import { Box, Button, Group, NativeSelect, SimpleGrid, Stack, Text, Title, useComputedColorScheme } from '@mantine/core';
import { useElementSize } from '@mantine/hooks';
import { useEffect, useEffectEvent, useRef, useState, type ReactNode } from 'react';
import uPlot from 'uplot';
import type { Cluster, ClusterNode } from '../api/client.js';
import { useRefusal, useSession } from '../parts/controls.js';
import { showBytes, showTime } from '../parts/format.js';
import { DataTable, Loaded, Section, useUrlState } from '../parts/page.js';
import { ChangeMarks, MARK_SIZE, useChanges, type Changes } from './change-marks.js';
import { LIVE_RANGE_MS, showPercent, showSeconds, useSamples, type Metric, type Round, type Samples } from './samples.js';

export const RANGES: Readonly<Record<string, readonly [label: string, ms: number]>> = {
  '15m': ['15 minutes', LIVE_RANGE_MS], '1h': ['1 hour', HOUR_MS], '6h': ['6 hours', 6 * HOUR_MS], '24h': ['24 hours', 24 * HOUR_MS], '7d': ['7 days', 168 * HOUR_MS], '30d': ['30 days', 720 * HOUR_MS],
};

interface ChartLook {
  readonly title: string;
  readonly show: (value: number) => string;
  readonly isBytes?: boolean;
}

interface ChartKind extends ChartLook {
  /** With a word for each if there are several. */
  readonly metrics: readonly (readonly [Metric, string?])[];
  readonly limit?: Metric;
  /** Which nodes have it; by default all. */
  readonly roles?: RegExp;
  readonly isOnOverview?: true;
}

export const showCount = (count: number): string => count.toLocaleString('en', { notation: 'compact', maximumFractionDigits: 1 });
const showRate = (bytes: number): string => `${showBytes(bytes)}/s`;
const DISK_CHARTS: readonly ChartKind[] = [
  { title: 'Disk I/O', metrics: [['diskReadBytesPerSecond', 'read'], ['diskWriteBytesPerSecond', 'written']], show: showRate, isBytes: true },
  { title: 'Disk operations per second', metrics: [['diskOperationsPerSecond']], show: showCount },
  { title: 'Disk busy', metrics: [['diskBusyPercent']], show: showPercent },
];
const CHARTS: readonly ChartKind[] = [
  { title: 'CPU', metrics: [['cpuPercent']], show: showPercent },
  { title: 'Memory', metrics: [['memoryUsedBytes']], limit: 'memoryTotalBytes', show: showBytes, isBytes: true },
  { title: 'Disk', metrics: [['diskUsedBytes']], limit: 'diskTotalBytes', show: showBytes, isBytes: true, isOnOverview: true },
  ...DISK_CHARTS,
  { title: 'Network', metrics: [['networkInBytesPerSecond', 'in'], ['networkOutBytesPerSecond', 'out']], show: showRate, isBytes: true },
  { title: 'Connections', metrics: [['connections']], limit: 'connectionsMax', show: showCount, isOnOverview: true },
  { title: 'Writes per second', metrics: [['writesPerSecond']], show: showCount, isOnOverview: true },
  { title: 'Replication lag', metrics: [['lagSeconds']], show: showSeconds, roles: /replica/, isOnOverview: true },
  { title: 'Replication lag in bytes', metrics: [['lagBytes']], show: showBytes, isBytes: true, roles: /replica/ },
  { title: 'Transactions to apply', metrics: [['lagTransactions']], show: showCount, roles: /member/, isOnOverview: true },
];

/** One line of a chart. */
interface Series {
  readonly label: string;
  readonly values: (number | null)[];
  /** Without it, the line is in the chart's legend only while it is pointed at. */
  readonly now?: string;
  /** Chooses the colour and the dashes. */
  readonly look: number;
}

const seriesOf = ({ metrics, limit, show, roles }: ChartKind, nodes: readonly ClusterNode[], { rounds, latest }: Samples): Series[] =>
  nodes.flatMap(({ id, name, role }, place) => (roles?.test(role) === false ? [] : metrics).map(([metric, word], index) => {
    const [value, most] = [latest[id]?.[metric], limit && latest[id]?.[limit]];
    const now = value == null ? 'unknown' : `${show(value)}${most == null ? '' : ` of ${show(most)}`}`;
    const label = word !== undefined && nodes.length > 1 ? `${name} ${word}` : (word ?? name);
    return { label, look: place * metrics.length + index, now, values: rounds.map((round) => round.nodes[id]?.[metric] ?? null) };
  }));

/** The disk I/O of all nodes, or of the one with this name. */
export const DiskCharts = (props: { cluster: Cluster; node: string | undefined; to: string | undefined; rangeMs: number; changes: Changes }): ReactNode => {
  const { cluster, node, to, rangeMs, changes } = props;
  const samples = useSamples(cluster, to, rangeMs);
  const nodes = cluster.nodes.filter(({ name }) => name === (node ?? name));
  return (
    <Loaded query={samples.query}>
      {({ ofComputer }) => (
        <Stack gap="xs">
          <SimpleGrid cols={{ base: 1, lg: 3 }} spacing="lg">
            {DISK_CHARTS.map((kind) => <Chart key={kind.title} series={seriesOf(kind, nodes, samples)} rounds={samples.rounds} {...{ kind, rangeMs, changes }} />)}
          </SimpleGrid>
          {ofComputer.length > 0 && <Text size="xs" c="dimmed">Local nodes share one host: disk I/O is the host’s.</Text>}
        </Stack>
      )}
    </Loaded>
  );
};

/** The charts of one node, or the most telling ones of all nodes. */
export const Charts = ({ cluster, node }: { cluster: Cluster; node?: ClusterNode }): ReactNode => {
  const [{ at, range = '15m', as }, change] = useUrlState();
  const rangeMs = RANGES[range]?.[1] ?? LIVE_RANGE_MS;
  const current = useSamples(cluster, at, rangeMs);
  const changes = useChanges(cluster, at, rangeMs);
  const [paused, setPaused] = useState<Samples>();
  const [refusal, { permissions }] = [useRefusal('cluster.metrics'), useSession()];
  if (!permissions.includes('cluster.metrics')) return <Section title="Metrics" description={refusal} />;
  const samples = paused ?? current;
  const { query, rounds } = samples;
  // The charts for some roles are those of lag, which peers do not measure.
  const kinds = CHARTS.filter(({ isOnOverview, roles }) => (node ?? isOnOverview) && !(roles && cluster.peers));
  const charts = kinds.map((kind) => ({ kind, series: seriesOf(kind, node ? [node] : cluster.nodes, samples) })).filter(({ series }) => series.length > 0);
  const actions = (
    <>
      <NativeSelect size="xs" aria-label="Range" value={range} data={Object.entries(RANGES).map(([value, [label]]) => ({ value, label }))} onChange={({ target }) => (setPaused(undefined), change({ range: target.value }))} />
      <Button size="xs" variant="default" onClick={() => change({ as: as === 'table' ? undefined : 'table' })}>{as === 'table' ? 'View as charts' : 'View as table'}</Button>
      {at === undefined && <Button size="xs" variant="default" onClick={() => setPaused(paused ? undefined : current)}>{paused ? 'Resume' : 'Pause'}</Button>}
    </>
  );
  return (
    <Section title="Metrics" actions={actions} description={query.data?.ofComputer.length ? 'Local nodes share one host: disk, network and total memory are the host’s.' : undefined}>
      <Loaded query={query}>
        {() => as === 'table' ? <Figures charts={charts} /> : (
          <SimpleGrid cols={{ base: 1, sm: 2, lg: node ? 2 : Math.min(4, charts.length) }} spacing="lg">
            {charts.map(({ kind, series }) => <Chart key={kind.title} kind={kind} series={series} rounds={rounds} rangeMs={rangeMs} changes={changes} />)}
          </SimpleGrid>
        )}
      </Loaded>
      {changes.problem !== undefined && <Text size="xs" c="dimmed">{changes.problem}</Text>}
    </Section>
  );
};

const figuresOf = ({ show }: ChartLook, { values }: Series): Record<'Lowest' | 'Average' | 'Highest', string> => {
  const known = values.filter((value) => value !== null);
  const shown = (value: number): string => (known.length === 0 ? 'unknown' : show(value));
  return { Lowest: shown(Math.min(...known)), Average: shown(known.reduce((sum, value) => sum + value, 0) / known.length), Highest: shown(Math.max(...known)) };
};

/** The charts as text. */
const Figures = ({ charts }: { charts: readonly { kind: ChartKind; series: readonly Series[] }[] }): ReactNode => (
  <DataTable
    label="Metrics"
    rows={charts.flatMap(({ kind, series }) => series.map((one) => ({ ...one, title: kind.title, ...figuresOf(kind, one) })))}
    keyOf={({ title, label }) => `${title} ${label}`}
    columns={{ Metric: (row) => row.title, Series: (row) => row.label, Latest: (row) => row.now, Lowest: (row) => row.Lowest, Average: (row) => row.Average, Highest: (row) => row.Highest }}
  />
);

const COLOURS = { light: ['#3b5bdb', '#c25e00', '#087f5b', '#ae3ec9', '#c92a2a', '#495057'], dark: ['#91a7ff', '#ffa94d', '#38d9a9', '#e599f7', '#ff8787', '#ced4da'] };
/** Lines differ in more than their colour. */
const DASHES = [[], [6, 3], [2, 3], [8, 3, 2, 3]];
const HEIGHT = 150;
/** Around the plot. They are fixed, so that marks can be laid over it. */
const MARGIN = { top: 6, right: 16, bottom: 26, left: 76 };
/** Distances between the marks of an axis. */
const BYTE_STEPS = Array.from({ length: 50 }, (_, power) => 2 ** power);
const STEPS = Array.from({ length: 16 }, (_, power) => [1, 2, 5].map((digit) => (digit * 10 ** power) / 1e5)).flat();

/** Counts are shown with one decimal, so finer marks would repeat. */
const stepsOf = ({ isBytes, show }: ChartLook): number[] => (isBytes ? BYTE_STEPS : STEPS.filter((step) => /[1-9]/.test(show(step)) && show(2 * step) !== show(step)));

/** A value between two gaps has no line, so it is drawn as a point. */
const lonely = ({ data }: uPlot, series: number): number[] => {
  const values = [...(data[series] ?? [])];
  return [...values.keys()].filter((at) => values[at] != null && values[at - 1] == null && values[at + 1] == null);
};

const strokeOf = (scheme: keyof typeof COLOURS, look: number) => ({ stroke: COLOURS[scheme][look % COLOURS[scheme].length], dash: DASHES[look % DASHES.length] });

/** A piece of a line, for a legend. */
export const Stroke = ({ look }: { look: number }): ReactNode => {
  const { stroke, dash } = strokeOf(useComputedColorScheme(), look);
  return <svg aria-hidden width={22} height={8}><path d="M0 4H18" strokeWidth={2} stroke={stroke} strokeDasharray={dash?.join()} /></svg>;
};

interface ChartProps {
  readonly kind: ChartLook;
  readonly series: readonly Series[];
  readonly rounds: readonly Pick<Round, 'atMs'>[];
  readonly rangeMs: number;
  /** The right edge; by default the last round. */
  readonly endMs?: number;
  readonly changes: Changes;
}

export const Chart = ({ kind, series, rounds, rangeMs, endMs = rounds.at(-1)?.atMs ?? 0, changes }: ChartProps): ReactNode => {
  const { ref, width } = useElementSize<HTMLDivElement>();
  const place = useRef<HTMLDivElement>(null);
  const scheme = useComputedColorScheme();
  const plot = useRef<uPlot>(undefined);
  const [cursor, setCursor] = useState<number | null>();
  const timesOf = useEffectEvent((): uPlot.Range.MinMax => [(endMs - rangeMs) / 1000, endMs / 1000]);
  const dataOf = useEffectEvent((): uPlot.AlignedData => [rounds.map(({ atMs }) => atMs / 1000), ...series.map(({ values }) => values)]);
  const optionsOf = useEffectEvent((): uPlot.Options => {
    const colour = (name: string): string => getComputedStyle(document.body).getPropertyValue(name);
    const axis = { stroke: colour('--mantine-color-dimmed'), grid: { stroke: colour('--line'), width: 1 }, ticks: { show: false } };
    const format = new Intl.DateTimeFormat('en-GB', rangeMs > 24 * HOUR_MS ? { day: 'numeric', month: 'short' } : { timeStyle: 'short' });
    return {
      width,
      height: HEIGHT,
      padding: [MARGIN.top, MARGIN.right, 0, 0],
      legend: { show: false },
      cursor: { sync: { key: 'metrics' }, y: false, drag: { x: false } },
      scales: { x: { range: () => timesOf() }, y: { range: (_, __, most) => [0, most * 1.1 || 1] } },
      axes: [{ ...axis, size: MARGIN.bottom, space: 80, values: (_, times) => times.map((time) => format.format(time * 1000)) }, { ...axis, size: MARGIN.left, incrs: stepsOf(kind), values: (_, values) => values.map(kind.show) }],
      series: [{}, ...series.map(({ look }) => ({ ...strokeOf(scheme, look), width: 1.5, points: { show: false, size: 4, filter: lonely } }))],
      hooks: { setCursor: [(own) => setCursor(own.cursor.idx)] },
    };
  });
  const looks = series.map(({ look }) => look).join();
  useEffect(() => {
    if (place.current === null || width === 0) return undefined;
    const own = (plot.current = new uPlot(optionsOf(), dataOf(), place.current));
    return () => {
      plot.current = undefined;
      own.destroy();
    };
  }, [width, scheme, looks, rangeMs]);
  useEffect(() => plot.current?.setData(dataOf()), [rounds]);
  const pointed = cursor == null ? undefined : rounds[cursor];
  const valueOf = ({ values, now }: Series): string | undefined => (pointed === undefined ? now : values[cursor ?? 0] == null ? 'unknown' : kind.show(values[cursor ?? 0] ?? 0));
  const summary = series.map((one) => `${one.label}: ${Object.entries(figuresOf(kind, one)).map(([name, value]) => `${name.toLowerCase()} ${value}`).join(', ')}`).join('; ');
  const area = { left: MARGIN.left, width: width - MARGIN.left - MARGIN.right, height: HEIGHT - MARGIN.top - MARGIN.bottom, endMs, rangeMs };
  return (
    <Stack ref={ref} gap={4} miw={0} role="group" aria-label={kind.title}>
      <Group justify="space-between" gap="xs">
        <Title order={3}>{kind.title}</Title>
        {pointed && <Text size="xs" c="dimmed">{showTime(pointed.atMs)}</Text>}
      </Group>
      <Box pos="relative" pt={MARK_SIZE - MARGIN.top}>
        <Box ref={place} h={HEIGHT} role="img" aria-label={summary || 'No data'} style={{ overflow: 'hidden' }} />
        {width > 0 && <ChangeMarks changes={changes} area={area} />}
      </Box>
      <Group gap="md" mih="1lh" style={{ rowGap: 0 }}>
        {series.filter((one) => valueOf(one) !== undefined).map((one) => (
          <Text key={one.label} size="xs">
            <Stroke look={one.look} />
            {one.label} <b>{valueOf(one)}</b>
          </Text>
        ))}
      </Group>
    </Stack>
  );
};
