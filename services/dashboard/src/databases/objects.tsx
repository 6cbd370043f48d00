import { Checkbox, Group, Stack, Text, TextInput } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { useState, type ReactNode } from 'react';
import { answer, api, type Cluster } from '../api/client.js';
import { aboutCluster, useChange, useLive } from '../api/live.js';
import { Dialog, OperationButton } from '../operations/operation-controls.js';
import { ActionButton, Copyable } from '../parts/controls.js';
import { plural, showBytes } from '../parts/format.js';
import { DataTable, Facts, Loaded, Problem, Section } from '../parts/page.js';
import { Name } from './server-text.js';

/** With the system's own, of which MySQL has one user for each node. */
const ROWS_MAX = 50;
const TYPING_MS = 300;

/** A search field, and a list that is read again when an operation of the cluster ends. */
const useSearchedList = <List,>(cluster: Cluster, what: string, load: (query: { search: string; limit: string }, signal: AbortSignal) => Promise<List>) => {
  const [typed, setTyped] = useState('');
  const [search] = useDebouncedValue(typed, TYPING_MS);
  const query = useLive({
    key: [what, cluster.id, search],
    load: ({ signal }) => load({ search, limit: String(ROWS_MAX) }, signal),
    follows: (fact) => aboutCluster(cluster.id)(fact) && fact.type.startsWith('Operation') && fact.type !== 'OperationAccepted',
    keepPrevious: true,
    isVolatile: true,
  });
  const field = (
    <TextInput aria-label={`Search ${what}`} placeholder="Search by name" maxLength={128} value={typed} onChange={({ target }) => setTyped(target.value)} />
  );
  return { query, field };
};

interface ObjectTableProps<T> {
  readonly label: string;
  readonly noun: string;
  readonly list: { readonly items: readonly T[]; readonly nextCursor?: string };
  readonly columns: Readonly<Record<string, (row: T) => ReactNode>>;
}

/** Hides the system's own objects until they are asked for. */
const ObjectTable = <T extends { name: string; isSystem?: true }>({ label, noun, list: { items, nextCursor }, columns }: ObjectTableProps<T>): ReactNode => {
  const [showsSystem, setShowsSystem] = useState(false);
  const systemCount = items.filter(({ isSystem }) => isSystem).length;
  const rows = items.filter(({ isSystem }) => showsSystem || !isSystem);
  return (
    <>
      <DataTable label={label} rows={rows} keyOf={({ name }) => name} columns={columns} />
      {items.length === 0 && <Text c="dimmed">No name matches.</Text>}
      {nextCursor !== undefined && <Text c="dimmed">These are the first {rows.length}. Search to find the others.</Text>}
      {systemCount > 0 && (
        <Checkbox label={`Show ${plural(systemCount, `system ${noun}`)}`} checked={showsSystem} onChange={({ target }) => setShowsSystem(target.checked)} />
      )}
    </>
  );
};

const PROTECTED = (
  <Text size="sm" c="dimmed">
    Protected
  </Text>
);

export const Databases = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const path = { cluster: cluster.id };
  const { query, field } = useSearchedList(cluster, 'databases', (wanted, signal) =>
    answer(api.GET('/v1/clusters/{cluster}/databases', { params: { path, query: { ...wanted, sizes: 'true' } }, signal })),
  );
  const create = (
    <OperationButton wish={{ command: 'databases create', verb: 'Create database', title: `Create a database in ${cluster.name}`, cluster, ask: ['owner'] }} />
  );
  const drop = (database: string): ReactNode => (
    <OperationButton
      size="xs"
      aria-label={`Drop the database ${database}`}
      wish={{ command: 'databases drop', verb: 'Drop', title: 'Drop the database', cluster, input: { database }, destroys: true }}
    />
  );
  return (
    <Section
      title="Databases"
      actions={
        <Group gap="xs">
          {field}
          {create}
        </Group>
      }
    >
      <Loaded query={query}>
        {(list) => (
          <ObjectTable
            label="Databases"
            noun="database"
            list={list}
            columns={{
              Name: ({ name }) => <Name>{name}</Name>,
              ...(list.items.some(({ owner }) => owner !== undefined) && { Owner: ({ owner }: { owner?: string }) => <Name>{owner}</Name> }),
              Size: ({ sizeBytes }) => (sizeBytes === undefined ? <span title="It was not measured within 2 seconds.">Unknown</span> : showBytes(sizeBytes)),
              Encoding: ({ encoding }) => encoding,
              Actions: ({ name, isProtected }) => (isProtected ? PROTECTED : drop(name)),
            }}
          />
        )}
      </Loaded>
    </Section>
  );
};

export const Users = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const path = { cluster: cluster.id };
  const { query, field } = useSearchedList(cluster, 'users', (wanted, signal) =>
    answer(api.GET('/v1/clusters/{cluster}/users', { params: { path, query: wanted }, signal })),
  );
  const create = <OperationButton wish={{ command: 'users create', verb: 'Create user', title: `Create a user in ${cluster.name}`, cluster }} />;
  return (
    <Section
      title="Database users"
      description="A new user has no privileges until it is given a database."
      actions={
        <Group gap="xs">
          {field}
          {create}
        </Group>
      }
    >
      <Loaded query={query}>
        {(list) => (
          <ObjectTable
            label="Database users"
            noun="user"
            list={list}
            columns={{
              Name: ({ name }) => <Name>{name}</Name>,
              Actions: ({ name, isProtected }) => (isProtected ? PROTECTED : <UserActions cluster={cluster} user={name} />),
            }}
          />
        )}
      </Loaded>
    </Section>
  );
};

const UserActions = ({ cluster, user }: { cluster: Cluster; user: string }): ReactNode => {
  const reveal = useChange(() => answer(api.GET('/v1/clusters/{cluster}/users/password', { params: { path: { cluster: cluster.id }, query: { user } } })));
  const about = { cluster, input: { user } };
  return (
    <>
      <ActionButton size="xs" variant="default" permission="credentials.administrator" aria-label={`Show password of ${user}`} onClick={() => reveal.mutate()}>
        Show password
      </ActionButton>
      <OperationButton
        size="xs"
        aria-label={`Reset password of ${user}`}
        wish={{ ...about, command: 'users reset-password', verb: 'Reset password', title: 'Reset the password' }}
      />
      <OperationButton
        size="xs"
        aria-label={`Drop the user ${user}`}
        wish={{ ...about, command: 'users drop', verb: 'Drop', title: 'Drop the user', destroys: true }}
      />
      <Dialog opened={reveal.isSuccess || reveal.isError} onClose={() => reveal.reset()} title="Password">
        <Stack gap="sm">
          <Problem error={reveal.error} />
          {reveal.data && <Facts>{{ User: <Name>{user}</Name>, Password: <Copyable text={reveal.data.password} what="the password" /> }}</Facts>}
          <Text size="sm" c="dimmed">
            The audit log records who has seen a password.
          </Text>
        </Stack>
      </Dialog>
    </>
  );
};
