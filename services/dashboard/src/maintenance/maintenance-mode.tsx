import { MINUTE_MS } from '@holdfast/domain/grammar';
import { NativeSelect, TextInput } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api, type Cluster, type Schemas } from '../api/client.js';
import { useChange } from '../api/live.js';
import { FormButton } from '../parts/form-button.js';
import { showDuration, Time } from '../parts/format.js';
import { Section } from '../parts/page.js';

const MAINTENANCE_TIMES = [15, 60, 240, 720].map((minutes) => ({ value: String(minutes * MINUTE_MS), label: showDuration(minutes * MINUTE_MS) }));

export const MaintenanceMode = ({ cluster: { id, name, maintenance } }: { cluster: Cluster }): ReactNode => {
  const change = useChange((body: Schemas['MaintenanceBody']) =>
    answer(api.PUT('/v1/clusters/{cluster}/maintenance', { params: { path: { cluster: id } }, body })),
  );
  const verb = maintenance === undefined ? 'Begin maintenance' : 'End maintenance';
  return (
    <Section
      title="Maintenance mode"
      description={
        maintenance === undefined ? (
          'Pauses automatic failover and repair while you work on the machines.'
        ) : (
          <>
            Until <Time at={maintenance.until} exact />.
          </>
        )
      }
      actions={
        <FormButton
          label={verb}
          verb={verb}
          title={`Maintenance of ${name}`}
          permission="cluster.maintain"
          change={change}
          submit={(form) => ({ forMs: Number(form('forMs')), reason: form('reason') || undefined })}
        >
          {maintenance === undefined && <NativeSelect name="forMs" label="Duration" data={MAINTENANCE_TIMES} />}
          <TextInput name="reason" label="Reason" description="The person on call sees it." required={maintenance === undefined} data-autofocus />
        </FormButton>
      }
    />
  );
};
