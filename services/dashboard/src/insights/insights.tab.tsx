import { Stack } from '@mantine/core';
import type { ReactNode } from 'react';
import { useCluster } from '../clusters/cluster.js';
import { LoadHistory } from '../load/load-history.js';
import { Findings } from './findings.js';

export const InsightsTab = (): ReactNode => {
  const cluster = useCluster();
  return (
    <Stack gap="lg">
      <Findings cluster={cluster} />
      <LoadHistory cluster={cluster} />
    </Stack>
  );
};
