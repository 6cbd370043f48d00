import './fleet.css';
import { Group, Menu, NativeSelect, Paper, Text, TextInput, UnstyledButton, VisuallyHidden } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { IconLock, IconPlus, IconSearch } from '@tabler/icons-react';
import { useNavigate } from '@tanstack/react-router';
import { useWindowVirtualizer } from '@tanstack/react-virtual';
import { memo, useMemo, useState, type KeyboardEvent, type ReactNode } from 'react';
import { isApiAway } from '../api/client.js';
import { monthly } from '../clouds/cost.js';
import { isCloud } from '../clouds/providers.js';
import { ClusterState, engineTitle, stateOf } from '../clusters/cluster.js';
import { EngineIcon } from '../clusters/engine-icon.js';
import { Loss, siteRoleOf, type Standby } from '../clusters/standby.js';
import { isReplica, offersOf } from '../clusters/wishes.js';
import { titleOfKind } from '../operations/declarations.js';
import { OperationItem } from '../operations/operation-controls.js';
import { useOperations } from '../operations/operation.js';
import { ActionButton, MoreMenu, useSession } from '../parts/controls.js';
import { inWords, LOOKS, plural, showDuration, showTime, showUsd, Sparkline, Time, useNow, type Look } from '../parts/format.js';
import { showLabels } from '../parts/grammar.js';
import { Empty, Link, Loaded, Page, Problem, useUrlState } from '../parts/page.js';
import { FleetCosts } from './fleet-costs.js';
import { IDS_MAX, matches, pathOf, useFigures, useFleet, type ClusterRow, type Figures, type Fleet } from './fleet.js';
import { modeOf } from '../clusters/modes.js';

export const FleetPage = (): ReactNode => {
  const navigate = useNavigate();
  const deploy = (label: string): ReactNode => <ActionButton permission="cluster.create" leftSection={<IconPlus size={16} />} onClick={() => void navigate({ to: '/deploy' })}>{label}</ActionButton>;
  return (
    <Page title="Clusters" actions={deploy('Deploy cluster')}>
      <FleetCosts />
      <Loaded query={useFleet()} lines={8}>
        {(fleet) =>
          fleet.rows.length > 0 ? <Clusters fleet={fleet} /> : (
            <Paper withBorder p="md">
              <Empty title="Start by creating a cluster." action={deploy('Deploy your first cluster')}>
                Choose an engine, read the plan, and connect. Then promote a replica to try a switchover.
              </Empty>
            </Paper>
          )
        }
      </Loaded>
    </Page>
  );
};

type StuckIds = ReadonlySet<string | undefined>;

/** The summary: each count is also a filter. */
const GROUPS: Readonly<Record<string, { readonly look: Look; readonly has: (row: ClusterRow, stuck: StuckIds) => boolean }>> = {
  running: { look: 'good', has: ({ status, health }) => stateOf(status, health) === 'running' },
  degraded: { look: 'warning', has: ({ health }) => health === 'degraded' },
  unknown: { look: 'unknown', has: ({ status, health }) => stateOf(status, health) === 'unknown' },
  changing: { look: 'waiting', has: ({ operationId }) => operationId !== undefined },
  stuck: { look: 'stuck', has: ({ id }, stuck) => stuck.has(id) },
  stopped: { look: 'stopped', has: ({ status }) => status === 'stopped' },
  deleted: { look: 'deleted', has: ({ status }) => status === 'deleted' },
};

const Clusters = ({ fleet: { rows, isWhole } }: { fleet: Fleet }): ReactNode => {
  const [{ state = '', engine = '', q = '' }, change] = useUrlState();
  const stuckOperations = useOperations({ state: 'stuck', limit: 500 }, { enabled: useSession().permissions.includes('operation.read') }).data;
  const stuck: StuckIds = useMemo(() => new Set(stuckOperations?.items.flatMap(({ id, cluster }) => [id, cluster.id])), [stuckOperations]);
  const counts = useMemo(() => Object.entries(GROUPS).map(([name, { look, has }]) => ({ name, look, count: rows.filter((row) => has(row, stuck)).length })), [rows, stuck]);
  const engines = useMemo(() => [...new Set(rows.map((row) => row.engine))].sort().map((value) => ({ value, label: engineTitle({ engine: value, version: '' }).trim() })), [rows]);
  const shown = useMemo(() => {
    const text = q.trim().toLowerCase();
    return rows.filter((row) => (GROUPS[state]?.has(row, stuck) ?? row.status !== 'deleted') && (engine === '' || row.engine === engine) && matches(row, text));
  }, [rows, stuck, state, engine, q]);
  return (
    <>
      <Group gap="xs" className="fleet-counts" role="group" aria-label="Filter by state">
        {counts.map((each) => <Count key={each.name} {...each} isChosen={state === each.name} choose={() => change({ state: state === each.name ? undefined : each.name })} />)}
      </Group>
      <Paper withBorder style={{ overflow: 'clip' }}>
        <Group p="sm" px="md" gap="xs">
          <TextInput type="search" aria-label="Search clusters" placeholder="Name, label, node or address" leftSection={<IconSearch size={16} />} flex="0 1 20rem" defaultValue={q} onChange={(event) => change({ q: event.target.value })} />
          <NativeSelect aria-label="Engine" data={[{ value: '', label: 'All engines' }, ...engines]} value={engine} onChange={(event) => change({ engine: event.target.value })} />
          <Text c="dimmed" ml="auto" role="status">{plural(shown.length, 'cluster')}{!isWhole && ' so far …'}</Text>
        </Group>
        {shown.length === 0 ? <Empty title="No cluster matches." /> : <Rows rows={shown} stuck={stuck} />}
      </Paper>
    </>
  );
};

const Count = ({ name, look, count, isChosen, choose }: { name: string; look: Look; count: number; isChosen: boolean; choose: () => void }): ReactNode => {
  const [color, Icon] = LOOKS[look];
  return (
    <UnstyledButton className="fleet-count" data-empty={count === 0} aria-pressed={isChosen} onClick={choose}>
      <Text component="span" display="block" fz={22} fw={650} lh={1.3} c={count === 0 ? 'dimmed' : undefined}>{count.toLocaleString('en')}</Text>{' '}
      <Group component="span" gap={6} wrap="nowrap" fz="sm" c={count === 0 ? 'dimmed' : `var(--mantine-color-${color}-text)`}><Icon size={15} aria-hidden />{inWords(name)}</Group>
    </UnstyledButton>
  );
};

const ROW_HEIGHT = 60;
const SCROLLING_MS = 150;

/** Only the rows in view are in the document. */
const Rows = ({ rows, stuck }: { rows: readonly ClusterRow[]; stuck: StuckIds }): ReactNode => {
  const [body, setBody] = useState<HTMLElement | null>(null);
  const scrollMargin = body === null ? 0 : body.getBoundingClientRect().top + scrollY;
  const virtual = useWindowVirtualizer({ count: rows.length, estimateSize: () => ROW_HEIGHT, overscan: 6, scrollMargin: Math.round(scrollMargin) });
  const inView = virtual.getVirtualItems().flatMap(({ index }) => (rows[index] === undefined ? [] : [{ index, row: rows[index] }]));
  const [ids] = useDebouncedValue(inView.slice(0, IDS_MAX).map(({ row }) => row.id).join(), SCROLLING_MS);
  const figures = useFigures(ids.split(',').filter(Boolean));
  const moveFocus = (event: KeyboardEvent): void => {
    const row = (event.target as HTMLElement).closest('a')?.closest('[role=row]');
    const next = event.key === 'ArrowDown' ? row?.nextElementSibling : event.key === 'ArrowUp' ? row?.previousElementSibling : undefined;
    if (next == null) return;
    event.preventDefault();
    next.querySelector('a')?.focus();
  };
  return (
    <>
      {!isApiAway(figures.error) && <Problem error={figures.error} retry={() => void figures.refetch()} />}
      <div role="table" aria-label="Clusters" aria-rowcount={rows.length + 1}>
        <div role="row" className="fleet-row" aria-rowindex={1}>
          {['Name', 'State', 'Engine', 'Nodes', 'Lag', 'Last backup', 'Monthly cost'].map((name) => <div key={name} role="columnheader">{name}</div>)}
          <div role="columnheader"><VisuallyHidden>Actions</VisuallyHidden></div>
        </div>
        <div role="rowgroup" ref={setBody} style={{ position: 'relative', height: rows.length * ROW_HEIGHT }} onKeyDown={moveFocus}>
          {inView.map(({ index, row }) => (
            <Row key={row.id} row={row} index={index} isStuck={stuck.has(row.operationId)} figures={figures.data?.find(({ id }) => id === row.id)} loadedAt={figures.dataUpdatedAt} />
          ))}
        </div>
      </div>
    </>
  );
};

const Row = memo(({ row, index, isStuck, figures, loadedAt }: { row: ClusterRow; index: number; isStuck: boolean; figures: Figures | undefined; loadedAt: number }): ReactNode => (
  <div role="row" className="fleet-row" aria-rowindex={index + 2} data-index={index} style={{ top: index * ROW_HEIGHT, height: ROW_HEIGHT }}>
    <div role="cell">
      <Group gap={6} wrap="nowrap">
        <Link to={pathOf(row)} fw={600} lh="24px" truncate>{row.name}</Link>
        {row.terminationProtection && <IconLock size={14} role="img" aria-label="Protected from deletion" />}
      </Group>
      <Text size="xs" c="dimmed" truncate title={row.labels && showLabels(row.labels)}>
        {[showLabels(row.labels), [...new Set([row.provider, row.region])].join(', ')].filter(Boolean).join(' · ')}
      </Text>
    </div>
    <div role="cell">
      <ClusterState status={row.status} health={row.health} isStuck={isStuck} />
      <Text size="xs" c="dimmed" truncate title={row.evidence}>
        {row.operationId === undefined ? row.evidence && `${row.since === undefined ? '' : `Since ${showTime(row.since)}: `}${row.evidence}` : (
          <Link to={`/operations/${row.operationId}`} c={isStuck ? 'var(--bad)' : undefined} underline="always">{titleOfKind(row.operationKind ?? 'operation')}{isStuck && ' is stuck'}</Link>
        )}
      </Text>
    </div>
    <div role="cell">
      <Text truncate><EngineIcon engine={row.engine} size={18} /> {engineTitle(row)}</Text>
      <Text size="xs" c="dimmed" truncate title={siteRoleOf(row)}>
        {siteRoleOf(row) ?? `${modeOf(row).title}${row.replication === 'sync' ? ', sync' : ''}`}
      </Text>
    </div>
    <div role="cell">
      <Dots nodes={row.nodes} standby={row.standby} />
      <Text size="xs" c="dimmed" truncate>{isCloud(row.provider) ? plural(row.nodeCount, 'node') : `${row.nodeCount} × ${row.plan}`}</Text>
    </div>
    <div role="cell">
      {row.standby ? <AtRisk standby={row.standby} /> : figures && (figures.lag === undefined ? NONE : <Lag lag={figures.lag} loadedAt={loadedAt} />)}
    </div>
    <div role="cell">{figures && (figures.backups === undefined || row.standby ? NONE : <LastBackup backups={figures.backups} />)}</div>
    <div role="cell">{figures && <Text truncate>{monthlyCostOf(figures)}</Text>}</div>
    <div role="cell">{row.status !== 'deleted' && <MoreMenu label={`Actions of ${row.name}`}><RowActions row={row} /></MoreMenu>}</div>
  </div>
));

const NONE = <Text c="dimmed">–</Text>;

const AtRisk = ({ standby }: { standby: Standby }): ReactNode => (
  <div title={standby.loss?.detail}>
    <Text truncate><Loss standby={standby} isShort /></Text>
    <Text size="xs" c="dimmed" truncate>
      at risk{standby.stopAt === undefined ? standby.delayMs && ', delayed' : ', stopped'}
    </Text>
  </div>
);

const monthlyCostOf = ({ cost, perMonthMicroUsd }: Figures): string => {
  if (cost === undefined) return showUsd(perMonthMicroUsd);
  return cost.items.length === 0 ? '–' : monthly(cost.total, cost.currency);
};

/** New samples come every ten seconds. Without them, the lag that was loaded says nothing about the present. */
const LAG_AGE_MS_MAX = 30_000;

const Lag = ({ lag: { unit, now, series }, loadedAt }: { lag: NonNullable<Figures['lag']>; loadedAt: number }): ReactNode => {
  const show = (value: number): string => (unit === 'seconds' ? showDuration(value * 1000) : plural(value, 'transaction'));
  // The figures of the former rows, which are shown while those of the new ones load, have no time.
  const isOld = useNow() - loadedAt > LAG_AGE_MS_MAX && loadedAt > 0;
  return (
    <>
      <Text truncate>{now === null || isOld ? 'Unknown' : show(now)}</Text>
      <Sparkline name="Lag" show={show} points={series.map((value, step) => [step / (series.length - 1), value ?? undefined])} />
    </>
  );
};

const PROOFS = { proven: 'Verified', failed: 'Verification failed', damaged: 'Damaged' } as const;

const LastBackup = ({ backups: { newestAt, newestProof, failingSince } }: { backups: NonNullable<Figures['backups']> }): ReactNode => (
  <>
    <Text truncate>{newestAt === undefined ? 'None' : <Time at={newestAt} />}</Text>
    <Text size="xs" truncate c={failingSince !== undefined || (newestProof ?? 'proven') !== 'proven' ? 'var(--bad)' : 'dimmed'}>
      {failingSince !== undefined ? <>Failing, began <Time at={failingSince} /></> : newestAt && (newestProof === undefined ? 'Not verified' : PROOFS[newestProof])}
    </Text>
  </>
);

const RowActions = ({ row }: { row: ClusterRow }): ReactNode => {
  const { addNode, backUp, stopOrStart, delete: deletion } = offersOf(row);
  const promotions = modeOf(row).hasOnePrimary && !modeOf(row).isSingleNode ? row.nodes.filter(isReplica) : [];
  return (
    <>
      <OperationItem {...addNode} /><OperationItem {...backUp} /><OperationItem {...stopOrStart} />
      {promotions.length > 0 && <Menu.Divider />}
      {promotions.map(({ name }) => <OperationItem key={name} wish={{ command: 'nodes promote', verb: `Promote ${name}`, title: `Promote ${name}`, cluster: row, node: name }} whyNot={addNode.whyNot} />)}
      <Menu.Divider /><OperationItem {...deletion} />
    </>
  );
};

/** A square for each node that takes writes, a circle for each replica; hollow where the node is at fault. */
const Dots = ({ nodes, standby }: Pick<ClusterRow, 'nodes' | 'standby'>): ReactNode => {
  const label = nodes.map(({ name, role, condition }) => [name, role, condition].filter(Boolean).join(' ')).join(', ') || 'No nodes';
  const lookOf = (condition = 'unknown'): Look => (condition === 'healthy' ? 'good' : condition === 'unknown' ? 'unknown' : 'bad');
  return <Text role="img" aria-label={label} title={label} truncate>{nodes.map((node) => <span key={node.name} className="fleet-dot" data-writes={!isReplica(node) && !standby} data-look={lookOf(node.condition)} />)}</Text>;
};
