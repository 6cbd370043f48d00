import { Button, Group, Stack, Text, TextInput } from '@mantine/core';
import { useState, type ReactNode } from 'react';
import { answer, api, saveFile, type Cluster, type Schemas } from '../api/client.js';
import { useLive } from '../api/live.js';
import { useCluster } from '../clusters/cluster.js';
import { useRefusal } from '../parts/controls.js';
import { inWords, Sentence, showDuration, State, Time } from '../parts/format.js';
import { readLocalTime, valueOrText } from '../parts/grammar.js';
import { DataTable, Facts, Link, Loaded, Section, useUrlState } from '../parts/page.js';

type Report = Schemas['AvailabilityReport'];

const ROWS_AT_FIRST = 20;
/** The report reads all events of its period, so it is loaded again only after those that end something. */
const ENDS = /^(Operation(Succeeded|Failed|Cancelled|Undone)|Node(Unhealthy|Healthy))$/;

export const AvailabilityReport = ({ cluster: { id, name } }: { cluster: Cluster }): ReactNode => {
  const [{ since, until }, change] = useUrlState();
  const refusal = useRefusal('audit.read');
  const timeOf = (text: string | undefined): string | undefined => (text === undefined ? undefined : valueOrText(text, readLocalTime));
  const report = useLive({
    key: ['availability', id, since, until],
    load: () =>
      answer(api.GET('/v1/clusters/{cluster}/availability', { params: { path: { cluster: id }, query: { since: timeOf(since), until: timeOf(until) } } })),
    follows: ({ stream, type }) => stream.endsWith(id) && ENDS.test(type),
    enabled: refusal === undefined,
  });
  const description = 'When writes were unavailable, and which restores were proven, from the cluster’s events.';
  if (refusal !== undefined)
    return (
      <Section title="Report for auditors" description={description}>
        {refusal}
      </Section>
    );
  const choose = (form: FormData): void => change({ since: (form.get('since') as string).trim(), until: (form.get('until') as string).trim() });
  const download = report.data && (
    <Button variant="default" onClick={() => saveFile(`${name}-availability.json`, JSON.stringify(report.data, undefined, 2))}>
      Download JSON
    </Button>
  );
  return (
    <Section title="Report for auditors" description={description} actions={report.data?.wasDeployed === true && download}>
      <form action={choose}>
        <Group align="flex-end" gap="xs">
          <TextInput name="since" label="Since" placeholder="30d" defaultValue={since} />
          <TextInput name="until" label="Until" placeholder="Now" defaultValue={until} />
          <Button type="submit" variant="default">
            Show period
          </Button>
        </Group>
      </form>
      <Loaded query={report}>{(loaded) => <Contents report={loaded} />}</Loaded>
    </Section>
  );
};

const Contents = ({ report }: { report: Report }): ReactNode => {
  const { since, until, availability, plannedMs, unplannedMs, provenRestores, failedRestores } = report;
  if (!report.wasDeployed) return <Text c="dimmed">The cluster was not deployed in this period.</Text>;
  return (
    <>
      <Facts>
        {{
          Period: (
            <>
              <Time at={since} exact /> to <Time at={until} exact />
            </>
          ),
          // Rounded down, so that a period with an outage never shows 100 %.
          Writable: availability === undefined ? 'Unknown' : `${(Math.floor(availability * 1e6) / 1e4).toFixed(4)} %`,
          Unavailable: `${showDuration(unplannedMs)} unplanned, ${showDuration(plannedMs)} planned`,
          Restores: `${provenRestores} proven, ${failedRestores} failed`,
        }}
      </Facts>
      {report.unknown.map(({ from, to }) => (
        <Text key={from}>
          These figures leave out <Time at={from} exact /> to <Time at={to} exact />: Holdfast was recovered from a backup, and lost the events of that time.
        </Text>
      ))}
      <Entries
        label="Times without writes"
        rows={report.outages}
        columns={{
          From: ({ from }) => <Time at={from} exact />,
          Duration: ({ durationMs }) => showDuration(durationMs),
          Kind: ({ isPlanned }) => <State look={isPlanned ? 'stopped' : 'bad'}>{isPlanned ? 'planned' : 'unplanned'}</State>,
          Cause: ({ cause }) => cause,
        }}
      />
      <Entries
        label="Restores"
        rows={report.restores}
        columns={{
          When: ({ at }) => <Time at={at} exact />,
          Duration: ({ durationMs }) => showDuration(durationMs),
          Outcome: ({ outcome }) => <State look={outcome === 'proven' ? 'good' : 'bad'}>{outcome}</State>,
          Backup: ({ backupId, fromSecond }) => `${backupId}${fromSecond ? ', from the second repository' : ''}`,
        }}
      />
      <Entries
        label="Past drills"
        rows={report.drills}
        columns={{
          When: ({ at }) => <Time at={at} exact />,
          Measured: ({ durationMs, isDirect }) => (durationMs === undefined ? 'Nothing' : `${showDuration(durationMs)}${isDirect ? ', at the primary' : ''}`),
          Outcome: ({ outcome }) => <State look={outcome === 'succeeded' ? 'good' : 'bad'}>{outcome}</State>,
          Drill: ({ drill, operationId, problem }) => (
            <>
              <Link underline="always" to={`/operations/${operationId}`}>
                {inWords(drill)}
              </Link>{' '}
              {problem !== undefined && <Sentence>{problem}</Sentence>}
            </>
          ),
        }}
      />
    </>
  );
};

interface EntriesProps<Row> {
  readonly label: string;
  /** Oldest first. */
  readonly rows: readonly Row[];
  readonly columns: Readonly<Record<string, (row: Row) => ReactNode>>;
}

const Entries = <Row extends { readonly events: readonly Schemas['EventReference'][] }>({ label, rows, columns }: EntriesProps<Row>): ReactNode => {
  const [count, setCount] = useState(ROWS_AT_FIRST);
  const { id } = useCluster();
  const shown = rows.slice(-count).reverse();
  const Events = ({ events }: Row): ReactNode =>
    events.map((event) => (
      <div key={event.id}>
        <Link to={`/clusters/${id}/audit`} search={{ type: event.type, since: event.at, until: new Date(Date.parse(event.at) + 1).toISOString() }}>
          {inWords(event.type)}
        </Link>
      </div>
    ));
  return (
    <Stack gap={4} align="stretch">
      <Text fw={600}>{label}</Text>
      {rows.length === 0 ? (
        <Text c="dimmed">None in this period.</Text>
      ) : (
        <DataTable label={label} rows={shown} keyOf={(row) => String(rows.indexOf(row))} columns={{ ...columns, Events }} />
      )}
      {rows.length > count && (
        <Button variant="subtle" onClick={() => setCount(count * 5)}>
          Show earlier ones
        </Button>
      )}
    </Stack>
  );
};
