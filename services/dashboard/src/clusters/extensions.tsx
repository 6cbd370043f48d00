import { Button, Code, Group, Text, TextInput } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import { answer, api, type Cluster, type Schemas } from '../api/client.js';
import { aboutCluster, useLive } from '../api/live.js';
import { OperationButton } from '../operations/operation-controls.js';
import { useRefusal } from '../parts/controls.js';
import { DataTable, Loaded, Section } from '../parts/page.js';

type Extension = Schemas['ClusterExtensions']['items'][number];

const STATUS: Readonly<Record<Extension['status'], string>> = { added: 'Added', included: 'Bundled', available: 'Not added' };
/** Of those that the cluster lacks, until all are asked for. */
const SHOWN_MAX = 6;

/** The cluster's extensions, and those that can be added. Nothing for an engine without any. */
export const Extensions = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const query = useLive({
    key: ['extensions', cluster.id],
    load: ({ signal }) => answer(api.GET('/v1/clusters/{cluster}/extensions', { params: { path: { cluster: cluster.id } }, signal })),
    follows: (fact) => aboutCluster(cluster.id)(fact) && fact.type.startsWith('Operation'),
  });
  if (query.isPending || query.data?.items.length === 0) return null;
  const byName = {
    command: 'clusters extensions add',
    verb: 'Add by name',
    title: `Add extensions to ${cluster.name}`,
    cluster,
    ask: ['allowSuperuser'],
  } as const;
  return (
    <Section
      title="Extensions"
      description="Added extensions are installed on every node, including future nodes and restored clusters."
      actions={<OperationButton wish={byName} />}
    >
      <Loaded query={query}>{({ items }) => <ExtensionList cluster={cluster} items={items} />}</Loaded>
    </Section>
  );
};

const rankOf = ({ status, isInSources, needsConsent }: Extension): number => (status !== 'available' ? 0 : isInSources === false ? 3 : needsConsent ? 2 : 1);

const ExtensionList = ({ cluster, items }: { cluster: Cluster; items: readonly Extension[] }): ReactNode => {
  const [search, setSearch] = useState('');
  const [showsAll, setShowsAll] = useState(false);
  const mayNotConsent = useRefusal('extension.allow-superuser');
  const wanted = search.trim().toLowerCase();
  const found = items.filter((row) => [row.name, row.package, row.description].join(' ').toLowerCase().includes(wanted));
  const shownMax = showsAll ? found.length : found.filter(({ status }) => status !== 'available').length + SHOWN_MAX;
  const add = ({ name, needsRestart, needsConsent }: Extension): ReactNode => {
    const wish = { command: 'clusters extensions add', verb: 'Add', title: `Add ${name} to ${cluster.name}`, cluster, input: { extensions: [name] } } as const;
    const omit = [...(needsRestart ? [] : ['restart', 'allowDataLoss']), ...(needsConsent ? [] : ['allowSuperuser'])];
    const ask = needsConsent ? ['allowSuperuser'] : [];
    return <OperationButton size="xs" aria-label={`Add ${name}`} wish={{ ...wish, omit, ask }} whyNot={needsConsent ? mayNotConsent : undefined} />;
  };
  return (
    <>
      <TextInput
        type="search"
        aria-label="Search extensions"
        placeholder="Search by name, package or purpose"
        maw={360}
        value={search}
        onChange={({ target }) => setSearch(target.value)}
      />
      {found.length === 0 ? (
        <Text c="dimmed">No extension matches. One that the nodes’ package lists lack may still be added by name.</Text>
      ) : (
        <DataTable
          label="Extensions"
          rows={found.toSorted((one, other) => rankOf(one) - rankOf(other)).slice(0, shownMax)}
          keyOf={({ name }) => name}
          columns={{
            Name: ({ name }) => <Code style={{ whiteSpace: 'nowrap' }}>{name}</Code>,
            Description: (row) => <Description {...row} />,
            Status: ({ status, isInSources }) => (status === 'available' && isInSources === false ? 'Not in sources' : STATUS[status]),
            Version: ({ version }) => version,
            Actions: (row) => (row.status === 'added' ? null : add(row)),
          }}
        />
      )}
      {found.length > shownMax && (
        <Group>
          <Button variant="default" size="xs" onClick={() => setShowsAll(true)}>
            Show all {found.length} extensions
          </Button>
        </Group>
      )}
    </>
  );
};

const Description = ({ description, status, risk, needsConsent, needsRestart }: Extension): ReactNode => {
  const needs = status === 'added' ? [] : [...(needsConsent ? ['an administrator’s consent'] : []), ...(needsRestart ? ['a restart'] : [])];
  const note = needs.length > 0 ? `Needs ${needs.join(' and ')}.` : risk && 'Its users may become superusers.';
  return (
    <>
      {description}
      {note !== undefined && (
        <Text size="sm" c="dimmed">
          {note}
        </Text>
      )}
    </>
  );
};
