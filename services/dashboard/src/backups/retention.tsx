import { Alert, Checkbox, Group, NumberInput, Stack, Text } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { useEffect, useMemo, useState, type ReactNode } from 'react';
import { answer, api, type Cluster, type Schemas } from '../api/client.js';
import { useChange } from '../api/live.js';
import { FormButton } from '../parts/form-button.js';
import { showTime } from '../parts/format.js';
import { Problem, Row, Section } from '../parts/page.js';
import type { Backups } from './backups.js';

type Wish = Schemas['BackupRetentionPlanBody'];

const LABELS = { days: 'Days of all backups and log', daily: 'Daily backups', weekly: 'Weekly backups', monthly: 'Monthly backups', yearly: 'Yearly backups' };
const FIELDS = Object.keys(LABELS) as (keyof typeof LABELS)[];

/** How long backups are kept, and which are on hold. */
export const Retention = ({ cluster, backups: { retention, versionWarning, items } }: { cluster: Cluster; backups: Backups }): ReactNode => {
  const held = items.filter(({ heldSince }) => heldSince !== undefined);
  return (
    <Section
      title="Retention"
      description={`Of its scheduled backups, it keeps ${retention.words}${retention.isPreset ? ' (by its preset)' : ''}.`}
      actions={<ChangeRetention key={retention.words} cluster={cluster} retention={retention} />}
    >
      {versionWarning !== undefined && (
        <Alert color="yellow" role="status">
          {versionWarning}
        </Alert>
      )}
      {held.length > 0 && (
        <div className="rows">
          {held.map(({ id, at, heldSince = '' }) => (
            <Row key={id} title={`Backup of ${showTime(at)}`} description={`${id} is on hold since ${showTime(heldSince)}.`}>
              <ReleaseHold cluster={cluster} backup={id} />
            </Row>
          ))}
        </div>
      )}
    </Section>
  );
};

const ChangeRetention = ({ cluster, retention }: { cluster: Cluster; retention: Backups['retention'] }): ReactNode => {
  const params = { path: { cluster: cluster.id } };
  const change = useChange((body: Schemas['BackupRetentionBody']) => answer(api.PUT('/v1/clusters/{cluster}/backup-retention', { params, body })));
  const [ready, setReady] = useState<Schemas['BackupRetentionBody']>();
  const texts = { label: 'Change retention', title: `Retention of ${cluster.name}`, hint: 'It applies to existing backups too.' };
  return (
    <FormButton {...texts} permission="backup.configure" change={change} isReady={ready !== undefined} submit={() => ({ ...ready })}>
      <RetentionFields cluster={cluster} retention={retention} onReady={setReady} />
    </FormButton>
  );
};

interface FieldsProps {
  readonly cluster: Cluster;
  readonly retention: Backups['retention'];
  /** Gets the request once it is planned and its losses are agreed to, and otherwise undefined. */
  readonly onReady: (body: Schemas['BackupRetentionBody'] | undefined) => void;
}

const RetentionFields = ({ cluster, retention, onReady }: FieldsProps): ReactNode => {
  const [counts, setCounts] = useState<Wish>(Object.fromEntries(FIELDS.map((field) => [field, retention[field]])));
  const [isPreset, setPreset] = useState(false);
  const [agreed, setAgreed] = useState('');
  const wish = useMemo((): Wish => (isPreset ? { preset: true } : counts), [isPreset, counts]);
  const { data: plan, error } = useQuery({
    queryKey: ['retention-plan', cluster.id, wish],
    queryFn: () => answer(api.POST('/v1/clusters/{cluster}/backup-retention/plan', { params: { path: { cluster: cluster.id } }, body: wish })),
    retry: false,
    gcTime: 0,
  });
  const losing = plan?.losing.join() ?? '';
  const isAgreed = losing === '' || losing === agreed;
  useEffect(() => onReady(plan && isAgreed ? { ...wish, losing: plan.losing } : undefined), [onReady, plan, isAgreed, wish]);
  const named = (backups: readonly { at: string }[]): string => backups.map(({ at }) => showTime(at)).join('; ');
  return (
    <Stack gap="sm">
      <Group gap="sm">
        {FIELDS.map((field) => (
          <NumberInput
            key={field}
            label={LABELS[field]}
            min={field === 'days' ? 1 : 0}
            allowDecimal={false}
            disabled={isPreset}
            value={counts[field] ?? ''}
            onChange={(value) => setCounts({ ...counts, [field]: value === '' ? undefined : Number(value) })}
          />
        ))}
      </Group>
      {!retention.isPreset && <Checkbox label="Use the cluster’s preset" checked={isPreset} onChange={(event) => setPreset(event.target.checked)} />}
      <Problem error={error} />
      {plan?.warnings.map((warning) => (
        <Text key={warning}>{warning}</Text>
      ))}
      {plan && plan.deletes.length > 0 && <Text c="var(--bad)">This deletes the backups of {named(plan.deletes)}.</Text>}
      {plan && plan.deletesSooner.length > 0 && <Text c="var(--bad)">This lets the backups of {named(plan.deletesSooner)} expire sooner.</Text>}
      {plan && plan.deletesLogAfter.length > 0 && <Text c="var(--bad)">This deletes the log after the backups of {named(plan.deletesLogAfter)}.</Text>}
      {losing !== '' && <Checkbox label="Accept this loss" checked={isAgreed} onChange={(event) => setAgreed(event.target.checked ? losing : '')} />}
    </Stack>
  );
};

const ReleaseHold = ({ cluster, backup }: { cluster: Cluster; backup: string }): ReactNode => {
  const params = { path: { cluster: cluster.id, backup } };
  const change = useChange(() => answer(api.DELETE('/v1/clusters/{cluster}/backups/{backup}/hold', { params, body: {} })));
  const texts = { label: 'Release hold', verb: 'Release', title: `Release backup ${backup}`, hint: 'It is deleted at once unless the retention keeps it.' };
  return <FormButton {...texts} permission="backup.destroy" change={change} submit={() => undefined} />;
};
