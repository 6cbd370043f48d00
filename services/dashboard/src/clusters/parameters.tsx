import { Badge, Button, Code, Group, Stack, Text, TextInput } from '@mantine/core';
import { IconSearch } from '@tabler/icons-react';
import { useState, type ReactNode } from 'react';
import { answer, api, type Cluster, type Schemas } from '../api/client.js';
import { aboutCluster, useLive } from '../api/live.js';
import { declarationOf, whyNotAtSite, type OperationWish } from '../operations/declarations.js';
import { OperationButton, useOperationDialog } from '../operations/operation-controls.js';
import { ActionButton } from '../parts/controls.js';
import { plural, Sentence } from '../parts/format.js';
import { DataTable, Loaded, Section } from '../parts/page.js';
import { PendingRestarts } from './pending-restarts.js';

type Parameter = Schemas['Parameter'];
/** New values by name; `null` resets a parameter. */
type Drafts = ReadonlyMap<string, string | null>;

const FIRST_ROWS = 10;
const TITLE = 'Server parameters';

/** What was recorded at a time in the past, when no server can be asked. */
export const PastParameters = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const rows = Object.entries(cluster.parameters);
  return (
    <Section title={TITLE} description={rows.length === 0 ? 'All parameters had Holdfast’s defaults.' : 'The others had Holdfast’s defaults.'}>
      {rows.length > 0 && (
        <DataTable label={TITLE} rows={rows} keyOf={([name]) => name} columns={{ Name: ([name]) => <Code>{name}</Code>, Value: ([, value]) => value }} />
      )}
    </Section>
  );
};

/** Edits are collected, so that several parameters share one plan and one restart. */
export const Parameters = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const query = useLive({
    key: ['parameters', cluster.id],
    load: ({ signal }) => answer(api.GET('/v1/clusters/{cluster}/parameters', { params: { path: { cluster: cluster.id } }, signal })),
    follows: (fact) => aboutCluster(cluster.id)(fact) && /^Operation(?!Accepted)|^ParametersChanged$/.test(fact.type),
  });
  const [drafts, setDrafts] = useState<Drafts>(new Map());
  const open = useOperationDialog();
  const restarts = query.data?.items.some(({ name, needsRestart }) => needsRestart && drafts.has(name)) === true;
  const wish = { ...wishOf(cluster, drafts, restarts), onAccepted: () => setDrafts(new Map()) };
  const actions = <OperationButton wish={{ ...wishOf(cluster, new Map(), false), verb: 'Reapply', title: `Reapply the settings of ${cluster.name}` }} />;
  return (
    <Section title={TITLE} description="They apply to every node, including future ones." actions={actions}>
      <PendingRestarts cluster={cluster} />
      <Loaded query={query}>
        {({ items, notRead }) => (
          <Stack gap="xs">
            {notRead !== undefined && (
              <Text c="dimmed">
                Only recorded values are shown. <Sentence>{notRead}</Sentence>
              </Text>
            )}
            <List {...{ items, drafts, setDrafts, wish }} review={() => open(wish)} />
          </Stack>
        )}
      </Loaded>
    </Section>
  );
};

const wishOf = (cluster: Cluster, drafts: Drafts, restarts: boolean): OperationWish => {
  const set = [...drafts].filter(([, value]) => value !== null);
  const unset = [...drafts.keys()].filter((name) => drafts.get(name) === null);
  return {
    command: 'clusters configure',
    verb: 'Set parameters',
    title: `Configure ${cluster.name}`,
    cluster,
    input: { ...(set.length > 0 && { set: Object.fromEntries(set) }), ...(unset.length > 0 && { unset }) },
    omit: ['set', 'unset', 'resetPassword'],
    ask: restarts ? ['restart', 'switchover'] : [],
  };
};

interface ListProps {
  readonly items: readonly Parameter[];
  readonly drafts: Drafts;
  readonly setDrafts: (drafts: Drafts) => void;
  readonly wish: OperationWish;
  readonly review: () => void;
}

const List = ({ items, drafts, setDrafts, wish, review }: ListProps): ReactNode => {
  const [search, setSearch] = useState('');
  const [showsAll, setShowsAll] = useState(false);
  const words = search.toLowerCase().split(/\s+/);
  const found = items.filter(({ name, description = '' }) => words.every((word) => `${name} ${description}`.toLowerCase().includes(word)));
  const first = new Set(showsAll ? found : found.slice(0, FIRST_ROWS));
  // An edit stays in view, whatever is searched for next.
  const rows = items.filter((item) => first.has(item) || drafts.has(item.name));
  const draft = (name: string, value: string | null | undefined): void =>
    setDrafts(new Map(value === undefined ? [...drafts].filter(([other]) => other !== name) : [...drafts, [name, value]]));
  const guard = { permission: declarationOf(wish.command).permission, whyNot: whyNotAtSite(wish), size: 'xs', variant: 'default' };
  const button = (verb: string, name: string, value: string | null | undefined): ReactNode => (
    <ActionButton {...guard} aria-label={`${verb} ${name}`} onClick={() => draft(name, value)}>
      {verb}
    </ActionButton>
  );
  return (
    <>
      <Group gap="xs">
        <TextInput
          type="search"
          aria-label="Search parameters"
          placeholder={`Search ${plural(items.length, 'parameter')}`}
          leftSection={<IconSearch size={16} />}
          flex="1 1 200px"
          value={search}
          onChange={({ target }) => setSearch(target.value)}
        />
        <OperationButton wish={wish} variant="filled" whyNot={drafts.size === 0 ? 'Edit a value first.' : undefined} />
      </Group>
      {rows.length > 0 && (
        <DataTable
          label={TITLE}
          rows={rows}
          keyOf={({ name }) => name}
          columns={{
            Name: ({ name, description }) => (
              <>
                <Code>{name}</Code>
                <Text size="xs" c="dimmed">
                  {description}
                </Text>
              </>
            ),
            Value: (item) => <Value item={item} drafted={drafts.get(item.name)} change={(value) => draft(item.name, value)} review={review} />,
            Default: (item) => <Wrapped>{item.default ?? 'The server’s'}</Wrapped>,
            Restart: ({ needsRestart }) => (needsRestart ? 'Needed' : 'No'),
            Actions: ({ name, value, setTo }) =>
              drafts.has(name) ? (
                button('Discard', name, undefined)
              ) : (
                <Group gap={6} wrap="nowrap">
                  {setTo !== undefined && button('Reset', name, null)}
                  {button('Edit', name, setTo ?? value ?? '')}
                </Group>
              ),
          }}
        />
      )}
      {found.length === 0 && <Text c="dimmed">No parameter that can be set matches.</Text>}
      {found.length > first.size && (
        <Button variant="subtle" onClick={() => setShowsAll(true)}>
          Show all {found.length} parameters
        </Button>
      )}
    </>
  );
};

const Wrapped = ({ children }: { children: ReactNode }): ReactNode => <span style={{ overflowWrap: 'anywhere' }}>{children}</span>;

type ValueProps = { item: Parameter; drafted: string | null | undefined; change: (value: string) => void; review: () => void };

const Value = ({ item: { name, value, setTo }, drafted, change, review }: ValueProps): ReactNode => {
  if (drafted === null) return <Wrapped>{value} → default</Wrapped>;
  if (drafted === undefined) {
    return (
      <>
        <Wrapped>{value ?? 'The server’s default'}</Wrapped>{' '}
        {setTo !== undefined && <Badge component="span">{setTo === value ? 'Changed' : `Set to ${setTo}`}</Badge>}
      </>
    );
  }
  return (
    <TextInput
      size="xs"
      aria-label={`New value of ${name}`}
      autoFocus
      autoComplete="off"
      spellCheck={false}
      value={drafted}
      onFocus={({ target }) => target.select()}
      onChange={({ target }) => change(target.value)}
      onKeyDown={(event) => {
        if (event.key !== 'Enter') return;
        // Otherwise the same keystroke would reach the dialog.
        event.preventDefault();
        review();
      }}
    />
  );
};
