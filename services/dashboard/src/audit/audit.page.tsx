import { INTERNAL_TYPES } from '@holdfast/domain/grammar';
import { Button, Checkbox, Code, Group, NativeSelect, SimpleGrid, Stack, Text, TextInput } from '@mantine/core';
import { useDebouncedCallback } from '@mantine/hooks';
import { IconDownload } from '@tabler/icons-react';
import { useState, type ReactNode } from 'react';
import { answer, api, faultOf, hasCode, type Cluster, type Schemas } from '../api/client.js';
import { aboutCluster, useLive } from '../api/live.js';
import { useCluster } from '../clusters/cluster.js';
import { ActionButton, ActionsOff, Copyable, useRefusal } from '../parts/controls.js';
import { fromLocalInput, Sentence, Time, toLocalInput } from '../parts/format.js';
import { DataTable, Empty, Link, Loaded, Page, Problem, Section, useUrlState, type UrlState } from '../parts/page.js';
import { TYPE_OPTIONS } from './event-types.js';

type Entry = Schemas['AuditEntry'];

const DESCRIPTION = 'Who did what, when and why.';
const PAGE = '50';
const TYPING_MS = 300;

/** By their names in the API and in the address. */
const FILTERS = {
  text: { label: 'Search', placeholder: 'Whole words', type: 'search' },
  actor: { label: 'Actor', placeholder: 'token:admin' },
  type: { label: 'Type' },
  cluster: { label: 'Cluster', placeholder: 'Name or ID' },
  node: { label: 'Node', placeholder: 'Name or ID' },
  operation: { label: 'Operation', placeholder: 'ID' },
  since: { label: 'From', type: 'datetime-local', step: 1 },
  until: { label: 'Before', type: 'datetime-local', step: 1 },
};
type FilterName = keyof typeof FILTERS;
const NAMES = Object.keys(FILTERS) as FilterName[];

export const AuditPage = (): ReactNode => <Page title="Audit" description={DESCRIPTION}><Trail title="All events" /></Page>;

/** An export changes nothing, so it is also offered for a deleted cluster. */
export const AuditTab = (): ReactNode => <ActionsOff value={undefined}><Trail title="Audit" cluster={useCluster()} /></ActionsOff>;

const Trail = ({ title, cluster }: { title: string; cluster?: Cluster }): ReactNode => {
  const [state, change] = useUrlState();
  // Counts how often the inputs were overwritten from outside.
  const [resets, setResets] = useState(0);
  // Whoever asks for a type or an operation wants all of it.
  const isNarrow = (state['type'] ?? state['operation']) !== undefined;
  const showsSteps = isNarrow || state['steps'] !== undefined;
  const filter: UrlState = {
    ...Object.fromEntries(NAMES.flatMap((name) => (state[name] === undefined ? [] : [[name, state[name]]]))),
    ...(cluster && { cluster: cluster.id }),
    ...(!showsSteps && { exceptType: INTERNAL_TYPES.join(',') }),
  };
  const { cursor } = state;
  const entries = useLive({
    key: ['audit', filter, cursor],
    load: ({ minPosition, signal }) => answer(api.GET('/v1/audit', { params: { query: { ...filter, cursor, minPosition, limit: PAGE } }, signal })),
    follows: (fact) => cursor === undefined && (cluster === undefined || aboutCluster(cluster.id)(fact)),
    keepPrevious: true,
  });
  const setFilter = (changes: UrlState): void => {
    change({ ...changes, cursor: undefined }, { replace: false });
    setResets(resets + 1);
  };
  const clear = (): void => setFilter(Object.fromEntries(NAMES.map((name) => [name, undefined])));
  const toggleSteps = (): void => change({ steps: showsSteps ? undefined : 'yes', cursor: undefined });
  const offered = NAMES.filter((name) => name !== 'cluster' || cluster === undefined);
  const isFiltered = offered.some((name) => state[name] !== undefined);
  const isFaultShown = offered.some((name) => faultOf(entries.error, name) !== undefined);
  return (
    <Section title={title} description={<Seal />} actions={(['csv', 'jsonl'] as const).map((format) => <Export key={format} filter={{ ...filter, format }} />)}>
      <SimpleGrid key={resets} role="search" aria-label="Filters" cols={{ base: 1, xs: 2, md: 4 }} spacing="xs">
        {offered.map((name) => <Filter key={name} name={name} value={state[name]} error={faultOf(entries.error, name)} change={(value) => change({ [name]: value, cursor: undefined })} />)}
      </SimpleGrid>
      <Group justify="space-between">
        <Checkbox label="Show internal steps" checked={showsSteps} disabled={isNarrow} onChange={toggleSteps} />
        {isFiltered && <Button size="compact-sm" variant="default" onClick={clear}>Clear filters</Button>}
      </Group>
      {!isFaultShown && (
        <Loaded query={entries} lines={8}>
          {({ items, nextCursor }) => (
            <>
              {items.length === 0 ? <Empty title={isFiltered ? 'No event matches' : 'Nothing has happened yet'} /> : <Entries items={items} showsCluster={cluster === undefined} setFilter={setFilter} />}
              <Group gap="xs" justify="flex-end">
                {cursor !== undefined && <Button variant="default" onClick={() => change({ cursor: undefined }, { replace: false })}>Newest</Button>}
                {nextCursor !== undefined && <Button variant="default" onClick={() => change({ cursor: nextCursor }, { replace: false })}>Older</Button>}
              </Group>
            </>
          )}
        </Loaded>
      )}
    </Section>
  );
};

/** The address has times in UTC, and their inputs in the reader's time zone. */
const Filter = ({ name, value = '', error, change }: { name: FilterName; value: string | undefined; error: string | undefined; change: (value: string | undefined) => void }): ReactNode => {
  const isTime = name === 'since' || name === 'until';
  const typed = useDebouncedCallback((text: string) => change((isTime ? fromLocalInput(text) : undefined) ?? text.trim()), TYPING_MS);
  const shown = isTime && fromLocalInput(value) !== undefined ? toLocalInput(value) : value;
  if (name === 'type') {
    // An address may name several types, or an unknown one, whose refusal goes on to list all types.
    const given = value === '' || TYPE_OPTIONS.some((option) => option.value === value) ? [] : [{ value, label: value }];
    const data = [{ value: '', label: 'All types' }, ...given, ...TYPE_OPTIONS];
    return <NativeSelect label="Type" data={data} value={value} error={error?.replace(/\. .*/, '.')} onChange={({ target }) => change(target.value)} />;
  }
  return <TextInput {...FILTERS[name]} autoComplete="off" spellCheck={false} defaultValue={shown} error={error} onChange={(event) => typed(event.target.value)} />;
};

/** A link, so that the browser streams the file to the disk. */
const Export = ({ filter }: { filter: UrlState }): ReactNode => {
  const common = { variant: 'default', leftSection: <IconDownload size={16} />, children: filter['format'] === 'csv' ? 'Export CSV' : 'Export JSON lines' };
  if (useRefusal('audit.export') !== undefined) return <ActionButton permission="audit.export" {...common} />;
  return <Button component="a" download href={`/v1/audit/export?${new URLSearchParams(filter as Record<string, string>).toString()}`} {...common} />;
};

/** Says only that facts are sealed. Whether they are intact cannot be shown by the server whose database is in question. */
const Seal = (): ReactNode => {
  const { data, error } = useLive({ key: ['audit-checkpoint'], load: () => answer(api.GET('/v1/audit/checkpoint')), follows: () => true });
  if (hasCode(error, 'nothing-sealed')) return 'No events are sealed yet. Sealing needs a running worker.';
  if (data === undefined) return <Problem error={error} />;
  return (
    <Group gap={6}>
      <span>Sealed by checkpoint {data.number.toLocaleString('en')} of <Time at={data.at} exact />. To check for tampering:</span>
      <Copyable text="./holdfast audit verify" what="the command" />
    </Group>
  );
};

const Entries = ({ items, showsCluster, setFilter }: { items: readonly Entry[]; showsCluster: boolean; setFilter: (changes: UrlState) => void }): ReactNode => (
  <DataTable
    label="Events"
    rows={items}
    keyOf={({ id }) => id}
    columns={{
      When: ({ at }) => <Text span style={{ whiteSpace: 'nowrap' }}><Time at={at} exact /></Text>,
      What: (entry) => <What entry={entry} setFilter={setFilter} />,
      ...(showsCluster && { Cluster: ({ cluster }: Entry) => (cluster === undefined ? '–' : <Link to={`/clusters/${cluster.id}/audit`}>{cluster.name}</Link>) }),
      Who: ({ meta }) => meta.actor,
      Why: ({ meta }) => <Text span style={{ overflowWrap: 'anywhere' }}>{meta.reason ?? '–'}</Text>,
    }}
  />
);

/** The sentence, which opens to the fact itself. */
const What = ({ entry: { sentence, cluster: _, ...fact }, setFilter }: { entry: Entry; setFilter: (changes: UrlState) => void }): ReactNode => {
  const [isOpen, setOpen] = useState(false);
  const { operationId = fact.meta.step && fact.meta.correlationId, proposalId } = fact.data as { operationId?: string; proposalId?: string };
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary style={{ overflowWrap: 'anywhere', fontWeight: 'normal', color: 'inherit' }}><Sentence>{sentence}</Sentence></summary>
      {isOpen && (
        <Stack gap="xs" mt={4}>
          <Group gap="xs">
            <Button size="compact-sm" variant="default" onClick={() => setFilter({ type: fact.type })}>Only this type</Button>
            <Button size="compact-sm" variant="default" onClick={() => setFilter({ actor: fact.meta.actor })}>Only this actor</Button>
            {operationId !== undefined && <Link to={`/operations/${operationId}`} lh="24px">Open the operation</Link>}
            {proposalId !== undefined && <Link to={`/approvals/${proposalId}`} lh="24px">Open the proposal</Link>}
            <Link to="/audit" search={{ type: fact.type, since: fact.at, until: new Date(Date.parse(fact.at) + 1).toISOString() }} lh="24px">Link to this event</Link>
          </Group>
          <Code block style={{ whiteSpace: 'pre-wrap', overflowWrap: 'anywhere' }}>{JSON.stringify(fact, undefined, 2)}</Code>
        </Stack>
      )}
    </details>
  );
};
