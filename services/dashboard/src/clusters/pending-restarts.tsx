import { Alert, Code, Stack, Text } from '@mantine/core';
import type { ReactNode } from 'react';
import type { Cluster } from '../api/client.js';
import { OperationButton } from '../operations/operation-controls.js';

/** Names the parameters that servers do not run with yet, and offers the restart. */
export const PendingRestarts = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const waiting = cluster.nodes.filter(({ health }) => health?.pendingRestart !== undefined);
  if (waiting.length === 0) return null;
  const wish = { command: 'clusters configure', title: `Restart servers of ${cluster.name}`, cluster, verb: 'Restart servers' } as const;
  return (
    <Alert color="yellow" title="Restart pending" role="status" mb="sm">
      <Stack gap="xs" align="flex-start">
        {waiting.map(({ id, name, health }) => (
          <Text key={id} size="sm">
            Not applied on {name} yet: <Code>{health?.pendingRestart?.join(', ')}</Code>
          </Text>
        ))}
        <OperationButton size="xs" wish={{ ...wish, input: { restart: true }, omit: ['set', 'unset', 'resetPassword', 'switchover', 'allowDataLoss'] }} />
      </Stack>
    </Alert>
  );
};
