import { Button, Group, NativeSelect, Stack, Text, TextInput } from '@mantine/core';
import { notifications } from '@mantine/notifications';
import { useState, type ReactNode } from 'react';
import { answer, api, type Cluster, type Schemas } from '../api/client.js';
import { useChange, useLive } from '../api/live.js';
import { Copyable } from '../parts/controls.js';
import { FormButton } from '../parts/form-button.js';
import { showDuration } from '../parts/format.js';
import { DataTable, Loaded, Section } from '../parts/page.js';
import { Name, QueryText } from './server-text.js';

type Query = Schemas['RunningQueries']['items'][number];
type Order = 'total' | 'mean' | 'calls';

const ONE_LINE = { whiteSpace: 'nowrap' } as const;

/** Most statements take less than a millisecond. */
export const showMs = (ms: number): string => (ms < 1_000 ? `${Number(ms.toPrecision(3))} ms` : showDuration(ms));

const NodeChoice = ({
  cluster,
  label,
  usual,
  change,
}: {
  cluster: Cluster;
  label: string;
  usual: string;
  change: (node: string | undefined) => void;
}): ReactNode => (
  <NativeSelect
    aria-label={label}
    data={[{ value: '', label: usual }, ...cluster.nodes.map(({ name }) => name)]}
    onChange={({ target }) => change(target.value || undefined)}
  />
);

/** The list is read again only on request, so that no row moves while somebody reaches for its button. */
export const RunningQueries = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const [node, setNode] = useState<string>();
  const query = useLive({
    key: ['queries', cluster.id, node],
    load: ({ signal }) => answer(api.GET('/v1/clusters/{cluster}/queries', { params: { path: { cluster: cluster.id }, query: { node } }, signal })),
    isVolatile: true,
  });
  const actions = (
    <Group gap="xs">
      <NodeChoice cluster={cluster} label="Node of the queries" usual="All nodes" change={setNode} />
      <Button variant="default" onClick={() => void query.refetch()}>
        Refresh
      </Button>
    </Group>
  );
  return (
    <Section title="Running queries" description="Longest first." actions={actions}>
      <Loaded query={query}>
        {({ items, hasMore, problems }) => (
          <Stack gap="xs">
            {items.length > 0 && (
              <DataTable
                label="Running queries"
                rows={items}
                keyOf={({ id }) => id}
                columns={{
                  Query: ({ text }) => <QueryText text={text} />,
                  Duration: ({ durationMs }) => <span style={ONE_LINE}>{showMs(durationMs)}</span>,
                  State: ({ state }) => state,
                  User: ({ user }) => <Name>{user}</Name>,
                  Database: ({ database }) => <Name>{database}</Name>,
                  Node: (row) => <span style={ONE_LINE}>{row.node}</span>,
                  Actions: (row) => <Cancel cluster={cluster} query={row} />,
                }}
              />
            )}
            <Text size="sm" c="dimmed">
              {[items.length === 0 && 'No query is running.', hasMore && 'Shorter queries are not shown.', ...problems].filter(Boolean).join(' ')}
            </Text>
          </Stack>
        )}
      </Loaded>
    </Section>
  );
};

const Cancel = ({ cluster, query: { id, text, canCancel } }: { cluster: Cluster; query: Query }): ReactNode => {
  const cancel = useChange(
    async (reason: string) => {
      const body = { id, ...(reason !== '' && { reason }) };
      const { cancelled } = await answer(api.POST('/v1/clusters/{cluster}/queries/cancel', { params: { path: { cluster: cluster.id } }, body }));
      notifications.show({ message: cancelled ? 'The query was cancelled.' : 'The query had already ended.', role: 'status' });
    },
    ['queries', cluster.id],
  );
  return (
    <FormButton
      label="Cancel"
      title="Cancel the query"
      verb="Cancel the query"
      permission="query.cancel"
      whyNot={canCancel ? undefined : 'It is an idle transaction, or has only just started.'}
      hint="The client gets an error and stays connected. If the query has ended meanwhile, nothing is cancelled."
      change={cancel}
      submit={(form) => form('reason')}
    >
      <div>
        <QueryText text={text} />
      </div>
      <TextInput name="reason" label="Reason (optional)" placeholder="Saved in the audit log" maxLength={500} data-autofocus />
    </FormButton>
  );
};

const ORDERS: { value: Order; label: string }[] = [
  { value: 'total', label: 'By total time' },
  { value: 'mean', label: 'By mean time' },
  { value: 'calls', label: 'By calls' },
];

export const ExpensiveStatements = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const [node, setNode] = useState<string>();
  const [order, setOrder] = useState<Order>('total');
  const query = useLive({
    key: ['statements', cluster.id, node, order],
    load: ({ signal }) => answer(api.GET('/v1/clusters/{cluster}/queries/top', { params: { path: { cluster: cluster.id }, query: { node, order } }, signal })),
    isVolatile: true,
  });
  const actions = (
    <Group gap="xs">
      <NodeChoice cluster={cluster} label="Node of the statements" usual="Primary" change={setNode} />
      <NativeSelect aria-label="Order of the statements" data={ORDERS} onChange={({ target }) => setOrder(target.value as Order)} />
    </Group>
  );
  return (
    <Section title="Most expensive statements" description="Totals for one node since its statistics were last reset." actions={actions}>
      <Loaded query={query}>
        {({ items, howToEnable }) =>
          items.length === 0 ? (
            <Advice text={howToEnable ?? 'No statement is recorded yet.'} />
          ) : (
            <DataTable
              label="Most expensive statements"
              rows={items}
              keyOf={({ id }) => id}
              columns={{
                Statement: ({ text }) => <QueryText text={text} />,
                'Total time': ({ totalMs }) => showMs(totalMs),
                'Mean time': ({ meanMs }) => showMs(meanMs),
                Calls: ({ calls }) => calls.toLocaleString('en'),
                Rows: ({ rows }) => rows.toLocaleString('en'),
                Database: ({ database }) => <Name>{database}</Name>,
              }}
            />
          )
        }
      </Loaded>
    </Section>
  );
};

/** The commands after "run:" are offered for copying. */
export const Advice = ({ text }: { text: string }): ReactNode => {
  const [sentence, commands] = text.split(/(?<=run:) /);
  return (
    <Stack gap="xs">
      <Text size="sm">{sentence}</Text>
      {commands?.split(' and then ').map((command) => (
        <Copyable key={command} block text={command} what="the command" />
      ))}
    </Stack>
  );
};
