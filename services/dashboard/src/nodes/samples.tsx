import { Text } from '@mantine/core';
import type { UseQueryResult } from '@tanstack/react-query';
import { useMemo, useState, type ReactNode } from 'react';
import { answer, api, type Cluster, type ClusterNode, type Schemas } from '../api/client.js';
import { useLive, useServerEvents } from '../api/live.js';
import { describeEngine } from '../clusters/engines.js';
import { useSession } from '../parts/controls.js';
import { plural, showBytes, showDuration, Sparkline, useNow } from '../parts/format.js';

export type Metric = Schemas['NodeMetrics']['ofComputer'][number];
/** What is unknown is absent. */
export type Values = Partial<Record<Metric, number | null>>;

/** The values of all nodes at one time, by node id. */
export interface Round {
  readonly atMs: number;
  readonly nodes: Readonly<Record<string, Values>>;
}

/** Only this range is drawn from live samples. Longer ones are loaded again when samples show that a step has passed. */
export const LIVE_RANGE_MS = 15 * 60_000;
/** Without a sample for so long, the values are unknown. */
const SILENCE_MS_MAX = 10_000;
/** The newest steps of the history may not be stored yet. */
const UNSTORED_MS = 25_000;
const RELOAD_MS_MIN = 60_000;

export interface Samples {
  readonly query: UseQueryResult<Schemas['NodeMetrics']>;
  /** Oldest first. */
  readonly rounds: readonly Round[];
  /** The values now, or at the instant that was asked for. */
  readonly latest: Round['nodes'];
}

/** The metrics of a cluster's nodes, up to now and kept current, or up to an instant. */
export const useSamples = (cluster: Cluster, at: string | undefined, rangeMs = LIVE_RANGE_MS): Samples => {
  const enabled = useSession().permissions.includes('cluster.metrics');
  const query = useLive({
    key: ['metrics', cluster.id, rangeMs, at],
    load: () => answer(api.GET('/v1/clusters/{cluster}/metrics', { params: { path: { cluster: cluster.id }, query: { from: new Date((at === undefined ? Date.now() : Date.parse(at)) - rangeMs).toISOString(), to: at } } })),
    // No fact changes the history, but this loads it again after a lost connection.
    follows: () => false,
    enabled,
  });
  const [live, setLive] = useState({ clusterId: cluster.id, since: Date.now(), heardAt: 0, rounds: [] as readonly Round[] });
  const isLive = enabled && at === undefined;
  useServerEvents<{ clusterId: string; nodeId: string; at: string; values: Values }>('sample', ({ clusterId, nodeId, at: time, values }) => {
    if (!isLive || clusterId !== cluster.id) return;
    setLive((before) => ({ clusterId, since: before.since, heardAt: Date.now(), rounds: withSample(before.clusterId === clusterId ? before.rounds : [], Date.parse(time), nodeId, values) }));
    // A cached history may end long before this component was shown.
    const isOld = query.dataUpdatedAt < live.since - SILENCE_MS_MAX || (rangeMs > LIVE_RANGE_MS && Date.now() - query.dataUpdatedAt > Math.max(RELOAD_MS_MIN, (query.data?.stepSeconds ?? 0) * 1000));
    if (isOld && query.isSuccess && !query.isFetching) void query.refetch();
  }, isLive ? ['samples', cluster.id] : undefined);
  const stored = useMemo(() => roundsOf(query.data), [query.data]);
  const own = isLive && live.clusterId === cluster.id ? live.rounds : NONE;
  const rounds = useMemo(() => (rangeMs > LIVE_RANGE_MS ? stored : joined(stored, own)), [stored, own, rangeMs]);
  const now = useNow();
  if (at !== undefined) return { query, rounds, latest: stored.slice(-2).findLast(hasValues)?.nodes ?? {} };
  if (own.length > 0) return { query, rounds, latest: now - live.heardAt < SILENCE_MS_MAX ? (own.at(-1)?.nodes ?? {}) : {} };
  return { query, rounds, latest: now - query.dataUpdatedAt < SILENCE_MS_MAX ? Object.fromEntries(query.data?.nodes.map(({ id, latest }) => [id, latest]) ?? []) : {} };
};

const NONE: readonly Round[] = [];
const hasValues = ({ nodes }: Round): boolean => Object.values(nodes).some((values) => Object.values(values).some((value) => value !== null));

const roundsOf = (history: Schemas['NodeMetrics'] | undefined): readonly Round[] =>
  history?.times.map((time, step) => ({
    atMs: Date.parse(time),
    nodes: Object.fromEntries(history.nodes.map(({ id, series }) => [id, Object.fromEntries(Object.entries(series).map(([metric, values]) => [metric, values[step]]))])),
  })) ?? NONE;

/** The samples of a cluster's nodes have the same time. A silence becomes an empty round, so that no line is drawn across it. */
const withSample = (rounds: readonly Round[], atMs: number, nodeId: string, values: Values): readonly Round[] => {
  const last = rounds.at(-1);
  if (last?.atMs === atMs) return [...rounds.slice(0, -1), { atMs, nodes: { ...last.nodes, [nodeId]: values } }];
  const gap = last !== undefined && atMs - last.atMs > SILENCE_MS_MAX ? [{ atMs: last.atMs + 1, nodes: {} }] : [];
  return [...rounds.filter((round) => round.atMs > atMs - LIVE_RANGE_MS && round.atMs < atMs), ...gap, { atMs, nodes: { [nodeId]: values } }];
};

const joined = (stored: readonly Round[], live: readonly Round[]): readonly Round[] => {
  const [first, last] = [live[0]?.atMs ?? Infinity, live.at(-1)?.atMs ?? 0];
  return [...stored.filter((round) => round.atMs > last - LIVE_RANGE_MS && round.atMs < first && (first - round.atMs > UNSTORED_MS || hasValues(round))), ...live];
};

export const showPercent = (percent: number): string => `${Number(percent.toFixed(percent < 10 ? 1 : 0))} %`;
export const showSeconds = (seconds: number): string => showDuration(seconds * 1000);

/** `0.3 s · 12 KiB`, or undefined if the lag is unknown. */
const showLag = ({ lagSeconds, lagBytes, lagTransactions }: Values = {}): string | undefined =>
  [lagSeconds != null && showSeconds(lagSeconds), lagBytes != null && showBytes(lagBytes), lagTransactions != null && plural(lagTransactions, 'transaction')].filter(Boolean).join(' · ') || undefined;

/** The lag of each node, and of the replica that is the least behind. MySQL and MariaDB do not tell how much a replica has not received. */
export const useLag = (cluster: Cluster, at: string | undefined): Samples & { of: (node: ClusterNode) => string | undefined; least: string | undefined } => {
  const samples = useSamples(cluster, at);
  const [least] = Object.values(samples.latest).filter(({ lagBytes }) => lagBytes != null).sort((one, other) => (one.lagBytes ?? 0) - (other.lagBytes ?? 0));
  return {
    ...samples,
    of: ({ id }) => showLag(samples.latest[id]),
    least: describeEngine(cluster.engine)?.countsLogBytes === true ? showLag(least) : undefined,
  };
};

/** A cell of the table of nodes. */
export const Lag = ({ samples: { latest, rounds }, node }: { samples: Samples; node: ClusterNode }): ReactNode => (
  <>
    {showLag(latest[node.id]) ?? 'Unknown'}
    {node.role === 'member' ? <MetricLine rounds={rounds} node={node} metric="lagTransactions" name="Transactions to apply" show={String} /> : <MetricLine rounds={rounds} node={node} metric="lagSeconds" name="Lag" show={showSeconds} />}
  </>
);

export const Load = ({ samples: { latest, rounds }, node }: { samples: Samples; node: ClusterNode }): ReactNode => {
  const { cpuPercent, memoryUsedBytes, diskUsedBytes, diskTotalBytes } = latest[node.id] ?? {};
  return (
    <>
      CPU {cpuPercent == null ? 'unknown' : showPercent(cpuPercent)}
      <MetricLine rounds={rounds} node={node} metric="cpuPercent" name="CPU" show={showPercent} />
      <Text size="xs" c="dimmed">Memory {memoryUsedBytes == null ? 'unknown' : showBytes(memoryUsedBytes)}, disk {diskUsedBytes == null || !diskTotalBytes ? 'unknown' : showPercent((100 * diskUsedBytes) / diskTotalBytes)}</Text>
    </>
  );
};

const MetricLine = ({ rounds, node, metric, ...named }: { rounds: readonly Round[]; node: ClusterNode; metric: Metric; name: string; show: (value: number) => string }): ReactNode => {
  const end = rounds.at(-1)?.atMs ?? 0;
  return <Sparkline {...named} points={rounds.map(({ atMs, nodes }) => [1 - (end - atMs) / LIVE_RANGE_MS, nodes[node.id]?.[metric] ?? undefined])} />;
};
