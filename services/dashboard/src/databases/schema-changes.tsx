import { List } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api, hasCode, type Cluster, type Schemas } from '../api/client.js';
import { useLive } from '../api/live.js';
import { block, ComparedQueries } from '../maintenance/compared-queries.js';
import { OperationButton } from '../operations/operation-controls.js';
import { Warning } from '../operations/plan-view.js';
import { inWords, showDuration, Time } from '../parts/format.js';
import { effectsInWords } from '../parts/grammar.js';
import { DataTable, Facts, Link, Loaded, Section } from '../parts/page.js';

const STATES = { failed: 'It failed on the copy', rehearsed: 'Ready to apply', begun: 'Begun, and not complete', applied: 'Applied' } as const;

export const SchemaChanges = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const query = useLive({
    key: ['schema-rehearsal', cluster.id],
    load: ({ signal }) => answer(api.GET('/v1/clusters/{cluster}/schema/rehearsal', { params: { path: { cluster: cluster.id } }, signal })),
    follows: ({ type, data: { clusterId } }) => clusterId === cluster.id && /^(?:SchemaChange|OperationFailed)/.test(type),
  });
  const { id: rehearsalId, state } = { ...query.data };
  const actions = (
    <>
      <OperationButton wish={{ command: 'schema rehearse', verb: 'Rehearse', title: 'Rehearse a schema change', cluster, ask: ['sql', 'database', 'user'] }} />
      {(state === 'rehearsed' || state === 'begun') && (
        <OperationButton wish={{ command: 'schema apply', verb: 'Apply', title: 'Apply the schema change', cluster, input: { rehearsalId } }} />
      )}
    </>
  );
  return (
    <Section title="Schema change" description="SQL runs on a copy first. You then approve what it did there." actions={actions}>
      {!hasCode(query.error, 'no-rehearsal') && <Loaded query={query}>{(report) => <Report {...report} />}</Loaded>}
    </Section>
  );
};

const Report = ({ id, at, state, user, database, failure, statements, queries }: Schemas['SchemaRehearsal']): ReactNode => (
  <>
    <Facts>
      {{
        State: STATES[state],
        Rehearsed: (
          <Link to={`/operations/${id}`}>
            <Time at={at} />
          </Link>
        ),
        'Runs as': `${user}, in the database ${database}`,
      }}
    </Facts>
    {failure && <Warning title={`Line ${failure.line} failed with the code ${failure.code}`}>{failure.message ?? 'You may not see its message.'}</Warning>}
    {statements.length > 0 && (
      <DataTable
        label="Statements of the file"
        rows={statements.map((statement, index) => ({ ...statement, key: String(index) }))}
        keyOf={({ key }) => key}
        columns={{
          Line: ({ line }) => line,
          Statement: ({ text, summary }) => block(text ?? summary),
          'Time on the copy': ({ durationMs }) => showDuration(durationMs),
          Effects: (statement) => (
            <List size="sm">
              {effectsInWords(statement).map((effect) => (
                <List.Item key={effect}>{effect}</List.Item>
              ))}
            </List>
          ),
          State: (statement) => inWords(statement.state),
        }}
      />
    )}
    {state !== 'failed' && <ComparedQueries queries={queries} />}
  </>
);
