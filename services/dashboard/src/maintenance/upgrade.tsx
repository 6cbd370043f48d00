import type { ReactNode } from 'react';
import { answer, api, hasCode, type Cluster, type Schemas } from '../api/client.js';
import { useLive } from '../api/live.js';
import { declarationOf } from '../operations/declarations.js';
import { OperationButton } from '../operations/operation-controls.js';
import { Warning } from '../operations/plan-view.js';
import { inWords, Sentence, showBytes, showDuration, Time } from '../parts/format.js';
import { DataTable, Facts, Link, Loaded, Section } from '../parts/page.js';
import { ComparedQueries } from './compared-queries.js';

const PHASES = {
  copying: 'The data is being copied',
  following: 'They follow the serving nodes',
  'one-way': 'They get no further writes',
  broken: 'Their replication has ended',
} as const;

export const Upgrade = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const { name, version, upgrade, aside } = cluster;
  const start = { command: 'clusters upgrade', verb: 'Upgrade', cluster } as const;
  if (upgrade === undefined) return <MajorVersion cluster={cluster} />;
  const { from, to, phase, since, cause, canRollBack, replication, next } = upgrade;
  const { at, lagMs, lagBytes, retention, problem = cause } = replication ?? {};
  const lag = lagMs === undefined ? lagBytes !== undefined && showBytes(lagBytes) : showDuration(lagMs);
  const actions = (
    <>
      {version === to && (
        <OperationButton
          wish={{ command: 'clusters upgrade --roll-back', verb: 'Roll back', cluster }}
          whyNot={canRollBack ? undefined : 'The old nodes do not have all writes.'}
        />
      )}
      {version !== to && phase === 'following' && <OperationButton wish={{ ...start, input: { version: to } }} />}
      <OperationButton wish={{ command: 'clusters upgrade --finish', verb: 'Finish', title: `Finish the upgrade of ${name}`, cluster, destroys: true }} />
    </>
  );
  return (
    <Section title={`Upgrade from ${from} to ${to}`} description={<Sentence>{next}</Sentence>} actions={actions}>
      {problem !== undefined && <Warning>{problem}</Warning>}
      <Facts>
        {{
          Serving: `Version ${version}`,
          'Standby nodes of the upgrade': (
            <>
              {aside?.nodes.join(', ')}. {PHASES[phase]}, since <Time at={since} exact />.
            </>
          ),
          Lag: at !== undefined && lag !== false && (
            <>
              {lag}, <Time at={at} />
            </>
          ),
          'Retained log': retention,
        }}
      </Facts>
    </Section>
  );
};

const MajorVersion = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const { name, version, newerVersions = [] } = cluster;
  const versions = newerVersions.filter(({ whyNot }) => whyNot === undefined).map((each) => each.version);
  if (versions.length === 0) {
    const why = newerVersions.at(-1)?.whyNot ?? 'This is the newest version.';
    return <Section title="Major version" description={<Sentence>{`It runs version ${version}. ${why}`}</Sentence>} />;
  }
  const choice = { cluster, input: { version: versions[0] }, ask: ['version'], choices: { version: versions } };
  const actions = (
    <>
      <OperationButton wish={{ ...choice, command: 'clusters upgrade --rehearse', verb: 'Rehearse', title: `Rehearse an upgrade of ${name}` }} />
      <OperationButton wish={{ ...choice, command: 'clusters upgrade', verb: 'Upgrade' }} />
    </>
  );
  const description = `It runs version ${version}, and can be upgraded to ${versions.toReversed().join(' or ')}. Rehearse that on a copy first.`;
  return <Section title="Major version" description={description} actions={actions} />;
};

export const RehearsalReport = ({ cluster: { id } }: { cluster: Cluster }): ReactNode => {
  const query = useLive({
    key: ['rehearsal', id],
    load: () => answer(api.GET('/v1/clusters/{cluster}/upgrade/rehearsal', { params: { path: { cluster: id } } })),
    // Its events belong to the temporary copy.
    follows: ({ data: { operationId } }) => typeof operationId === 'string' && operationId.startsWith(declarationOf('clusters upgrade --rehearse').name),
  });
  if (query.isPending || hasCode(query.error, 'no-rehearsal')) return null;
  return (
    <Section title="Last rehearsal">
      <Loaded query={query}>{(report) => <Report {...report} />}</Loaded>
    </Section>
  );
};

const Report = ({ operationId, state, startedAt, from, to, method, failure, phases, statements }: Schemas['Rehearsal']): ReactNode => {
  return (
    <>
      <Facts>
        {{ Upgrade: `${from} to ${to}, ${method}`, Started: <Time at={startedAt} />, Result: <Link to={`/operations/${operationId}`}>{inWords(state)}</Link> }}
      </Facts>
      {failure && <Warning title={`It failed at ${failure.phase}`}>{failure.message}</Warning>}
      <DataTable
        label="Phases"
        rows={phases}
        keyOf={({ name }) => name}
        columns={{ Phase: ({ name }) => inWords(name), Duration: ({ durationMs }) => showDuration(durationMs), Finding: ({ notice }) => notice }}
      />
      <ComparedQueries queries={statements} />
    </>
  );
};
