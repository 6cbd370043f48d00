import { GIB } from '@holdfast/domain/grammar';
import { TextInput } from '@mantine/core';
import type { ReactNode } from 'react';
import type { Cluster } from '../api/client.js';
import { OperationButton } from '../operations/operation-controls.js';
import { FormButton } from '../parts/form-button.js';
import { showBytes } from '../parts/format.js';
import { readSize, valueOrText } from '../parts/grammar.js';
import { Row, Section } from '../parts/page.js';
import { useSettings } from './settings-rows.js';
import { offersOf } from './wishes.js';

export const Size = ({ cluster }: { cluster: Cluster }): ReactNode => (
  <Section title="Size">
    <div className="rows">
      <Row title="Machines" description={[...new Set(cluster.nodes.map(({ cloud, plan }) => cloud?.size ?? plan))].join(', ')}>
        <OperationButton {...offersOf(cluster).resize} />
      </Row>
      <DiskLimit cluster={cluster} />
    </div>
  </Section>
);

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
