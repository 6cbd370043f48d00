import { Badge, Box, Button, Group, NativeSelect, Text, TextInput } from '@mantine/core';
import { useDocumentVisibility } from '@mantine/hooks';
import { IconLink } from '@tabler/icons-react';
import { Link as RouterLink } from '@tanstack/react-router';
import { useVirtualizer } from '@tanstack/react-virtual';
import { lazy, Suspense, useDeferredValue, useEffect, useEffectEvent, useMemo, useRef, useState, type ReactNode } from 'react';
import { answer, api, saveFile, type Cluster, type ClusterNode, type Schemas } from '../api/client.js';
import { showMachine } from '../clouds/cost.js';
import { engineTitle, NodeState, useClusterQuery } from '../clusters/cluster.js';
import { NodeActions } from '../clusters/nodes.tab.js';
import { LEVEL_OPTIONS, LINE_COLOURS } from '../logs/levels.js';
import { ActionButton, useRefusal } from '../parts/controls.js';
import { inWords, plural, Time } from '../parts/format.js';
import { Empty, Link, Loaded, Page, Problem, Section, useParameter, useUrlState } from '../parts/page.js';
import { Charts } from './charts.js';
import { useTerminalOffer, wanted } from './terminal-offer.js';

const Terminal = lazy(async () => ({ default: (await import('./terminal.js')).Terminal }));

interface NodePath {
  readonly cluster: string;
  readonly node: string;
}

export const NodePage = (): ReactNode => {
  const [clusterName, nodeName] = [useParameter('cluster'), useParameter('node')];
  return (
    <Loaded query={useClusterQuery(clusterName)} lines={8}>
      {(cluster) => {
        const node = cluster.nodes.find(({ id, name }) => name === nodeName || id === nodeName);
        if (node !== undefined) return <NodeViews key={node.id} cluster={cluster} node={node} />;
        return (
          <Empty title={`Cluster ${cluster.name} has no node ${nodeName}.`} action={<Link to={`/clusters/${cluster.name}/nodes`}>Go to its nodes</Link>}>
            If it was removed, <Link to={`/clusters/${cluster.name}/logs`} search={{ node: nodeName }} underline="always">its log</Link> may still be kept.
          </Empty>
        );
      }}
    </Loaded>
  );
};

const NodeViews = ({ cluster, node }: { cluster: Cluster; node: ClusterNode }): ReactNode => {
  const [{ view = 'metrics', line }] = useUrlState();
  // Counts the terminals that were opened here. One stays open while another view is shown.
  const [opened, setOpened] = useState(Number(wanted.nodeId === node.id));
  useEffect(() => void (wanted.nodeId = undefined), []);
  const { whyOff } = useTerminalOffer(cluster, node);
  const views = ['metrics', 'logs', ...(whyOff === undefined ? ['terminal'] : [])];
  const logRefusal = useRefusal('cluster.logs');
  const path = useMemo(() => ({ cluster: cluster.id, node: node.id }), [cluster.id, node.id]);
  const { evidence, since } = node.health ?? {};
  const place = [...new Set([cluster.provider, node.cloud?.region ?? cluster.region])].join(', ');
  const size = node.cloud ? showMachine(node.cloud) : node.plan;
  const open = <ActionButton permission="node.terminal" size="xs" onClick={() => setOpened(opened + 1)}>Open terminal</ActionButton>;
  return (
    <Page
      title={node.name}
      trail={[['Clusters', '/'], [cluster.name, `/clusters/${cluster.name}`], ['Nodes', `/clusters/${cluster.name}/nodes`]]}
      state={<><Badge component="span" color="gray">{inWords(node.role)}</Badge><NodeState node={node} /></>}
      description={[engineTitle({ ...cluster, version: node.version ?? cluster.version }), size, place, node.address && `${node.address}:${node.port}`].filter(Boolean).join(' · ')}
      actions={<NodeActions cluster={cluster} node={node} />}
    >
      {evidence !== undefined && <Text>{evidence} {since !== undefined && <>Since <Time at={since} exact />.</>}</Text>}
      <nav className="tabs" aria-label="Node">
        {views.map((name) => <RouterLink key={name} to="." search={name === 'metrics' ? {} : { view: name }} activeOptions={{ exact: name === 'metrics' && view !== name }}>{inWords(name)}</RouterLink>)}
      </nav>
      {view === 'metrics' && <Charts cluster={cluster} node={node} />}
      {view === 'logs' && (logRefusal === undefined ? <Log key={line} path={path} name={node.name} linked={line} /> : <Section title="Log" description={logRefusal} />)}
      {view === 'terminal' && whyOff !== undefined && <Section title="Terminal" description={whyOff} />}
      <div hidden={view !== 'terminal' || whyOff !== undefined}>
        {opened === 0 ? <Section title="Terminal" description="A shell on the node, with a database client that logs in as the superuser. Opening and closing it are audited." actions={open} /> : <Suspense><Terminal key={opened} path={path} reopen={open} /></Suspense>}
      </div>
    </Page>
  );
};

type LogLine = Schemas['LogLine'];

const LINES_MAX = 100_000;
const PAGE = '5000';
const RETRY_MS = 3_000;

interface LogState {
  readonly lines: readonly LogLine[];
  readonly next?: string;
  readonly previous?: string;
}

/** The newest lines, or those around the linked one. While `isFollowing`, each request waits for new lines. */
const useLog = (path: NodePath, linked: string | undefined, isFollowing: boolean) => {
  const [log, setLog] = useState<LogState>();
  const [error, setError] = useState<unknown>();
  const [isLoading, setLoading] = useState(false);
  const read = (query: { after?: string; before?: string; from?: string; limit: string; follow?: 'true' }, signal?: AbortSignal) => answer(api.GET('/v1/clusters/{cluster}/nodes/{node}/logs', { params: { path, query }, signal }));
  const advance = useEffectEvent(async (signal: AbortSignal): Promise<void> => {
    if (log === undefined) {
      const [older, newer] = await Promise.all([read({ before: linked, limit: '500' }, signal), linked === undefined ? undefined : read({ from: linked, limit: '500' }, signal)]);
      return setLog({ lines: [...older.items, ...(newer?.items ?? [])], previous: older.previous, next: (newer ?? older).next });
    }
    const { items, next } = await read({ after: log.next, limit: PAGE, follow: 'true' }, signal);
    setLog((before) => {
      const all = before?.lines.concat(items) ?? items;
      return { lines: all.slice(-LINES_MAX), next, previous: all.length > LINES_MAX ? all.at(-LINES_MAX)?.id : before?.previous };
    });
  });
  const [requests, setRequests] = useState(0);
  // A browser has six connections for all its tabs, so a hidden one does not wait for lines.
  const isWanted = (useDocumentVisibility() === 'visible' && isFollowing) || log === undefined;
  useEffect(() => {
    if (!isWanted) return undefined;
    const ending = new AbortController();
    const again = (failure?: unknown): void => {
      if (ending.signal.aborted) return;
      setError(failure);
      setTimeout(() => ending.signal.aborted || setRequests(requests + 1), failure === undefined ? 0 : RETRY_MS);
    };
    advance(ending.signal).then(() => again(), again);
    return () => ending.abort();
  }, [isWanted, requests]);
  const loadEarlier = async (): Promise<void> => {
    setLoading(true);
    for (let [before, count] = [log?.previous, log?.lines.length ?? 0]; before !== undefined && count < LINES_MAX; ) {
      const { items, previous } = await read({ before, limit: String(Math.min(Number(PAGE), LINES_MAX - count)) });
      setLog((known) => ({ ...known, lines: items.concat(known?.lines ?? []), previous }));
      [before, count] = [previous, count + items.length];
    }
  };
  return { log, error, isLoading, loadEarlier: () => void loadEarlier().catch(setError).finally(() => setLoading(false)) };
};

const LINE_HEIGHT = 24;

const Log = ({ path, name, linked }: { path: NodePath; name: string; linked: string | undefined }): ReactNode => {
  const [{ level = 'info', contains }, change] = useUrlState();
  const [text, setText] = useState(contains ?? '');
  const [isFollowing, setFollowing] = useState(linked === undefined);
  const { log, error, isLoading, loadEarlier } = useLog(path, linked, isFollowing);
  const wanted = useDeferredValue(text.toLowerCase());
  const lines = useMemo(() => (log?.lines ?? []).filter((line) => (level === 'info' || line.level === level || line.level === 'error') && (wanted === '' || line.text.toLowerCase().includes(wanted))), [log?.lines, level, wanted]);
  const scroller = useRef<HTMLDivElement>(null);
  const list = useVirtualizer({ count: lines.length, getScrollElement: () => scroller.current, estimateSize: () => LINE_HEIGHT, overscan: 10 });
  const target = isFollowing ? lines.length - 1 : lines.findIndex(({ id }) => id === linked);
  useEffect(() => {
    if (target >= 0) scroller.current?.scrollTo({ top: target * LINE_HEIGHT - (isFollowing ? 0 : scroller.current.clientHeight / 2) });
  }, [target, isFollowing]);
  const actions = (
    <>
      <Button size="xs" variant="default" disabled={log?.previous === undefined || log.lines.length >= LINES_MAX || isLoading} onClick={loadEarlier}>Load earlier lines</Button>
      <Button size="xs" variant="default" onClick={() => saveFile(`${name}.log`, lines.map((line) => `${line.text}\n`).join(''))}>Download</Button>
      <Button size="xs" variant="default" onClick={() => setFollowing(!isFollowing)}>{isFollowing ? 'Pause' : 'Follow'}</Button>
    </>
  );
  return (
    <Section title="Log" actions={actions} description={log === undefined ? 'Loading …' : `${lines.length.toLocaleString('en')} of ${plural(log.lines.length, 'line')} loaded${log.previous === undefined ? '' : '; there may be earlier ones'}.`}>
      <Group gap="xs">
        <TextInput type="search" flex="1 1 12rem" aria-label="Search the loaded lines" placeholder="Search the loaded lines" value={text} onChange={({ target: { value } }) => (setText(value), change({ contains: value }))} />
        <NativeSelect aria-label="Level" value={level} data={LEVEL_OPTIONS} onChange={({ target: { value } }) => change({ level: value })} />
      </Group>
      <Problem error={error} />
      <Box ref={scroller} role="region" aria-label="Lines" aria-busy={log === undefined && error === undefined} tabIndex={0} h="60vh" ff="monospace" fz="xs" bg="var(--page)" style={{ overflow: 'auto' }} onWheel={({ deltaY }) => deltaY < 0 && setFollowing(false)}>
        <div style={{ height: list.getTotalSize(), paddingTop: list.getVirtualItems()[0]?.start, width: 'max-content', minWidth: '100%' }}>
          {list.getVirtualItems().flatMap(({ index }) => lines[index] ?? []).map((line) => (
            <div key={line.id} aria-current={line.id === linked || undefined} style={{ display: 'flex', height: LINE_HEIGHT, alignItems: 'center', whiteSpace: 'pre', color: LINE_COLOURS[line.level], boxShadow: line.id === linked ? 'inset 0 0 0 2px var(--accent)' : undefined }}>
              <RouterLink to="." search={{ view: 'logs', line: line.id }} aria-label="Link to this line" style={{ display: 'flex', padding: 5, color: 'var(--mantine-color-dimmed)' }}><IconLink size={14} aria-hidden /></RouterLink>
              {line.text}
            </div>
          ))}
        </div>
      </Box>
    </Section>
  );
};
