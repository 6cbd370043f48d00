import { DAY_MS } from '@holdfast/domain/grammar';
import { TextInput } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api, type Cluster } from '../api/client.js';
import { useChange } from '../api/live.js';
import { OperationButton } from '../operations/operation-controls.js';
import { FormButton } from '../parts/form-button.js';
import { Time } from '../parts/format.js';
import { readDuration, valueOrText } from '../parts/grammar.js';
import { Row, Section } from '../parts/page.js';
import { offersOf } from './wishes.js';

/** The clusters that can be made from this one, and how long this one is kept if it is a clone. */
export const Copies = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const { clone, createStandby } = offersOf(cluster);
  return (
    <Section title="Copies">
      <div className="rows">
        <Row title="Clone" description={cluster.peers?.restoreGives ?? 'A new cluster with this one’s data, as it is now or was at a time.'}>
          <OperationButton {...clone} />
        </Row>
        {!createStandby.isAbsent && cluster.standbys === undefined && (
          <Row title="Standby" description="A read-only copy at another site, which can take over.">
            <OperationButton {...createStandby} />
          </Row>
        )}
        <Expiry cluster={cluster} />
      </div>
    </Section>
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
