import { Code, Group, Progress, ScrollArea, Stack, Stepper, Text } from '@mantine/core';
import { useMediaQuery, useThrottledCallback } from '@mantine/hooks';
import type { ReactNode } from 'react';
import { answer, api, type Cluster, type Schemas } from '../api/client.js';
import { aboutCluster, queryClient, useLive, useServerEvents } from '../api/live.js';
import { useCluster } from '../clusters/cluster.js';
import type { Command, OperationWish } from '../operations/declarations.js';
import { OperationButton } from '../operations/operation-controls.js';
import { Warning } from '../operations/plan-view.js';
import { useSession } from '../parts/controls.js';
import { inWords, plural, showBytes, showDuration, State, Time, type Look } from '../parts/format.js';
import { DataTable, Empty, Facts, Loaded, Section } from '../parts/page.js';
import { modeOf } from '../clusters/modes.js';
import { Checks } from './checks.js';

type Migration = NonNullable<Schemas['Migration']['migration']>;

const READING_MS = 2_000;
const STEPS: Readonly<Record<Migration['phase'], number>> = { cancelled: 0, configured: 1, copying: 2, replicating: 3, waiting: 3, 'cut-over': 4, finished: 5 };
const MEANINGS: Readonly<Partial<Record<Migration['phase'], string>>> = {
  configured: 'Run the checks, which change nothing, and then migrate.',
  copying: 'The source keeps serving clients. To stop the copy, cancel its operation.',
  replicating: 'The cluster replicates from the source. Compare the data, and cut over when it matches.',
  waiting: 'Everything is copied during the cut-over, while writes are paused.',
  'cut-over': 'Writes now go to this cluster. Finish when you no longer need to roll back.',
  finished: 'The source refuses writes, and can be shut down.',
};
const SOURCE_FIELDS = ['port', 'user', 'password', 'tls'];

export const MigrationTab = (): ReactNode => {
  const cluster = useCluster();
  const params = { path: { cluster: cluster.id } };
  const view = useLive({ key: ['migration', cluster.id], load: () => answer(api.GET('/v1/clusters/{cluster}/migrations/current', { params })), follows: aboutCluster(cluster.id) });
  // Progress and lag are no facts. They are read again with the samples of the nodes.
  const readAgain = useThrottledCallback(() => void queryClient.invalidateQueries({ queryKey: ['migration', cluster.id] }, { cancelRefetch: false }), READING_MS);
  useServerEvents('sample', () => cluster.migration && readAgain(), cluster.migration && ['samples', cluster.id]);
  const isNarrow = useMediaQuery('(max-width: 62em)');
  const configure = <OperationButton variant="filled" wish={{ cluster, command: 'migrations configure', verb: 'Configure', title: 'Save the source', ask: SOURCE_FIELDS }} whyNot={whyNoMigration(cluster)} />;
  return (
    <Loaded query={view}>
      {({ migration }) =>
        migration === undefined || migration.phase === 'cancelled' ? (
          <Empty title="Move a database here" action={configure}>
            The source keeps serving while it is copied. You then compare the data, and cut over with a short write pause.
          </Empty>
        ) : (
          <Stack>
            <Section title={inWords(migration.phase)} description={MEANINGS[migration.phase]} actions={<Actions cluster={cluster} migration={migration} />}>
              <Stack>
                <Stepper size="sm" active={STEPS[migration.phase] + Number(migration.phase === 'configured' && isFit(migration))} orientation={isNarrow ? 'vertical' : 'horizontal'} allowNextStepsSelect={false}>
                  {['Configure', 'Validate', 'Migrate', 'Cut over', 'Finish'].map((label) => <Stepper.Step key={label} label={label} allowStepClick={false} />)}
                </Stepper>
                {migration.interruption !== undefined && <Warning title="Interrupted">{migration.interruption}</Warning>}
                <Summary migration={migration} name={cluster.name} />
              </Stack>
            </Section>
            {migration.progress && migration.progress.tablesDone < migration.progress.tableCount && cluster.operation && <Tables progress={migration.progress} isFiles={migration.validation?.method === 'fast' && migration.progress.work === 'copy'} />}
            {migration.comparison && <Comparison comparison={migration.comparison} />}
            {migration.validation && migration.writer === undefined && migration.phase !== 'finished' && <Checks validation={migration.validation} />}
            <Logs cluster={cluster} />
          </Stack>
        )
      }
    </Loaded>
  );
};

const whyNoMigration = ({ engine, mode }: Cluster): string | undefined =>
  modeOf({ engine, mode }).hasOnePrimary ? undefined : 'You can only migrate into a cluster with one primary.';
const isFit = ({ validation }: Migration): boolean => validation?.checks.every(({ level }) => level !== 'red') === true;

const Actions = ({ cluster, migration }: { cluster: Cluster; migration: Migration }): ReactNode => {
  const { phase, source, validation, comparison, canRollBack, replication } = migration;
  const button = (command: Command, verb: string, { isNext = false, whyNot, ...wish }: Partial<OperationWish> & { isNext?: boolean; whyNot?: string | false } = {}): ReactNode => (
    <OperationButton variant={isNext ? 'filled' : 'default'} wish={{ cluster, command, verb, ...wish }} whyNot={whyNot === false ? undefined : whyNot} />
  );
  const accept = validation?.checks.filter(({ level }) => level === 'amber').map(({ id }) => id) ?? [];
  const isEqual = phase === 'waiting' || comparison?.differingTables === 0;
  return (
    <Group gap="xs">
      {phase === 'configured' && (
        <>
          {button('migrations configure', 'Change source', { title: 'Save the source', input: source, ask: ['host', ...SOURCE_FIELDS, 'databases', 'excludedTables'] })}
          {button('migrations validate', 'Run checks', { title: 'Check the source', isNext: !isFit(migration) })}
          {button('migrations start', 'Migrate', { title: `Migrate into ${cluster.name}`, input: { accept }, ask: ['forward'], typeName: accept.length > 0, isNext: isFit(migration), whyNot: !isFit(migration) && 'Run the checks, and fix those that fail.' })}
        </>
      )}
      {replication && button('migrations compare', 'Compare', { isNext: !isEqual })}
      {(phase === 'replicating' || phase === 'waiting') && button('migrations cut-over', 'Cut over', { title: `Cut over to ${cluster.name}`, isNext: isEqual })}
      {phase === 'cut-over' && button('migrations roll-back', 'Roll back', { whyNot: !canRollBack && 'The source does not replicate from the cluster.' })}
      {phase === 'cut-over' && button('migrations finish', 'Finish', { title: 'Finish the migration', isNext: true })}
      {['configured', 'replicating', 'waiting'].includes(phase) && button('migrations cancel', 'Cancel migration', { title: 'Cancel the migration', destroys: true })}
    </Group>
  );
};

const REPLICATION_LOOKS: Readonly<Record<string, Look>> = { streaming: 'good', broken: 'bad', unknown: 'unknown' };

const Summary = ({ migration: { phase, source, validation, writer, forwardsTo, replication }, name }: { migration: Migration; name: string }): ReactNode => (
  <Facts>
    {{
      Source: [`${source.host}:${source.port}`, validation?.sourceVersion, validation?.sizeBytes !== undefined && showBytes(validation.sizeBytes), `TLS ${source.tls}`].filter(Boolean).join(' · '),
      ...(validation && { Method: `${inWords(validation.method)}${validation.copyMs === undefined || !['configured', 'waiting'].includes(phase) ? '' : `; the copy takes about ${showDuration(validation.copyMs)}`}` }),
      ...(writer && { 'Writes go to': writer === 'target' ? name : `The source${forwardsTo === undefined ? '' : ', also through the read-write address'}` }),
      ...(replication && {
        Replication: (
          <Group gap="xs">
            <State look={REPLICATION_LOOKS[replication.state] ?? 'unknown'}>{replication.state}</State>
            {replication.problemSince !== undefined && <Time at={replication.problemSince} />}
            {[replication.problem, replication.lagBytes !== undefined && `${showBytes(replication.lagBytes)} behind`, replication.lagMs !== undefined && `lag ${showDuration(replication.lagMs)}`].filter(Boolean).join(' · ')}
          </Group>
        ),
      }),
      ...(replication?.retention !== undefined && { [writer === 'target' ? 'Reverse replication' : 'Retained log']: replication.retention }),
    }}
  </Facts>
);

const Tables = ({ progress, isFiles }: { progress: NonNullable<Migration['progress']>; isFiles: boolean }): ReactNode => {
  const { work, tablesDone, tableCount, bytes, rowsPerSecond, remainingMs, tables } = progress;
  const rate = [`${tablesDone} of ${plural(tableCount, isFiles ? 'node' : 'table')}`, showBytes(bytes), !isFiles && `${plural(rowsPerSecond, 'row')} a second`, remainingMs !== undefined && `about ${showDuration(remainingMs)} left`];
  return (
    <Section title={work === 'copy' ? 'Copying' : 'Comparing'} description={rate.filter(Boolean).join(' · ')}>
      <DataTable
        label="Tables"
        rows={tables.filter(({ state }) => state !== 'done').slice(0, 20)}
        keyOf={({ name }) => name}
        columns={{
          [isFiles ? 'Copy' : 'Table']: ({ name }) => name,
          [isFiles ? 'Size' : 'Rows']: (each) => (isFiles ? `${showBytes(each.bytes)} of about ${showBytes(each.totalBytes)}` : `${each.rows.toLocaleString('en')} of about ${each.totalRows.toLocaleString('en')}`),
          Progress: (each) => <Progress miw={120} aria-label={`Progress of ${each.name}`} value={Math.min(100, 100 * (isFiles ? each.bytes / Math.max(each.totalBytes, 1) : each.rows / Math.max(each.totalRows, 1)))} />,
        }}
      />
    </Section>
  );
};

const Comparison = ({ comparison: { at, tables, rows, differingTables, differences, skipped } }: { comparison: NonNullable<Migration['comparison']> }): ReactNode => (
  <Section title="Comparison" description={<>{differingTables === 0 ? `${plural(rows, 'row')} in ${plural(tables, 'table')} ${rows === 1 ? 'was' : 'were'} equal` : `${differingTables} of ${plural(tables, 'table')} differed`} <Time at={at} />.</>}>
    {differences.length > 0 && (
      <DataTable label="Differences" rows={differences} keyOf={({ table, problem }) => table + problem} columns={{ Table: ({ table }) => table, Difference: ({ problem }) => problem, Keys: ({ keys = [] }) => keys.map(({ key, is }) => `${key} (${is})`).join(', ') }} />
    )}
    {skipped.map((why) => <Text key={why} size="sm">Not compared: {why}</Text>)}
  </Section>
);

const Logs = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const enabled = useSession().permissions.includes('migration.logs');
  const params = { path: { cluster: cluster.id }, query: { limit: 5_000 } };
  const logs = useLive({ key: ['migration', cluster.id, 'logs'], load: () => answer(api.GET('/v1/clusters/{cluster}/migrations/current/logs', { params })), follows: aboutCluster(cluster.id), enabled });
  const items = logs.data?.items ?? [];
  return (
    items.length > 0 && (
      <Section title="Migration logs" description="Newest first.">
        <ScrollArea.Autosize mah={320} viewportProps={{ tabIndex: 0, role: 'log', 'aria-label': 'Migration logs', 'aria-live': 'off' }}>
          <Code block style={{ whiteSpace: 'pre-wrap', overflowWrap: 'anywhere' }}>{items.toReversed().map(({ at, side, level, text }) => `${at} ${side} ${level}: ${text}`).join('\n')}</Code>
        </ScrollArea.Autosize>
      </Section>
    )
  );
};
