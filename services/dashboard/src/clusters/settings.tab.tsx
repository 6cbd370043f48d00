import { MIB, MINUTE_MS } from '@holdfast/domain/grammar';
import { NumberInput, TextInput } from '@mantine/core';
import type { ReactNode } from 'react';
import type { Cluster, Schemas } from '../api/client.js';
import { isCloud, providerHas } from '../clouds/providers.js';
import { isBuilt } from '../fleet/engine-support.js';
import { whyNotAtSite } from '../operations/declarations.js';
import { OperationButton } from '../operations/operation-controls.js';
import { FormButton } from '../parts/form-button.js';
import { plural, showDuration } from '../parts/format.js';
import { readDuration, readSize, valueOrText } from '../parts/grammar.js';
import { Row, Section, useUrlState } from '../parts/page.js';
import { ChangeCapture } from './change-capture.js';
import { lossLimitOf, useCluster, useEngines } from './cluster.js';
import { Extensions } from './extensions.js';
import { LabelsRow } from './labels-row.js';
import { LagLimit } from './lag-limit.js';
import { modeOf } from './modes.js';
import { Parameters, PastParameters } from './parameters.js';
import { DefaultUserRow } from './default-user-row.js';
import { AutoFailoverRow, ProtectionRow, RetentionLevelRow, useSettings } from './settings-rows.js';
import { Tuning } from './tuning.js';
import { offersOf } from './wishes.js';

const FINAL_BACKUP = 'A final backup is taken, from which you can undelete the cluster for 15 days.';

export const SettingsTab = (): ReactNode => {
  const cluster = useCluster();
  const offers = offersOf(cluster);
  const [{ at }] = useUrlState();
  const afterDeletion = cluster.standby ? 'Its source goes on without it.' : [FINAL_BACKUP, cluster.peers?.restoreGives].join(' ').trim();
  return (
    <>
      <Section title="Availability">
        <div className="rows">
          <AutoFailoverRow />
          <Replication cluster={cluster} />
          <FailoverLimits cluster={cluster} />
          <Replacement cluster={cluster} />
          <LagLimit cluster={cluster} />
          <Pool cluster={cluster} />
          <DefaultUserRow cluster={cluster} />
          {cluster.endpoint && (
            <Row title="Endpoint" description="If the endpoint’s machine fails, another can replace it.">
              <OperationButton wish={{ command: 'clusters replace-endpoint', verb: 'Replace endpoint', title: `Replace the endpoint of ${cluster.name}`, cluster }} />
            </Row>
          )}
          {cluster.endpoint && !providerHas(cluster.provider, 'isOnLoopback') && (
            <Row title="Endpoint location" description={`Move it to a node, or give it ${isCloud(cluster.provider) ? '' : 'a floating IP address or '}a DNS name.`}>
              <OperationButton wish={{ command: 'clusters move-endpoint', verb: 'Move endpoint', title: `Move the endpoint of ${cluster.name}`, cluster }} />
            </Row>
          )}
        </div>
      </Section>
      <Section title="Labels and retention">
        <div className="rows">
          <LabelsRow cluster={cluster} />
          <RetentionLevelRow />
        </div>
      </Section>
      {at === undefined ? <Parameters cluster={cluster} /> : <PastParameters cluster={cluster} />}
      {/* These are read from the primary, which knows only the present. */}
      {at === undefined && <Tuning cluster={cluster} />}
      {at === undefined && <ChangeCapture cluster={cluster} />}
      {at === undefined && <Extensions cluster={cluster} />}
      <Section title="Danger zone">
        <div className="rows">
          <ProtectionRow />
          <Row title={`${offers.stopOrStart.wish.verb} the cluster`} description="A stopped cluster keeps its data and its machines, and refuses clients."><OperationButton {...offers.stopOrStart} /></Row>
          {providerHas(cluster.provider, 'hasHosts') && cluster.peers === undefined && (
            <Row title="Release the cluster" description="It keeps serving on your servers, without Holdfast."><OperationButton {...offers.release} /></Row>
          )}
          <Row title="Delete the cluster" description={whyNotAtSite(offers.delete.wish) ?? offers.delete.whyNot ?? afterDeletion}>
            <OperationButton {...offers.delete} variant="filled" color="red">Delete cluster</OperationButton>
          </Row>
        </div>
      </Section>
    </>
  );
};

const FailoverLimits = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const { maxLossBytes, failoversPerHour } = cluster;
  const change = useSettings(cluster);
  if (maxLossBytes === undefined || failoversPerHour === undefined) return null;
  const submit = (form: (name: string) => string): Schemas['SettingsBody'] => ({
    maxLossBytes: valueOrText(form('loss'), (text) => readSize(text, MIB)),
    failoversPerHour: Number(form('count')),
  });
  return (
    <Row title="Failover limits" description={`${lossLimitOf(cluster.engine, maxLossBytes)} At most ${plural(failoversPerHour, 'failover')} per hour.`}>
      <FormButton label="Edit limits" title="Failover limits" permission="cluster.fail-over" change={change} submit={submit}>
        <TextInput name="loss" label="Maximum data loss, in MiB" description="Where a failover can lose writes, it skips replicas that are further behind." required data-autofocus defaultValue={maxLossBytes / MIB} />
        <NumberInput name="count" label="Failovers per hour" description="After this many, automatic failover is turned off." required hideControls min={1} defaultValue={failoversPerHour} />
      </FormButton>
    </Row>
  );
};

const Replacement = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const { replaceAfterMs } = cluster;
  const change = useSettings(cluster);
  if (replaceAfterMs === undefined) return null;
  return (
    <Row title="Node replacement" description={replaceAfterMs === 0 ? 'Lost nodes are not replaced automatically.' : `A node is replaced when its machine has been unreachable for ${showDuration(replaceAfterMs)}.`}>
      <FormButton label="Edit delay" title="Node replacement" permission="node.remove" change={change} submit={(form) => ({ replaceAfterMs: valueOrText(form('minutes'), (text) => readDuration(text, MINUTE_MS)) })}>
        <TextInput name="minutes" label="Minutes unreachable" description="Or a duration such as 1h30m. 0 means never." required data-autofocus defaultValue={replaceAfterMs / MINUTE_MS} />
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

const Pool = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const { data } = useEngines();
  const port = cluster.endpoint?.pooledPort;
  if (port === undefined && !isBuilt(data?.items.find(({ id }) => id === cluster.engine)?.capabilities[cluster.version]?.pool)) return null;
  const enable = { command: 'clusters enable-pool', cluster, ask: ['mode'] } as const;
  const offer = 'An additional, pooled address. In transaction mode its clients stay connected during a switchover.';
  return (
    <Row title="Connection pool" description={port === undefined ? offer : `It listens on port ${port}, in ${cluster.endpoint?.poolMode} mode.`}>
      {port === undefined ? (
        <OperationButton wish={{ ...enable, verb: 'Enable pool', title: `Enable the pool of ${cluster.name}` }} />
      ) : (
        <>
          <OperationButton wish={{ ...enable, verb: 'Update pool', title: `Update the pool of ${cluster.name}` }} />
          <OperationButton wish={{ command: 'clusters disable-pool', verb: 'Disable pool', title: `Disable the pool of ${cluster.name}`, cluster }} />
        </>
      )}
    </Row>
  );
};
