// The overview's sections of a standby and of its source.
import type { ReactNode } from 'react';
import type { Cluster, Schemas } from '../api/client.js';
import { OperationButton } from '../operations/operation-controls.js';
import { DataTable, Link, Row, Section } from '../parts/page.js';
import { ClusterState } from './cluster.js';
import { describeEngine } from './engines.js';
import { Loss, replayText, type Standby } from './standby.js';
import { offersOf, standbyOffersOf } from './wishes.js';

export const Sites = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const { standby, standbys } = cluster;
  return standby ? <StandbyControls cluster={cluster} standby={standby} /> : standbys && <Standbys cluster={cluster} standbys={standbys} />;
};

const Standbys = ({ cluster, standbys }: { cluster: Cluster; standbys: readonly Schemas['LinkedStandby'][] }): ReactNode => (
  <Section
    title="Standbys"
    description="To switch sites, open the one that is to take the writes."
    actions={<OperationButton {...offersOf(cluster).createStandby} />}
  >
    <DataTable
      label="Standbys"
      rows={standbys}
      keyOf={({ id }) => id}
      columns={{
        Name: ({ name }) => (
          <Link to={`/clusters/${name}`} fw={600}>
            {name}
          </Link>
        ),
        State: ({ status, health }) => (status === undefined ? '–' : <ClusterState status={status} health={health} />),
        Place: ({ provider = '–', region = provider }) => [...new Set([provider, region])].join(', '),
        Replay: ({ standby }) => (standby ? replayText(standby) : '–'),
        'A forced switch would lose': ({ standby }) => (standby ? <Loss standby={standby} /> : '–'),
      }}
    />
  </Section>
);

const StandbyControls = ({ cluster, standby }: { cluster: Cluster; standby: Standby }): ReactNode => {
  const { switchSites, forceSwitch, delay, stopOrResume, detach } = standbyOffersOf(cluster, standby);
  const { name } = standby.source;
  const source = (
    <Link to={`/clusters/${name}`} underline="always" inherit>
      {name}
    </Link>
  );
  return (
    <Section title="Standby" description={<>Its data, users, passwords and parameters follow {source}. Change them there.</>}>
      <div className="rows">
        <Row title="Planned switch" description={switchSites.whyNot ?? `It takes the writes, and ${name} becomes its standby. Nothing is lost.`}>
          <OperationButton {...switchSites} />
        </Row>
        <Row title="Forced switch" description={`For when the site of ${name} is lost. The plan says which writes are lost.`}>
          <OperationButton {...forceSwitch} />
        </Row>
        {describeEngine(cluster.engine)?.standby === 'delayable' && (
          <Row title={replayText(standby)} description="A delayed standby can be stopped just before a mistake.">
            <OperationButton {...delay} />
            <OperationButton {...stopOrResume} />
          </Row>
        )}
        <Row title="A cluster of its own" description={`It takes writes beside ${name}, and never follows it again.`}>
          <OperationButton {...detach} />
        </Row>
      </div>
    </Section>
  );
};
