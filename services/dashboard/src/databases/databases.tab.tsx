import { Stack } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api, hasCode } from '../api/client.js';
import { useLive } from '../api/live.js';
import { useCluster } from '../clusters/cluster.js';
import { modeOf } from '../clusters/modes.js';
import { Empty } from '../parts/page.js';
import { SqlConsole } from './console.js';
import { Databases, Users } from './objects.js';
import { ExpensiveStatements, RunningQueries } from './queries.js';
import { SchemaChanges } from './schema-changes.js';

export const DatabasesTab = (): ReactNode => {
  const cluster = useCluster();
  const { error } = useLive({
    key: ['has-databases', cluster.id],
    load: ({ signal }) => answer(api.GET('/v1/clusters/{cluster}/databases', { params: { path: { cluster: cluster.id }, query: { limit: '1' } }, signal })),
    follows: ({ type }) => ['ClusterDeployed', 'ClusterStarted', 'ClusterStopped'].includes(type),
  });
  if (hasCode(error, 'not-an-sql-engine') || hasCode(error, 'cluster-not-running')) return <Empty title="No databases to show">{error.message}</Empty>;
  return (
    <Stack gap="lg">
      <SqlConsole cluster={cluster} />
      {modeOf(cluster).hasOnePrimary && <SchemaChanges cluster={cluster} />}
      <Databases cluster={cluster} />
      <Users cluster={cluster} />
      <RunningQueries cluster={cluster} />
      <ExpensiveStatements cluster={cluster} />
    </Stack>
  );
};
