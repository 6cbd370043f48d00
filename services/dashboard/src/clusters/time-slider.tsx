import { ActionIcon, Button, Group, Paper, Slider, Stack, Text, TextInput } from '@mantine/core';
import { IconChevronLeft, IconChevronRight } from '@tabler/icons-react';
import type { ReactNode } from 'react';
import { answer, api, type Cluster } from '../api/client.js';
import { useLive } from '../api/live.js';
import { titleOfKind } from '../operations/declarations.js';
import { useSession } from '../parts/controls.js';
import { fromLocalInput, inWords, showTime, toLocalInput } from '../parts/format.js';
import { Problem, useUrlState } from '../parts/page.js';

/** The facts that change what the tabs show. */
const TYPES = [
  ...['ClusterRequested', 'ClusterDeployed', 'ClusterStopped', 'ClusterStarted', 'ClusterDeleted', 'SettingsChanged', 'ParametersChanged', 'AllowlistChanged', 'MaintenanceBegan', 'MaintenanceEnded'],
  ...['PrimaryStarted', 'ReplicaJoined', 'MemberJoined', 'ShardNodeJoined', 'NodeRemoved', 'NodeFenced', 'NodeUnfenced', 'NodePromoted', 'NodeRejoined', 'NodeDrained', 'NodeUndrained', 'NodesSwapped'],
  ...['EndpointRouted', 'EndpointMoved', 'EndpointReleased', 'PoolOpened', 'PoolClosed', 'ExtensionsChanged'],
  ...['StandbyLinked', 'StandbyUnlinked', 'StandbyReplayChanged', 'StandbyPromoted', 'SiteGivenUp'],
];
/** Earlier times are reached through the time field. */
const FACTS_MAX = 500;
const MARKS_MAX = 60;
/** Facts of one append have times this close, and are one stop. */
const TOGETHER_MS = 5;

interface Change {
  readonly at: string;
  readonly what: string;
  readonly actor: string;
  readonly nodeId?: unknown;
}

/** Oldest first. Those who may not read the facts get the ends of the operations. */
const useChanges = ({ id: cluster }: Cluster) => {
  const readsFacts = useSession().permissions.includes('audit.read');
  return useLive({
    key: ['changes', cluster, readsFacts],
    load: async ({ minPosition }): Promise<Change[]> => {
      const query = { cluster, limit: String(FACTS_MAX), minPosition };
      if (readsFacts) {
        const { items } = await answer(api.GET('/v1/audit', { params: { query: { ...query, type: TYPES.join(',') } } }));
        return items.map(({ at, type, meta, data }) => ({ at, what: inWords(type), actor: meta.actor, nodeId: data['nodeId'] })).reverse();
      }
      const { items } = await answer(api.GET('/v1/operations', { params: { query } }));
      return items.flatMap(({ endedAt, kind, state, actor }) => (endedAt === undefined ? [] : [{ at: endedAt, what: `${titleOfKind(kind)} ${state}`, actor }])).reverse();
    },
    follows: ({ stream }) => stream === `cluster-${cluster}`,
  });
};

/** Moves `?at=` from change to change. Its right end is the present. */
export const TimeSlider = ({ cluster, isFollowed }: { cluster: Cluster; isFollowed: boolean }): ReactNode => {
  const [{ at: given }, change] = useUrlState();
  const at = fromLocalInput(given ?? '');
  const { data: changes = [], error } = useChanges(cluster);
  const stops = changes.map((each) => each.at).sort().filter((time, place, all) => !(Date.parse(all[place + 1] ?? '') - Date.parse(time) <= TOGETHER_MS));
  const index = at === undefined ? stops.length : Math.max(0, stops.findLastIndex((stop) => stop <= at));
  const go = (to: number): void => change({ at: stops[Math.max(0, to)] });
  const describe = ({ what, nodeId }: Change): string => [what, cluster.nodes.find(({ id }) => id === nodeId)?.name].filter(Boolean).join(': ');
  const happened = at === undefined ? [] : changes.filter((each) => each.at > (stops[index - 1] ?? '') && each.at <= at);
  return (
    <Paper component="section" aria-label="History" withBorder p="md" style={at === undefined ? {} : { borderColor: 'var(--accent)' }}>
      <Stack gap="xs">
        <Group justify="space-between" gap="xs">
          <div role="status" style={{ flex: '1 1 16rem' }}>
            <Text fw={600}>{at === undefined ? 'Now' : `As it was at ${showTime(at)}. Actions are disabled.`}</Text>
            <Text c="dimmed" lineClamp={2}>
              {at === undefined && 'Move the slider to see the cluster as it was after each change.'}
              {at !== undefined && !isFollowed && 'This tab always shows the present. '}
              {happened.length > 0 && `${happened.map(describe).join(', ')}, by ${happened[0]?.actor}`}
            </Text>
          </div>
          <TextInput type="datetime-local" step={1} aria-label="Time" value={at === undefined ? '' : toLocalInput(at)} onChange={(event) => change({ at: fromLocalInput(event.target.value) ?? at })} />
          {given !== undefined && <Button onClick={() => change({ at: undefined })}>Back to now</Button>}
        </Group>
        <Group wrap="nowrap" gap="sm">
          <ActionIcon variant="default" aria-label="Previous change" onClick={() => go(index - 1)}><IconChevronLeft size={16} /></ActionIcon>
          <Slider flex={1} thumbLabel="Change" thumbValueText={at === undefined ? 'Now' : showTime(at)} thumbSize={24} label={null} min={0} max={Math.max(1, stops.length)} value={index} onChange={go} marks={stops.length > MARKS_MAX ? [] : stops.map((_, value) => ({ value }))} />
          <ActionIcon variant="default" aria-label="Next change" onClick={() => go(index + 1)}><IconChevronRight size={16} /></ActionIcon>
        </Group>
        <Problem error={error} />
      </Stack>
    </Paper>
  );
};
