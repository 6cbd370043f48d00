import { ActionIcon, Box, Menu, Text } from '@mantine/core';
import { IconFlagFilled } from '@tabler/icons-react';
import { Link as RouterLink } from '@tanstack/react-router';
import type { ReactNode } from 'react';
import { answer, api, type Cluster, type Schemas } from '../api/client.js';
import { useLive } from '../api/live.js';
import { titleOfKind } from '../operations/declarations.js';
import { useSession } from '../parts/controls.js';
import { plural, showTime } from '../parts/format.js';

type Change = Schemas['ClusterChanges']['items'][number];

/** What Holdfast did to a cluster in the range of its charts. */
export interface Changes {
  readonly clusterId: string;
  /** Oldest first. */
  readonly items: readonly Change[];
  /** A sentence if marks are missing. */
  readonly problem: string | undefined;
}

/** @param to by default now, and kept current */
export const useChanges = (cluster: Cluster, to: string | undefined, rangeMs: number): Changes => {
  const { data, error } = useLive({
    key: ['changes', cluster.id, rangeMs, to],
    load: ({ minPosition, signal }) => {
      const from = new Date((to === undefined ? Date.now() : Date.parse(to)) - rangeMs).toISOString();
      return answer(api.GET('/v1/clusters/{cluster}/changes', { params: { path: { cluster: cluster.id }, query: { from, to, minPosition } }, signal }));
    },
    follows: ({ stream }) => to === undefined && stream === `cluster-${cluster.id}`,
    enabled: useSession().permissions.includes('operation.read'),
  });
  const partial = data?.hasMore === true ? `Only the newest ${data.items.length} events are marked.` : undefined;
  return { clusterId: cluster.id, items: data?.items.toReversed() ?? [], problem: error === null ? partial : `Events cannot be marked: ${error.message}` };
};

/** The height of the row of flags, and the least distance between two, so that each can be tapped. */
export const MARK_SIZE = 24;

interface Placed {
  readonly change: Change;
  /** Pixels from the plot's left edge: where it began, and where it ended. */
  readonly x: number;
  readonly endX: number;
}

/** Where a chart draws its lines, in pixels and in time. */
export interface PlotArea {
  readonly left: number;
  readonly width: number;
  readonly height: number;
  readonly endMs: number;
  readonly rangeMs: number;
}

/** Draws each change over a chart, with a flag above it that opens links. The parent must be positioned. */
export const ChangeMarks = ({ changes, area }: { changes: Changes; area: PlotArea }): ReactNode => {
  const { left, width, height, endMs, rangeMs } = area;
  const xOf = (atMs: number): number => Math.round(Math.min(1, Math.max(0, 1 - (endMs - atMs) / rangeMs)) * width);
  const placed = changes.items.flatMap((change): Placed[] => {
    const ended = change.operation === undefined ? change.at : change.operation.endedAt;
    const endedMs = ended === undefined ? Infinity : Date.parse(ended);
    return endedMs < endMs - rangeMs ? [] : [{ change, x: xOf(Date.parse(change.at)), endX: xOf(endedMs) }];
  });
  const groups: [Placed, ...Placed[]][] = [];
  for (const mark of placed) {
    const last = groups.at(-1);
    if (last !== undefined && mark.x - last[0].x < MARK_SIZE) last.push(mark);
    else groups.push([mark]);
  }
  return (
    <Box pos="absolute" top={0} left={left}>
      {placed.map(({ x, endX }, at) => (
        <Box key={at} pos="absolute" top={MARK_SIZE} left={x} w={endX - x + 1} h={height} style={BAND} />
      ))}
      {groups.map((group) => (
        <Flag key={`${group[0].change.at} ${group[0].change.operation?.id}`} clusterId={changes.clusterId} group={group} />
      ))}
    </Box>
  );
};

const BAND = { borderLeft: '1px dashed var(--mantine-color-dimmed)', background: 'rgb(128 128 128 / 12%)', pointerEvents: 'none' } as const;

const titleOf = ({ operation }: Change): string => {
  if (operation === undefined) return 'Change of settings';
  return `${titleOfKind(operation.kind)}${operation.state === 'succeeded' ? '' : ` (${operation.state})`}`;
};

const Flag = ({ clusterId, group }: { clusterId: string; group: readonly [Placed, ...Placed[]] }): ReactNode => (
  <Menu position="bottom" width={320}>
    <Menu.Target>
      <ActionIcon
        variant="subtle"
        color="gray"
        size={MARK_SIZE}
        pos="absolute"
        left={group[0].x - MARK_SIZE / 2}
        aria-label={`${plural(group.length, 'event')} from ${showTime(group[0].change.at)}`}
      >
        <IconFlagFilled aria-hidden size={14} />
      </ActionIcon>
    </Menu.Target>
    <Menu.Dropdown mah={360} style={{ overflowY: 'auto' }}>
      {group.map(({ change }, at) => {
        const link = change.operation ? { to: `/operations/${change.operation.id}` } : { to: `/clusters/${clusterId}/settings`, search: { at: change.at } };
        return (
          <Menu.Item key={at} renderRoot={(root) => <RouterLink {...link} {...root} />}>
            <Text fw={600}>{titleOf(change)}</Text>
            <Text size="xs">{change.details.join(' ')}</Text>
            <Text size="xs">
              {showTime(change.at)} by {change.actor}
            </Text>
          </Menu.Item>
        );
      })}
    </Menu.Dropdown>
  </Menu>
);
