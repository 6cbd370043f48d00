import { Code, Group, Stack } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api, type Cluster, type Schemas } from '../api/client.js';
import { aboutCluster, useLive } from '../api/live.js';
import { OperationButton } from '../operations/operation-controls.js';
import { Copyable } from '../parts/controls.js';
import { showBytes, showDuration } from '../parts/format.js';
import { DataTable, Facts, Problem, Section, useUrlState } from '../parts/page.js';
import { ShowCredentials } from './connect.js';

type Capture = Schemas['ChangeCapture'];

const OFFER = 'Lets tools such as Debezium read every change, using a dedicated login.';

/** Absent where the engine or mode has no change data capture, and while the past is shown. */
export const ChangeCapture = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const [{ at }] = useUrlState();
  const path = { cluster: cluster.id };
  const { data: capture, error } = useLive({
    key: ['cdc', cluster.id],
    load: ({ signal }) => answer(api.GET('/v1/clusters/{cluster}/cdc', { params: { path }, signal })),
    follows: aboutCluster(cluster.id),
    isVolatile: true,
  });
  if (at !== undefined || capture?.whyNot !== undefined) return null;
  if (capture === undefined) return <Problem error={error} />;
  const hasSlots = capture.source === 'slots';
  const fields = ['publications', 'slots', 'database', 'plugin'];
  const enable = { command: 'clusters cdc enable', cluster, ...(hasSlots ? { ask: fields } : { omit: fields }) } as const;
  const again = hasSlots
    ? { verb: 'Add slots', title: `Add slots to ${cluster.name}` }
    : { verb: 'Update privileges', title: `Update the privileges for capture in ${cluster.name}` };
  const words = capture.enabled ? again : { verb: 'Enable capture', title: `Enable change data capture of ${cluster.name}` };
  const actions = (
    <Group gap="xs">
      <OperationButton wish={{ ...enable, ...words }} />
      {capture.enabled && (
        <OperationButton
          wish={{ command: 'clusters cdc disable', verb: 'Disable capture', title: `Disable change data capture of ${cluster.name}`, cluster, destroys: true }}
        />
      )}
    </Group>
  );
  return (
    <Section title="Change data capture" description={capture.enabled ? capture.problem : OFFER} actions={actions}>
      {capture.enabled && (
        <Stack gap="xs">
          <State capture={capture} />
          <Slots cluster={cluster} slots={capture.slots ?? []} />
          <ShowCredentials cluster={cluster} user="holdfast_cdc" what="the capture login" />
        </Stack>
      )}
    </Section>
  );
};

const State = ({ capture: { user, address, hosts, survivesFailover, publications = [], binaryLog: log } }: { capture: Capture }): ReactNode => (
  <Facts>
    {{
      User: user,
      Address: address && <Copyable text={`${address.host}:${address.port}`} what="the address for capture tools" />,
      'All nodes': hosts && `${hosts.join(', ')}: the address can move to each`,
      'After a failover': survivesFailover === true ? 'Consumers can resume on the new primary.' : 'Consumers need a new slot and a new snapshot.',
      Publications: publications.map(({ name, database }) => `${name} in ${database}`).join(', ') || undefined,
      Position: log && <Code>{log.position}</Code>,
      'Binary log': log && `${showBytes(log.sizeBytes)}, kept for ${showDuration(log.retentionMs)}, or less when the disk is nearly full.`,
      Consumers: log && `${log.consumerCount}${log.problem === undefined ? '' : `. ${log.problem}`}`,
    }}
  </Facts>
);

const Slots = ({ cluster, slots }: { cluster: Cluster; slots: NonNullable<Capture['slots']> }): ReactNode =>
  slots.length > 0 && (
    <DataTable
      label="Replication slots"
      rows={slots}
      keyOf={({ name }) => name}
      columns={{
        Slot: ({ name }) => <Code>{name}</Code>,
        Database: ({ database }) => database,
        State: ({ isLost, isActive, problem }) => [isLost ? 'Lost.' : isActive ? 'Active.' : 'No consumer.', problem].join(' '),
        'Retained log': ({ retainedBytes }) => showBytes(retainedBytes),
        Actions: ({ name: slot }) => (
          <OperationButton
            size="xs"
            aria-label={`Drop ${slot}`}
            wish={{ command: 'clusters cdc drop-slot', verb: 'Drop', title: `Drop the slot ${slot}`, cluster, input: { slot }, destroys: true }}
          />
        ),
      }}
    />
  );
