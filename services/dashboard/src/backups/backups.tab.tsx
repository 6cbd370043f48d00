import { Alert, Group, Menu, Stack, Text } from '@mantine/core';
import { IconKey } from '@tabler/icons-react';
import type { ReactNode } from 'react';
import { answer, api, saveFile, type Cluster, type Schemas } from '../api/client.js';
import { useChange } from '../api/live.js';
import { RunningOperation } from '../operations/operation.js';
import { useCluster } from '../clusters/cluster.js';
import { MODES } from '../clusters/modes.js';
import { offersOf } from '../clusters/wishes.js';
import type { Input, OperationWish } from '../operations/declarations.js';
import { Dialog, OperationButton, OperationItem } from '../operations/operation-controls.js';
import { ActionButton, ActionItem, Copyable, MoreMenu } from '../parts/controls.js';
import { inWords, showBytes, showDuration, showTime, State, Time } from '../parts/format.js';
import { DataTable, Empty, Facts, Loaded, Problem, Section } from '../parts/page.js';
import { RestorableRanges, useBackups, type Backups } from './backups.js';
import { KIND_TITLES, Repositories } from './repositories.js';
import { Retention } from './retention.js';
import { GiveRowsBack } from './rows.js';
import { SecondRepository } from './second-repository.js';

export const BackupsTab = (): ReactNode => {
  const cluster = useCluster();
  return (
    <Loaded query={useBackups(cluster.id)} lines={6}>
      {(backups) => (
        <>
          {backups.operationId !== undefined && <RunningOperation key={backups.operationId} id={backups.operationId} />}
          {backups.needsRecoveryFile && <RecoveryFile cluster={cluster} />}
          {!cluster.upgrade && cluster.aside?.servedUntil !== undefined && <ReplacedData cluster={cluster} servedUntil={cluster.aside.servedUntil} />}
          {backups.items.length > 0 && <Restore cluster={cluster} backups={backups} />}
          {backups.inspection && <Inspection cluster={cluster} inspection={backups.inspection} />}
          {givesRowsBack(cluster, backups) && <GiveRowsBack cluster={cluster} />}
          <BackupList cluster={cluster} backups={backups} />
          <Retention cluster={cluster} backups={backups} />
          <Repositories cluster={cluster} backups={backups} />
          <SecondRepository cluster={cluster} backups={backups} />
          {backups.repositories.length > 0 && <Key cluster={cluster} backups={backups} />}
        </>
      )}
    </Loaded>
  );
};

const givesRowsBack = ({ mode, status, standby }: Cluster, { hasPointInTime }: Backups): boolean =>
  hasPointInTime && MODES[mode].topology === 'primary-replica' && status === 'running' && standby === undefined;

/** The three ways to go back, to a backup that `input` names or to a time that the dialog asks for. */
const restoresOf = (cluster: Cluster, input: Input, ask: readonly string[]): Record<'asNew' | 'inPlace' | 'inspect', OperationWish> => ({
  asNew: { command: 'backups restore', verb: 'Restore as a new cluster', title: 'Restore as a new cluster', cluster, input: { ...input, name: `${cluster.name.slice(0, 54)}-restored` }, ask: ['name', ...ask] },
  inPlace: { command: 'backups in-place', verb: 'Restore in place', title: `Restore ${cluster.name} in place`, cluster, input, ask, destroys: true },
  inspect: { command: 'backups inspect', verb: 'Inspect', title: `Inspect a copy of ${cluster.name}`, cluster, input, ask, omit: ['forwardMs', 'backMs'] },
});

const whyDeleted = ({ status }: Cluster): string | undefined => (status === 'deleted' ? 'The cluster is deleted.' : undefined);

const Restore = ({ cluster, backups }: { cluster: Cluster; backups: Backups }): ReactNode => {
  const { asNew, inPlace, inspect } = restoresOf(cluster, {}, backups.hasPointInTime ? ['at'] : []);
  return (
    <Section title="Restore" description={backups.restoreGives}>
      <RestorableRanges backups={backups} />
      {backups.keptUntil !== undefined && <Text>The backups are kept until <Time at={backups.keptUntil} exact />.</Text>}
      <Group gap="xs">
        <OperationButton wish={asNew} variant="light" />
        {cluster.peers === undefined && <OperationButton wish={inPlace} whyNot={whyDeleted(cluster)} />}
        {backups.hasPointInTime && <OperationButton wish={inspect} whyNot={whyDeleted(cluster)}>Inspect a point in time</OperationButton>}
      </Group>
    </Section>
  );
};

const RecoveryFile = ({ cluster: { id, name } }: { cluster: Cluster }): ReactNode => {
  const save = useChange(async () => saveFile(`${name}.recovery.json`, JSON.stringify(await answer(api.POST('/v1/clusters/{cluster}/recovery-file', { params: { path: { cluster: id } } })), undefined, 2)));
  return (
    <Alert color="yellow" role="status" icon={<IconKey />} title="Save the recovery file">
      <Stack gap="xs" align="flex-start">
        <Text>It holds the encryption key, and can be downloaded only once. If this installation is lost, the backups cannot be read without it. Store it safely elsewhere.</Text>
        <ActionButton permission="backup.key" variant="default" size="xs" loading={save.isPending} onClick={() => save.mutate()}>Download recovery file</ActionButton>
        <Problem error={save.error} />
      </Stack>
    </Alert>
  );
};

const Key = ({ cluster, backups: { keyRotatedAt, formerKeyCount } }: { cluster: Cluster; backups: Backups }): ReactNode => {
  const wish: OperationWish = { command: 'backups rotate-key', verb: 'Rotate key', title: `Replace the key of the backups of ${cluster.name}`, cluster };
  const state = keyRotatedAt && `Replaced ${showTime(keyRotatedAt)}. Former keys kept for older backups: ${formerKeyCount}.`;
  return (
    <Section title="Encryption key" description={state ?? 'It has never been replaced.'}>
      <Group><OperationButton wish={wish} whyNot={whyDeleted(cluster)} /></Group>
    </Section>
  );
};

const ReplacedData = ({ cluster, servedUntil }: { cluster: Cluster; servedUntil: string }): ReactNode => (
  <Section title="Accept or revert the restore" description={`The data that was served until ${showTime(servedUntil)} is preserved on ${cluster.aside?.nodes.join(', ')}.`}>
    <Group gap="xs">
      <OperationButton wish={{ command: 'backups accept', verb: 'Accept the restore', title: `Destroy the replaced data of ${cluster.name}`, cluster, destroys: true }} />
      <OperationButton wish={{ command: 'backups revert', verb: 'Revert the restore', title: `Revert the restore of ${cluster.name}`, cluster }} />
    </Group>
  </Section>
);

const Inspection = ({ cluster, inspection: { at, until, host, port, moments, searched } }: { cluster: Cluster; inspection: NonNullable<Backups['inspection']> }): ReactNode => {
  const stepTo = (time: string): OperationWish => ({ ...restoresOf(cluster, { at: time }, []).inspect, verb: 'Show just before' });
  return (
    <Section title="Read-only copy" description={searched} actions={<OperationButton wish={{ command: 'backups end-inspection', verb: 'Remove the copy', title: 'Remove the copy', cluster }} />}>
      <Facts>{{ Shows: <Time at={at} exact />, Address: <Copyable text={`${host}:${port}`} what="the address of the copy" />, Expires: <Time at={until} /> }}</Facts>
      {moments.length > 0 && (
        <DataTable label="Moments" rows={moments} keyOf={(moment) => moment.at + moment.what} columns={{ Time: (moment) => <Time at={moment.at} exact />, What: ({ what }) => what, Actions: ({ before }) => <OperationButton size="xs" wish={stepTo(before)} /> }} />
      )}
      <Group><OperationButton variant="light" wish={restoresOf(cluster, { at }, []).asNew}>Restore this time</OperationButton></Group>
    </Section>
  );
};

const BackupList = ({ cluster, backups: { items } }: { cluster: Cluster; backups: Backups }): ReactNode => {
  const download = useChange((backup: string) => answer(api.POST('/v1/clusters/{cluster}/backups/{backup}/download', { params: { path: { cluster: cluster.id, backup } } })));
  const hold = useChange((backup: string) =>
    answer(api.PUT('/v1/clusters/{cluster}/backups/{backup}/hold', { params: { path: { cluster: cluster.id, backup } }, body: {} })),
  );
  const actions = ({ id, heldSince }: Schemas['Backup']): ReactNode => {
    const { asNew, inPlace } = restoresOf(cluster, { backup: id }, []);
    return (
      <MoreMenu label={`Actions of backup ${id}`}>
        <OperationItem wish={{ ...asNew, omit: ['at'] }} />
        {cluster.peers === undefined && <OperationItem wish={{ ...inPlace, omit: ['at'] }} whyNot={whyDeleted(cluster)} />}
        <OperationItem wish={{ command: 'backups verify', verb: 'Verify with a test restore', title: `Verify backup ${id}`, cluster, input: { backup: id } }} />
        <ActionItem permission="backup.download" onClick={() => download.mutate(id)}>Download</ActionItem>
        {heldSince === undefined && <ActionItem permission="backup.configure" onClick={() => hold.mutate(id)}>Put on hold</ActionItem>}
        <Menu.Divider />
        <OperationItem wish={{ command: 'backups delete', verb: 'Delete', title: `Delete backup ${id}`, cluster, input: { backup: id }, destroys: true }} />
      </MoreMenu>
    );
  };
  return (
    <Section title="Backups">
      <Problem error={hold.error} />
      {items.length === 0 ? (
        <Empty title="There is no backup yet." action={<OperationButton {...offersOf(cluster).backUp} variant="filled">Take the first backup</OperationButton>} />
      ) : (
        <DataTable
          label="Backups"
          rows={items}
          keyOf={({ id }) => id}
          columns={{
            Time: ({ at }) => <Time at={at} exact />,
            Type: ({ origin, parentId, keptAs }) => [inWords(origin), parentId && 'incremental', keptAs === 'hold' ? 'on hold' : keptAs].filter(Boolean).join(', '),
            Repository: ({ repository, isCopied }) => `${KIND_TITLES[repository]}${isCopied ? ', copied' : ''}`,
            Size: ({ storedBytes, dataBytes }) => `${showBytes(storedBytes)} (${showBytes(dataBytes)} of data)`,
            Duration: ({ durationMs }) => showDuration(durationMs),
            Verification: ({ proof }) => <Proof proof={proof} />,
            Actions: actions,
          }}
        />
      )}
      <Dialog opened={!download.isIdle} onClose={download.reset} title={`Download backup ${download.variables}`} size={720}>
        <Stack gap="sm">
          <Text c="dimmed">These commands fetch and decrypt the backup with standard tools and the key in the recovery file. The S3 links expire after an hour.</Text>
          <Problem error={download.error} />
          {download.data && <Copyable block text={download.data.items.map(({ command }) => command).join('\n')} what="the commands" />}
        </Stack>
      </Dialog>
    </Section>
  );
};

const Proof = ({ proof }: { proof: Schemas['Backup']['proof'] }): ReactNode => (
  <Stack gap={2} align="flex-start">
    <State look={proof === undefined ? 'pending' : proof.outcome === 'proven' ? 'good' : 'bad'}>
      {proof?.outcome === 'proven' ? 'verified' : (proof?.outcome ?? 'not verified')}
    </State>
    {proof && <Text size="xs" c="dimmed" maw={280}>{proof.outcome === 'proven' ? <>Restored <Time at={proof.at} /> in {showDuration(proof.durationMs)}</> : proof.detail}</Text>}
  </Stack>
);
