import type { ReactNode } from 'react';
import type { Cluster } from '../api/client.js';
import { useCluster } from '../clusters/cluster.js';
import { modeOf } from '../clusters/modes.js';
import { OperationButton } from '../operations/operation-controls.js';
import { inWords, showDuration, Time } from '../parts/format.js';
import { DRILL_KINDS } from '../parts/grammar.js';
import { Link, Row, Section } from '../parts/page.js';
import { AvailabilityReport } from './availability-report.js';

type Drill = (typeof DRILL_KINDS)[number];

const MEASURED: Readonly<Record<Drill, string>> = {
  switchover: 'Writes paused for',
  failover: 'Writes were unavailable for',
  restore: 'Restored and checked in',
};

export const DrillsTab = (): ReactNode => {
  const cluster = useCluster();
  const hasPrimary = modeOf(cluster).hasOnePrimary && cluster.standby === undefined;
  return (
    <>
      {cluster.status !== 'deleted' && (
        <Section title="Drills" description="Plans use the times that drills measure. To repeat them, set a maintenance window.">
          {DRILL_KINDS.filter((drill) => hasPrimary || drill === 'restore').map((drill) => (
            <DrillRow key={drill} cluster={cluster} drill={drill} />
          ))}
        </Section>
      )}
      <AvailabilityReport cluster={cluster} />
    </>
  );
};

const DrillRow = ({ cluster, drill }: { cluster: Cluster; drill: Drill }): ReactNode => {
  const last = cluster.drills?.[drill];
  const description =
    last === undefined ? (
      'Not measured yet.'
    ) : (
      <>
        {MEASURED[drill]}{' '}
        <Link underline="always" to={`/operations/${last.operationId}`}>
          {showDuration(last.durationMs)}
        </Link>
        , <Time at={last.at} />
      </>
    );
  return (
    <Row title={inWords(drill)} description={description}>
      <OperationButton wish={{ command: `drills ${drill}`, verb: `Drill a ${drill}`, title: `Drill a ${drill} of ${cluster.name}`, cluster }} />
    </Row>
  );
};
