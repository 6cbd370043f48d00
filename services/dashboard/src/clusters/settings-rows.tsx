import { Radio, Stack, Switch, Text, Tooltip } from '@mantine/core';
import type { ReactNode } from 'react';
import { answer, api, type Cluster, type Schemas } from '../api/client.js';
import { useChange } from '../api/live.js';
import { useRefusal } from '../parts/controls.js';
import { FormButton } from '../parts/form-button.js';
import { Time } from '../parts/format.js';
import { Problem, Row } from '../parts/page.js';
import { useCluster } from './cluster.js';

export const useSettings = ({ id }: Cluster) =>
  useChange((body: Schemas['SettingsBody']) => answer(api.PUT('/v1/clusters/{cluster}/settings', { params: { path: { cluster: id } }, body })), ['cluster']);

/** Shows what the facts say, also while a change is on its way. */
const SwitchRow = ({ setting, title, permission, on, off }: { setting: 'terminationProtection' | 'autoFailover'; title: string; permission: string; on: string; off: string }): ReactNode => {
  const cluster = useCluster();
  const change = useSettings(cluster);
  const refusal = useRefusal(permission);
  const isOn = cluster[setting] === true;
  const changed = cluster.settingsChanged?.[setting];
  return (
    <Stack gap="xs">
      <Row title={title} description={<>{isOn ? on : off} {changed && <>Changed <Time at={changed.at} /> by {changed.by}.</>}</>}>
        <Text c="dimmed" aria-hidden>{isOn ? 'On' : 'Off'}</Text>
        <Tooltip label={refusal} disabled={refusal === undefined} refProp="rootRef">
          <Switch size="md" withThumbIndicator={false} aria-label={title} aria-description={refusal} checked={isOn} disabled={refusal !== undefined} onChange={() => change.mutate({ [setting]: !isOn })} />
        </Tooltip>
      </Row>
      <Problem error={change.error} />
    </Stack>
  );
};

export const ProtectionRow = (): ReactNode => <SwitchRow setting="terminationProtection" title="Termination protection" permission="settings.protect" on="The cluster cannot be deleted." off="The cluster can be deleted." />;

export const AutoFailoverRow = (): ReactNode =>
  useCluster().autoFailover !== undefined && (
    <SwitchRow setting="autoFailover" title="Automatic failover" permission="cluster.fail-over" on="A replica takes over when the primary is lost." off="When the primary is lost, writes stop until you fail over manually." />
  );

/** By `supportLevel`, which is the name of the preset in the API, the command line and cluster files. */
export const RETENTION_PRESETS: Readonly<Record<string, { readonly title: string; readonly text: string }>> = {
  1: { title: '7 days', text: 'No local snapshots.' },
  2: { title: '14 days', text: '2 local snapshots.' },
  3: { title: '30 days', text: '4 local snapshots.' },
};

export const RetentionLevelRow = (): ReactNode => {
  const cluster = useCluster();
  const change = useSettings(cluster);
  return (
    <Row title="Backup retention preset" description={`Scheduled backups are kept for ${RETENTION_PRESETS[cluster.supportLevel]?.title}, unless you set a retention under Backups.`}>
      <FormButton label="Change preset" title={`Backup retention of ${cluster.name}`} permission="backup.configure" change={change} submit={(form) => ({ supportLevel: Number(form('level')) as 1 | 2 | 3 })}>
        <Radio.Group name="level" label="Keep scheduled backups for" description="It can be changed once a month." defaultValue={String(cluster.supportLevel)}>
          <Stack gap="xs" mt="xs">{Object.entries(RETENTION_PRESETS).map(([value, { title, text }]) => <Radio key={value} value={value} label={title} description={text} />)}</Stack>
        </Radio.Group>
      </FormButton>
    </Row>
  );
};
