import { Box, Button, Group, NativeSelect, SimpleGrid, Text, TextInput } from '@mantine/core';
import { useDebouncedCallback, useDocumentVisibility } from '@mantine/hooks';
import { useEffect, useEffectEvent, useRef, useState, type ReactNode } from 'react';
import { answer, api, faultOf, saveFile, type Cluster, type Schemas } from '../api/client.js';
import { useLive } from '../api/live.js';
import { useCluster } from '../clusters/cluster.js';
import { useRefusal } from '../parts/controls.js';
import { fromLocalInput, showBytes, toLocalInput } from '../parts/format.js';
import { Empty, Loaded, Section, useUrlState, type UrlState } from '../parts/page.js';
import { LEVEL_OPTIONS, LINE_COLOURS } from './levels.js';
import './logs.css';

type Log = Schemas['ClusterLog'];

const PAGE = '500';
const TYPING_MS = 300;
const RETRY_MS = 3_000;
const FILTERS = ['contains', 'node', 'level', 'since', 'until'] as const;

export const LogsTab = (): ReactNode => {
  const [cluster, refusal] = [useCluster(), useRefusal('cluster.logs')];
  return refusal === undefined ? <Logs cluster={cluster} /> : <Section title="Logs" description={refusal} />;
};

const Logs = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const [state, change] = useUrlState();
  const [isPaused, setPaused] = useState(false);
  // Counts how often the inputs were overwritten from outside.
  const [resets, setResets] = useState(0);
  const filter: UrlState = Object.fromEntries(FILTERS.map((name) => [name, state[name]]));
  const { before } = state;
  const read = (query: UrlState, signal: AbortSignal): Promise<Log> =>
    answer(api.GET('/v1/clusters/{cluster}/logs', { params: { path: { cluster: cluster.id }, query: { ...filter, ...query } }, signal }));
  const key = ['logs', cluster.id, filter, before];
  const log = useLive({ key, load: ({ signal }) => read({ before, limit: PAGE }, signal), keepPrevious: true, isVolatile: true });
  const showsNewest = before === undefined && filter['until'] === undefined && cluster.status !== 'deleted';
  const isFollowing = showsNewest && !isPaused;
  useNewLines(isFollowing && !log.isFetching ? log.data?.next : undefined, read, () => void log.refetch());

  const setFilter = (changes: UrlState): void => change({ ...changes, before: undefined });
  const overwrite = (changes: UrlState): void => {
    change({ ...Object.fromEntries(FILTERS.map((name) => [name, undefined])), ...changes, before: undefined }, { replace: false });
    setResets(resets + 1);
  };
  const isFiltered = FILTERS.some((name) => state[name] !== undefined);
  const { items = [], nodes = [], storedBytes, dropped = 0 } = log.data ?? {};
  const download = (): void => saveFile(`${cluster.name}.log`, items.map(({ at, node, text }) => `${at} ${node} ${text}\n`).join(''));
  const actions = (
    <>
      {isFiltered && <SmallButton onClick={() => overwrite({})}>Clear filters</SmallButton>}
      {items.length > 0 && <SmallButton onClick={download}>Download these lines</SmallButton>}
      {showsNewest && <SmallButton onClick={() => setPaused(!isPaused)}>{isPaused ? 'Follow' : 'Pause'}</SmallButton>}
    </>
  );
  const stored = storedBytes ? ` ${showBytes(storedBytes)} are kept.` : '';
  return (
    <Section title="Logs" description={`The servers’ logs of all nodes, also of removed ones.${stored}`} actions={actions}>
      <Filters key={resets} values={state} nodes={nodes} error={log.error} change={setFilter} />
      {dropped > 0 && <Text c={LINE_COLOURS.warning}>About {dropped.toLocaleString('en')} lines were dropped in floods. Notes in the log say where.</Text>}
      {FILTERS.every((name) => faultOf(log.error, name) === undefined) && (
        <Loaded query={log} lines={8}>
          {({ previous }) => (
            <>
              {items.length > 0 && <Lines items={items} onScrollUp={() => setPaused(true)} />}
              {items.length === 0 && previous !== undefined && <Empty title="No line matches so far">Older lines were not searched yet.</Empty>}
              {items.length === 0 && previous === undefined && <Empty title={isFiltered ? 'No line matches' : 'No lines are kept'} />}
              <Group gap="xs" justify="flex-end">
                {previous !== undefined && <SmallButton onClick={() => change({ before: previous }, { replace: false })}>Older</SmallButton>}
                {before !== undefined && <SmallButton onClick={() => change({ before: undefined }, { replace: false })}>Newest</SmallButton>}
              </Group>
            </>
          )}
        </Loaded>
      )}
    </Section>
  );
};

/** Waits until a matching line is collected after `next`. A browser has six connections for all its tabs, so a hidden one does not wait. */
const useNewLines = (next: string | undefined, read: (query: UrlState, signal: AbortSignal) => Promise<Log>, onLines: () => void): void => {
  const isVisible = useDocumentVisibility() === 'visible';
  const wait = useEffectEvent(async (from: string, signal: AbortSignal): Promise<void> => {
    try {
      for (let page = { items: [] as unknown[], next: from }; page.items.length === 0;) {
        page = await read({ after: page.next, limit: '1', follow: 'true' }, signal);
      }
    } catch {
      // Loading the lines again shows the problem, if it lasts.
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
    if (!signal.aborted) onLines();
  });
  useEffect(() => {
    if (next === undefined || !isVisible) return undefined;
    const ending = new AbortController();
    void wait(next, ending.signal);
    return () => ending.abort();
  }, [next, isVisible]);
};

interface FiltersProps {
  readonly values: UrlState;
  readonly nodes: Log['nodes'];
  readonly error: unknown;
  readonly change: (changes: UrlState) => void;
}

/** The address has times in UTC, and their inputs in the reader's time zone. */
const Filters = ({ values, nodes, error, change }: FiltersProps): ReactNode => {
  const { contains = '', node = '', level = 'info', since = '', until = '' } = values;
  const named = nodes.map(({ name, isRemoved }) => ({ value: name, label: isRemoved ? `${name} (removed)` : name }));
  const nodeOptions = [{ value: '', label: 'All nodes' }, ...named, ...(node === '' || named.some(({ value }) => value === node) ? [] : [node])];
  const time = (name: 'since' | 'until', label: string, value: string): ReactNode => (
    <Typed
      {...{ label, type: 'datetime-local', value: fromLocalInput(value) === undefined ? '' : toLocalInput(value), error: faultOf(error, name) }}
      change={(text) => change({ [name]: fromLocalInput(text) ?? text })}
    />
  );
  return (
    <SimpleGrid role="search" aria-label="Filters" cols={{ base: 1, xs: 2, md: 5 }} spacing="xs">
      <Typed label="Search" type="search" value={contains} error={faultOf(error, 'contains')} change={(text) => change({ contains: text })} />
      <NativeSelect label="Node" data={nodeOptions} value={node} onChange={({ target }) => change({ node: target.value })} />
      <NativeSelect
        {...{ label: 'Level', data: LEVEL_OPTIONS, value: level, error: faultOf(error, 'level') }}
        onChange={({ target }) => change({ level: target.value === 'info' ? undefined : target.value })}
      />
      {time('since', 'From', since)}
      {time('until', 'Before', until)}
    </SimpleGrid>
  );
};

interface TypedProps {
  readonly label: string;
  readonly type: string;
  readonly value: string;
  readonly error: string | undefined;
  readonly change: (text: string) => void;
}

const Typed = ({ value, change, ...rest }: TypedProps): ReactNode => {
  const typed = useDebouncedCallback(change, TYPING_MS);
  return <TextInput {...rest} step={1} autoComplete="off" spellCheck={false} defaultValue={value} onChange={({ target }) => typed(target.value)} />;
};

const Lines = ({ items, onScrollUp }: { items: Log['items']; onScrollUp: () => void }): ReactNode => {
  const scroller = useRef<HTMLDivElement>(null);
  const [firstId, lastId] = [items[0]?.id, items.at(-1)?.id];
  useEffect(() => void scroller.current?.scrollTo({ top: scroller.current.scrollHeight }), [firstId, lastId]);
  return (
    <Box ref={scroller} className="log-lines" role="region" aria-label="Lines" tabIndex={0} onWheel={({ deltaY }) => deltaY < 0 && onScrollUp()}>
      {items.map(({ id, at, node, level, text, dropped }) => (
        <div key={id} data-note={dropped !== undefined || undefined}>
          <time dateTime={at}>{toLocalInput(at).replace('T', ' ')}</time> <b>{node}</b> <span style={{ color: LINE_COLOURS[level] }}>{text}</span>
        </div>
      ))}
    </Box>
  );
};

const SmallButton = (props: { onClick: () => void; children: string }): ReactNode => <Button size="xs" variant="default" {...props} />;
