import { Button, Chip, Group, Paper, Stack, Text } from '@mantine/core';
import type { ReactNode } from 'react';
import type { Schemas } from '../api/client.js';
import { useCluster } from '../clusters/cluster.js';
import { Elapsed, inWords, showDuration, Time } from '../parts/format.js';
import { DataTable, Empty, Link, Loaded, Page, useUrlState } from '../parts/page.js';
import { titleOfKind } from './declarations.js';
import { OperationState, useOperations } from './operation.js';

const STATES = ['running', 'stuck', 'succeeded', 'failed', 'cancelled', 'undone'] as const;
const PAGE = 50;

export const OperationsPage = (): ReactNode => (
  <Page title="Operations" description="Every change to a cluster, newest first.">
    <OperationList />
  </Page>
);

export const OperationsTab = (): ReactNode => <OperationList cluster={useCluster().id} />;

const OperationList = ({ cluster }: { cluster?: string }): ReactNode => {
  const [{ state: wanted, cursor }, change] = useUrlState();
  const state = STATES.find((each) => each === wanted);
  const operations = useOperations({ cluster, state, cursor, limit: PAGE }, { showsSteps: true });
  return (
    <Paper withBorder p="md">
      <Stack gap="sm">
        <Chip.Group value={state ?? ''} onChange={(value) => change({ state: String(value), cursor: undefined })}>
          <Group gap={6} role="radiogroup" aria-label="State">{['', ...STATES].map((each) => <Chip key={each} name="state" value={each} variant="outline">{inWords(each || 'all')}</Chip>)}</Group>
        </Chip.Group>
        <Loaded query={operations}>
          {({ items, nextCursor }) => (
            <>
              {items.length === 0 ? <Empty title={state === undefined ? 'No operation has run yet.' : `No operation is in the state ${state}.`} /> : <Rows items={items} withCluster={cluster === undefined} />}
              <Group gap="xs" justify="flex-end">
                {cursor !== undefined && <Button variant="default" onClick={() => change({ cursor: undefined }, { replace: false })}>Newest</Button>}
                {nextCursor !== undefined && <Button variant="default" onClick={() => change({ cursor: nextCursor }, { replace: false })}>Older</Button>}
              </Group>
            </>
          )}
        </Loaded>
      </Stack>
    </Paper>
  );
};

type OperationRow = Schemas['OperationRow'];

const Rows = ({ items, withCluster }: { items: readonly OperationRow[]; withCluster: boolean }): ReactNode => (
  <DataTable
    label="Operations"
    rows={items}
    keyOf={({ id }) => id}
    columns={{
      Operation: ({ id, kind }) => <Link to={`/operations/${id}`} fw={600}>{titleOfKind(kind)}</Link>,
      ...(withCluster && { Cluster: ({ cluster: { name } }: OperationRow) => <Link to={`/clusters/${name}`}>{name}</Link> }),
      State: ({ state, step }) => <><OperationState state={state} /> {state !== 'succeeded' && step !== undefined && <Text span size="xs" c="dimmed">at {step}</Text>}</>,
      'Requested by': ({ actor, reason }) => <>{actor}{reason !== undefined && <Text size="xs" c="dimmed" lineClamp={2} maw={320}>{reason}</Text>}</>,
      Started: ({ acceptedAt }) => <Time at={acceptedAt} />,
      Duration: ({ acceptedAt, endedAt }) => (endedAt === undefined ? <Elapsed since={acceptedAt} /> : showDuration(Date.parse(endedAt) - Date.parse(acceptedAt))),
    }}
  />
);
