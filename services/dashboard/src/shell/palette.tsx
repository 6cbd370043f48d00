import { Group, Stack, Text, TextInput } from '@mantine/core';
import { IconSearch } from '@tabler/icons-react';
import { useNavigate } from '@tanstack/react-router';
import { useId, useState, type KeyboardEvent, type ReactNode } from 'react';
import type { Cluster } from '../api/client.js';
import { queryClient } from '../api/live.js';
import { engineTitle } from '../clusters/cluster.js';
import { nodeOffersOf, offersOf, standbyOffersOf, type Offer } from '../clusters/wishes.js';
import { pathOf, useFleet } from '../fleet/fleet.js';
import { declarationOf, titleOf, titleOfKind, whyNotAtSite } from '../operations/declarations.js';
import { useOperationDialog } from '../operations/operation-controls.js';
import { useOperations } from '../operations/operation.js';
import { useSession } from '../parts/controls.js';
import { Problem, useParameter, useUrlState } from '../parts/page.js';
import type { PageRoute } from '../routes.js';

interface Entry {
  readonly label: string;
  readonly kind: string;
  readonly run: () => void;
}

const SHOWN_MAX = 9;
const RECENT_OPERATIONS = 50;

const offersIn = (cluster: Cluster): Offer[] => [
  ...Object.values(offersOf(cluster)),
  ...(cluster.standby ? Object.values(standbyOffersOf(cluster, cluster.standby)) : []),
  ...cluster.nodes.map((node) => nodeOffersOf(cluster, node)).flatMap(({ promote, others }) => (promote === undefined ? others : [promote, ...others])),
];

/** Finds pages, clusters, nodes, recent operations, and the commands that the user may give to the cluster that is open. */
export const Palette = ({ pages, close, showShortcuts }: { pages: readonly PageRoute[]; close: () => void; showShortcuts: () => void }): ReactNode => {
  const { permissions } = useSession();
  const navigate = useNavigate();
  const openDialog = useOperationDialog();
  const [text, setText] = useState('');
  const [chosen, setChosen] = useState(0);
  const id = useId();
  const fleet = useFleet();
  const operations = useOperations({ limit: RECENT_OPERATIONS }, { enabled: permissions.includes('operation.read') }).data?.items ?? [];
  const open = queryClient.getQueryData<Cluster>(['cluster', useParameter('cluster'), undefined]);
  const offers = useUrlState()[0]['at'] === undefined && open !== undefined ? offersIn(open).filter(({ wish }) => whyNotAtSite(wish) === undefined) : [];
  const words = text.toLowerCase().split(/\s+/);
  const isFound = (label: string): boolean => words.every((word) => label.toLowerCase().includes(word));
  const place = (label: string, kind: string, to: string): Entry => ({ label, kind, run: () => void navigate({ to }) });
  const rows = fleet.data?.rows.filter(({ status }) => status !== 'deleted') ?? [];
  const entries: Entry[] = [
    ...rows.filter(({ name }) => isFound(name)).slice(0, text === '' ? 3 : SHOWN_MAX).map((row) => place(row.name, engineTitle(row), pathOf(row))),
    ...pages.map(({ path, navigation }) => place(navigation?.label ?? path, 'Page', path)),
    ...(permissions.includes('cluster.create') ? [place('Deploy a cluster', 'Page', '/deploy')] : []),
    // A cluster that is found stands for its nodes, whose names begin with its own.
    ...rows.filter((row) => !isFound(row.name) && row.nodes.some(({ name }) => isFound(name))).slice(0, SHOWN_MAX)
      .flatMap((row) => row.nodes.map(({ name }) => place(name, `Node of ${row.name}`, `${pathOf(row)}/nodes/${name}`))),
    ...offers.flatMap(({ wish, whyNot }) => (whyNot === undefined && permissions.includes(declarationOf(wish.command).permission) ? [{ label: titleOf(wish), kind: 'Command', run: () => openDialog(wish) }] : [])),
    ...operations.map((operation) => place(`${titleOfKind(operation.kind)}: ${operation.cluster.name}`, `Operation, ${operation.state}`, `/operations/${operation.id}`)),
    { label: 'Keyboard shortcuts', kind: 'Help', run: showShortcuts },
  ].filter(({ label }) => isFound(label)).slice(0, SHOWN_MAX);
  const run = (entry: Entry | undefined): void => {
    if (entry === undefined) return;
    close();
    entry.run();
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    const move = { ArrowDown: 1, ArrowUp: entries.length - 1, Enter: 0 }[event.key];
    if (move === undefined) return;
    event.preventDefault();
    if (event.key === 'Enter') run(entries[chosen]);
    else setChosen((chosen + move) % Math.max(1, entries.length));
  };
  return (
    <Stack gap="xs">
      <TextInput
        {...{ role: 'combobox', 'aria-label': 'Search', 'aria-expanded': entries.length > 0, 'aria-controls': id, 'aria-activedescendant': entries[chosen] && `${id}-${chosen}`, onKeyDown }}
        size="md" placeholder="A cluster, node, operation or command" leftSection={<IconSearch size={18} />} autoFocus data-autofocus autoComplete="off" value={text}
        onChange={(event) => { setText(event.target.value); setChosen(0); }}
      />
      <Problem error={fleet.error} />
      {entries.length === 0 && <Text c="dimmed" role="status" p="xs">Nothing was found.</Text>}
      <div id={id} role="listbox" aria-label="Results" hidden={entries.length === 0}>
        {entries.map((entry, index) => (
          <Group key={index} id={`${id}-${index}`} className="palette-entry" role="option" aria-selected={index === chosen} justify="space-between" wrap="nowrap" onClick={() => run(entry)}>
            <Text truncate>{entry.label}</Text>
            <Text size="xs" c="dimmed" flex="none">{entry.kind}</Text>
          </Group>
        ))}
      </div>
    </Stack>
  );
};
