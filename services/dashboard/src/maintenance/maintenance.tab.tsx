import { DAY_MS, GIB } from '@holdfast/domain/grammar';
import { Text, TextInput } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api, type Cluster } from '../api/client.js';
import { useChange } from '../api/live.js';
import { useCluster } from '../clusters/cluster.js';
import { modeOf } from '../clusters/modes.js';
import { useSettings } from '../clusters/settings-rows.js';
import { OperationButton } from '../operations/operation-controls.js';
import { FormButton } from '../parts/form-button.js';
import { showBytes, Time } from '../parts/format.js';
import { readDuration, readSize, valueOrText } from '../parts/grammar.js';
import { DataTable, Row, Section } from '../parts/page.js';
import { RehearsalReport, Upgrade } from './upgrade.js';
import { WeeklyWindow } from './weekly-window.js';

export const MaintenanceTab = (): ReactNode => {
  const cluster = useCluster();
  return (
    <>
      <Updates cluster={cluster} />
      {cluster.peers === undefined && <Upgrade cluster={cluster} />}
      <RehearsalReport cluster={cluster} />
      <WeeklyWindow cluster={cluster} />
      <Section title="Size and copies">
        <div className="rows">
          <Row title="Size" description={[...new Set(cluster.nodes.map(({ cloud, plan }) => cloud?.size ?? plan))].join(', ')}>
            <OperationButton wish={{ command: 'clusters resize', verb: 'Resize', cluster }} />
          </Row>
          <DiskLimit cluster={cluster} />
          <Replication cluster={cluster} />
          <Row title="Clone" description={cluster.peers?.restoreGives ?? 'A new cluster with this one’s data, as it is now or was at a time.'}>
            <OperationButton wish={{ command: 'clusters clone', verb: 'Clone', cluster }} whyNot={cluster.standby && `Clone ${cluster.standby.source.name}.`} />
          </Row>
          <Expiry cluster={cluster} />
        </div>
      </Section>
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

const DiskLimit = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const { diskLimitBytes: limit } = cluster;
  const change = useSettings(cluster);
  if (limit === undefined) return null;
  return (
    <Row
      title="Disk growth"
      description={limit === 0 ? 'Disks do not grow automatically.' : `Each node’s disk grows automatically, up to ${showBytes(limit)}.`}
    >
      <FormButton
        label="Set disk limit"
        title="Disk growth"
        permission="cluster.resize"
        change={change}
        submit={(form) => ({ diskLimitBytes: valueOrText(form('limit'), (text) => readSize(text, GIB)) })}
      >
        <TextInput
          name="limit"
          label="Largest disk, in GiB"
          description="Or a size such as 1TB. 0 turns growth off. Where the disk comes with the machine type, growth restarts the nodes, in a window if it can."
          required
          data-autofocus
          defaultValue={limit / GIB}
        />
      </FormButton>
    </Row>
  );
};

const Replication = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const { isSingleNode, agreesOnCommits } = modeOf(cluster);
  if (isSingleNode || agreesOnCommits || cluster.peers) return null;
  const to = cluster.replication === 'sync' ? 'async' : 'sync';
  const word = to === 'sync' ? 'synchronous' : 'asynchronous';
  return (
    <Row title="Replication" description={to === 'async' ? 'Synchronous: writes need a replica.' : 'Asynchronous: a failover can lose the last writes.'}>
      <OperationButton wish={{ command: 'clusters set-replication', verb: `Make ${word}`, title: `Make ${cluster.name} ${word}`, cluster, input: { to } }} />
    </Row>
  );
};

const Expiry = ({ cluster: { id, clonedFrom, deleteAt } }: { cluster: Cluster }): ReactNode => {
  const params = { path: { cluster: id } };
  const change = useChange((period: string) =>
    period === ''
      ? answer(api.DELETE('/v1/clusters/{cluster}/expiry', { params }))
      : answer(api.PUT('/v1/clusters/{cluster}/expiry', { params, body: { deleteAfterMs: valueOrText(period, (text) => readDuration(text, DAY_MS)) } })),
  );
  if (clonedFrom === undefined) return null;
  return (
    <Row
      title="Automatic deletion"
      description={
        <>
          This clone of {clonedFrom.name} is{' '}
          {deleteAt === undefined ? (
            'kept'
          ) : (
            <>
              deleted at <Time at={deleteAt} exact />
            </>
          )}
          .
        </>
      }
    >
      <FormButton label="Change period" title="Automatic deletion" permission="cluster.clone" change={change} submit={(form) => form('period')}>
        <TextInput name="period" label="Days from now" description="Or a duration such as 12h. Leave it empty to keep the clone." data-autofocus />
      </FormButton>
    </Row>
  );
};
