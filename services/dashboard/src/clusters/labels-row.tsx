import { Textarea } from '@mantine/core';
import type { ReactNode } from 'react';
import { faultOf, type Cluster } from '../api/client.js';
import { labelsIn } from '../fleet/host-place.js';
import { FormButton } from '../parts/form-button.js';
import { showLabels } from '../parts/grammar.js';
import { Row } from '../parts/page.js';
import { useSettings } from './settings-rows.js';

export const LabelsRow = ({ cluster }: { cluster: Cluster }): ReactNode => {
  const change = useSettings(cluster);
  const shown = showLabels(cluster.labels);
  const removed = Object.fromEntries(Object.keys(cluster.labels ?? {}).map((name) => [name, null]));
  return (
    <Row title="Labels" description={shown || 'None. The list of clusters can be searched by labels, such as env=prod.'}>
      <FormButton
        label="Edit labels"
        title={`Labels of ${cluster.name}`}
        permission="cluster.configure"
        change={change}
        errorsAt={['labels']}
        submit={(form) => ({ labels: { ...removed, ...labelsIn(form('labels')) } })}
      >
        <Textarea
          name="labels"
          label="Labels"
          description="One NAME=VALUE per line, such as env=prod."
          rows={5}
          data-autofocus
          defaultValue={shown.replaceAll(', ', '\n')}
          error={faultOf(change.error, 'labels')}
        />
      </FormButton>
    </Row>
  );
};
