// Giving rows back: the comparison of tables with their past, and what can be done with it.
import { Code, Group, Stack, Text, Title } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api, type Cluster, type Schemas } from '../api/client.js';
import { aboutCluster, useLive } from '../api/live.js';
import type { OperationWish } from '../operations/declarations.js';
import { OperationButton } from '../operations/operation-controls.js';
import { State, Time } from '../parts/format.js';
import { DataTable, Facts, Loaded, Section } from '../parts/page.js';

type Comparison = NonNullable<Schemas['ComparedRows']['comparison']>;
type Table = Comparison['tables'][number];
type Sample = NonNullable<Table['samples']>[number];

const STATES: Readonly<Record<Comparison['state'], string>> = {
  comparing: 'Not finished',
  compared: 'Compared',
  restoring: 'Partly restored',
  restored: 'Restored',
  undone: 'Restored, and undone',
};

const PROBLEMS: Readonly<Record<NonNullable<Sample['problem']>, string>> = {
  'written-since': 'written since',
  'other-parent': 'its parent may be another row',
  duplicate: 'another row has its unique value',
  'foreign-key': 'a foreign key forbids it',
  referenced: 'other rows refer to it',
  refused: 'a check or trigger refused it',
  locked: 'a client held its lock',
};

export const GiveRowsBack = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const rows = useLive({
    key: ['rows', cluster.id],
    load: () => answer(api.GET('/v1/clusters/{cluster}/rows', { params: { path: { cluster: cluster.id } } })),
    follows: (fact) => fact.type.startsWith('Row') && aboutCluster(cluster.id)(fact),
  });
  const compare: OperationWish = { command: 'rows compare', verb: 'Compare tables', title: `Compare tables of ${cluster.name}`, cluster, ask: ['at', 'until'] };
  return (
    <Section
      title="Give rows back"
      description="Restores deleted or changed rows, or a dropped table, and keeps later writes."
      actions={<OperationButton wish={compare} />}
    >
      <Loaded query={rows} lines={1}>
        {({ comparison }) => comparison && <Compared cluster={cluster} comparison={comparison} />}
      </Loaded>
    </Section>
  );
};

const Compared = ({ cluster, comparison }: { cluster: Cluster; comparison: Comparison }): ReactNode => {
  const { id: comparisonId, state, database, at, until, node, expiresAt, tables } = comparison;
  const about = { cluster, input: { comparisonId } };
  const isRestored = state === 'restored' || state === 'restoring';
  return (
    <Stack gap="sm">
      <Facts>
        {{
          State: STATES[state],
          Database: database,
          'Compared with': at === undefined ? `The preserved data of ${node}` : <Time at={at} exact />,
          'Mistake until': until && <Time at={until} exact />,
          Expires: state !== 'comparing' && <Time at={expiresAt} />,
        }}
      </Facts>
      {tables.length > 0 && (
        <DataTable
          label="Compared tables"
          rows={tables}
          keyOf={({ name }) => name}
          columns={{
            Table: ({ name, isDropped }) => `${name}${isDropped ? ' (dropped)' : ''}`,
            Missing: ({ counts }) => counts.missing,
            Changed: ({ counts }) => counts.changed,
            'In conflict': ({ counts }) => counts.conflict,
            'Written later': ({ counts, added }) => counts.later + added,
            Restored: ({ counts }) => counts.restored,
            Skipped: ({ counts }) => counts.skipped,
          }}
        />
      )}
      <Group gap="xs">
        {state !== 'comparing' && (
          <OperationButton variant="light" wish={{ command: 'rows restore', verb: 'Restore rows', title: `Restore rows of ${cluster.name}`, ...about }} />
        )}
        {isRestored && <OperationButton wish={{ command: 'rows undo', verb: 'Undo', title: 'Undo the restore of rows', ...about }} />}
        <OperationButton wish={{ command: 'rows discard', verb: 'Discard', title: 'Discard the comparison', ...about }} />
      </Group>
      {tables.map((table) => (
        <Rows key={table.name} table={table} />
      ))}
    </Stack>
  );
};

const Rows = ({ table: { name, counts, notes, samples } }: { table: Table }): ReactNode => {
  const unlisted = counts.missing + counts.changed + counts.conflict - (samples?.length ?? 0);
  if (notes.length === 0 && unlisted === 0 && !samples?.length) return undefined;
  return (
    <Stack gap={4}>
      <Title order={3}>{name}</Title>
      {notes.map((note) => (
        <Text key={note}>{note}</Text>
      ))}
      {samples !== undefined && samples.length > 0 && (
        <DataTable
          label={`Rows of ${name}`}
          rows={samples.map((sample, place) => ({ ...sample, place }))}
          keyOf={({ place }) => String(place)}
          columns={{
            State: (sample) => <RowState sample={sample} />,
            Key: ({ key }) => <Values values={key} />,
            Then: ({ past }) => <Values values={past} />,
            Now: ({ present = {} }) => <Values values={present} />,
          }}
        />
      )}
      {unlisted > 0 && (
        <Text c="dimmed">{samples ? `And ${unlisted} more.` : 'Rows are shown only with the permissions query.text and credentials.administrator.'}</Text>
      )}
    </Stack>
  );
};

const RowState = ({ sample: { kind, isRestored, problem } }: { sample: Sample }): ReactNode => {
  if (problem !== undefined) return <State look="bad">{`${isRestored ? 'kept' : 'skipped'}: ${PROBLEMS[problem]}`}</State>;
  return <State look={isRestored ? 'good' : kind === 'conflict' ? 'bad' : 'pending'}>{isRestored ? 'restored' : kind}</State>;
};

const Values = ({ values }: { values: Sample['key'] }): ReactNode =>
  Object.entries(values).map(([column, value]) => (
    <Text key={column} size="sm" style={{ overflowWrap: 'anywhere' }}>
      {column} <Code>{JSON.stringify(value)}</Code>
    </Text>
  ));
