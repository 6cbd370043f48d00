import { Text } from '@mantine/core';
import type { ReactNode } from 'react';
import type { Cluster } from '../api/client.js';
import { useCluster } from '../clusters/cluster.js';
import { OperationButton } from '../operations/operation-controls.js';
import { Time } from '../parts/format.js';
import { DataTable, Section } from '../parts/page.js';
import { MaintenanceMode } from './maintenance-mode.js';
import { RehearsalReport, Upgrade } from './upgrade.js';
import { WeeklyWindow } from './weekly-window.js';

export const MaintenanceTab = (): ReactNode => {
  const cluster = useCluster();
  return (
    <>
      <MaintenanceMode cluster={cluster} />
      <Updates cluster={cluster} />
      {cluster.peers === undefined && <Upgrade cluster={cluster} />}
      <RehearsalReport cluster={cluster} />
      <WeeklyWindow cluster={cluster} />
    </>
  );
};

const Updates = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const { nodes, endpointSoftware } = cluster;
  const actions = (
    <>
      <OperationButton wish={{ command: 'clusters update', verb: 'Update', cluster }} />
      <OperationButton wish={{ command: 'clusters reboot', verb: 'Reboot all nodes', title: `Reboot all nodes of ${cluster.name}`, cluster }} />
    </>
  );
  return (
    <Section title="Updates" description="Minor versions and security fixes." actions={actions}>
      <DataTable
        label="Updates"
        rows={[...nodes, ...(endpointSoftware ? [{ name: 'Endpoint', software: endpointSoftware }] : [])]}
        keyOf={({ name }) => name}
        columns={{
          Machine: ({ name }) => name,
          Version: ({ software }) => software?.runningVersion,
          Pending: ({ software }) => (
            <>
              {software?.pending === undefined ? 'Unknown' : (software.pending.summary ?? 'Nothing')}
              <Text c="dimmed" size="xs">
                {[software?.checkProblem ?? [], software?.pending?.leftOut ?? []].flat().join(' ')}
              </Text>
            </>
          ),
          Checked: ({ software }) => (software?.checkedAt === undefined ? 'Not yet' : <Time at={software.checkedAt} />),
        }}
      />
    </Section>
  );
};
